"""One look at a cluster that does not let everything be read."""

from __future__ import annotations

import json
import threading
from collections.abc import Iterator
from contextlib import contextmanager
from datetime import timedelta
from pathlib import Path
from typing import Any

import pytest

from pytest_k8sha.api.cluster import Cluster
from pytest_k8sha.checks.failover import fleet
from pytest_k8sha.clusters.providers.base import ClusterState
from pytest_k8sha.clusters.providers.registry import Registry
from pytest_k8sha.core import clock
from pytest_k8sha.core.errors import RequestError
from pytest_k8sha.core.model import Impact, Run, Verdict
from pytest_k8sha.core.verdicts.judge import Judge
from pytest_k8sha.experiments.failover.http_server import Request, Response, Server
from pytest_k8sha.models.fleet.cluster_status import HEALTH, NODES, ClusterStatus, look
from pytest_k8sha.models.fleet.overview import Overview, collect_status
from tests.beside import served

UID = {"metadata": {"name": "kube-system", "uid": "u"}}


@contextmanager
def asked(folder: Path, answers: dict[str, tuple[int, Any]]) -> Iterator[Cluster]:
    """A cluster that answers so by path, and forbids the rest."""

    def answer(request: Request) -> Response:
        status, body = answers.get(
            request.path, (403, {"kind": "Status", "reason": "Forbidden", "message": "no"})
        )
        return Response(
            status,
            body,
            {"Content-Type": "text/plain" if isinstance(body, str) else "application/json"},
        )

    with served(Server("127.0.0.1:0", answer)) as server:
        config = {
            "clusters": [
                {"name": "c", "cluster": {"server": f"http://127.0.0.1:{server.server_port}"}}
            ],
            "contexts": [{"name": "c", "context": {"cluster": "c", "user": "u"}}],
            "users": [{"name": "u", "user": {"token": "t"}}],
        }
        file = folder / "config"
        file.write_text(json.dumps(config))
        state = ClusterState("east", "context", "", str(file), "c")
        yield Cluster(
            state,
            Registry().get("context"),
            run=Run("r", "me", 0),
            private=folder,
            ceiling=Impact.OBSERVE,
        )


def seen(folder: Path, answers: dict[str, tuple[int, Any]]) -> ClusterStatus:
    with asked(folder, answers) as cluster:
        return look(cluster, 20)


def test_a_login_that_may_not_read_kube_system_gets_a_status(tmp_path: Path) -> None:
    """A role that knows only its own namespaces: which cluster it is stays open, and the rest is looked at."""
    found = seen(tmp_path, {"/version": (200, {"gitVersion": "v1.36.3"})})
    assert (found.failure, found.uid, found.version) == ("", "", "v1.36.3")
    assert {"identity", "health", "nodes and resources"} <= found.unread.keys()
    assert "403" in found.unread["identity"]


@pytest.mark.parametrize("status", [401, 500])
def test_a_refused_login_gets_no_status(tmp_path: Path, status: int) -> None:
    """A login that has ended and a server that is ill are no answer."""
    found = seen(
        tmp_path, {"/api/v1/namespaces/kube-system": (status, {"kind": "Status", "message": "no"})}
    )
    assert str(status) in found.failure


def test_what_fails_is_known_though_more_may_not_be_read(tmp_path: Path) -> None:
    """The API server says that etcd is ill; the workloads of the system are forbidden."""
    ready = "[+]ping ok\n[-]etcd failed: reason withheld\nreadyz check failed\n"
    found = seen(tmp_path, {"/api/v1/namespaces/kube-system": (200, UID), "/readyz": (500, ready)})
    assert found.failing == ("readyz: etcd",)
    assert "health" in found.unread


def test_pods_that_a_read_only_run_has_listed_are_not_listed_again(tmp_path: Path) -> None:
    """The share of the nodes' CPUs comes from the run's list, without the pods that have ended."""
    containers = [{"resources": {"requests": {"cpu": "500m"}}}]
    phases = ("Running", "Pending", "Succeeded")
    pods = [
        {"metadata": {"name": p}, "spec": {"containers": containers}, "status": {"phase": p}}
        for p in phases
    ]
    answers = {
        "/api": (200, {"versions": ["v1"]}),
        "/apis": (200, {"groups": []}),
        "/api/v1": (
            200,
            {"resources": [{"name": "pods", "kind": "Pod", "namespaced": True, "verbs": ["list"]}]},
        ),
        "/api/v1/nodes": (
            200,
            {"items": [{"metadata": {"name": "n"}, "status": {"allocatable": {"cpu": "4"}}}]},
        ),
        "/api/v1/pods": (200, {"items": pods}),
    }
    with asked(tmp_path, answers) as cluster:
        cluster.snapshot.list("v1", "Pod")
        del answers["/api/v1/pods"]
        assert look(cluster, 20).share == {"cpu": 0.25}


def test_each_look_reads_the_nodes_again(tmp_path: Path) -> None:
    """A user's test gets the overview long after a check has listed the nodes."""
    node = {"metadata": {"name": "n"}, "status": {"allocatable": {"cpu": "4"}}}
    pod = {
        "metadata": {"name": "p"},
        "spec": {"containers": [{"resources": {"requests": {"cpu": "1"}}}]},
        "status": {},
    }
    answers = {
        "/api": (200, {"versions": ["v1"]}),
        "/apis": (200, {"groups": []}),
        "/api/v1": (200, {"resources": [{"name": "nodes", "kind": "Node", "verbs": ["list"]}]}),
        "/api/v1/nodes": (200, {"items": [node, {**node, "metadata": {"name": "lost"}}]}),
        "/api/v1/pods": (200, {"items": [pod]}),
    }
    with asked(tmp_path, answers) as cluster:
        cluster.snapshot.list("v1", "Node")
        answers["/api/v1/nodes"] = (200, {"items": [node]})
        assert look(cluster, 20).share == {"cpu": 0.25}


@pytest.mark.parametrize(
    ("status_hours", "lease_hours", "expected"),
    [(0, 48, "passed"), (48, 0, "passed"), (48, 48, "inconclusive")],
)
def test_a_ready_node_needs_a_recent_heartbeat_in_its_status_or_its_lease(
    tmp_path: Path, status_hours: int, lease_hours: int, expected: str
) -> None:
    def ago(hours: int) -> str:
        return f"{clock.wall() - timedelta(hours=hours):%Y-%m-%dT%H:%M:%S.%fZ}"

    ready = {"type": "Ready", "status": "True", "lastHeartbeatTime": ago(status_hours)}
    node = {"metadata": {"name": "n"}, "status": {"conditions": [ready]}}
    lease = {"metadata": {"name": "n"}, "spec": {"renewTime": ago(lease_hours)}}
    answers = {
        "/api/v1/nodes": (200, {"items": [node]}),
        "/api/v1/pods": (200, {"items": []}),
        "/apis/coordination.k8s.io/v1/namespaces/kube-node-lease/leases": (200, {"items": [lease]}),
    }
    judge = Judge()

    fleet.check_nodes(Overview([seen(tmp_path, answers)]), judge)

    assert judge.conclude()[0] == expected


def test_a_response_that_outlasts_the_timeout_does_not_discard_what_was_read(tmp_path, monkeypatch):
    responses = {
        "/api/v1/namespaces/kube-system": (200, UID),
        "/version": (200, {"gitVersion": "v1.36.3"}),
    }
    released = threading.Event()

    def request(_method, path, **_):
        if path not in responses:
            released.wait(60)
            raise RequestError("timed out")
        return responses[path][1]

    with asked(tmp_path, responses) as cluster:
        monkeypatch.setattr(cluster.client, "request", request)
        overview = collect_status({"east": cluster}, timeout=2)
        released.set()

    (status,) = overview.statuses
    assert status.is_reachable
    assert status.delay is not None
    assert {HEALTH, NODES} <= status.unread.keys()
    assert overview.verdict is Verdict.INCONCLUSIVE
