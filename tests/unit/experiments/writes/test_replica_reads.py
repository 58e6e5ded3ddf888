"""Each replica that may answer the read function must return the writes. The pods' data are in memory."""

from __future__ import annotations

from contextlib import nullcontext
from types import SimpleNamespace
from unittest.mock import MagicMock

import pytest

from pytest_k8sha.clusters.verbs.http_exchange import HttpExchange
from pytest_k8sha.clusters.verbs.http_messages import Response
from pytest_k8sha.clusters.verbs.verbs import Verbs
from pytest_k8sha.core.verdicts.judge import Judge
from pytest_k8sha.experiments.probes.fault_events import announced
from pytest_k8sha.experiments.writes import continuous
from pytest_k8sha.experiments.writes.functions import Entries, FunctionStore
from pytest_k8sha.experiments.writes.result import Writes
from pytest_k8sha.experiments.writes.store import TimedStore

PORTS = [{"port": 80, "targetPort": 8080}]
TARGETS = {
    "service": ("Service", {"selector": {"app": "notes"}, "ports": PORTS}),
    "headless": ("Service", {"selector": {"app": "notes"}, "ports": PORTS, "clusterIP": "None"}),
    "deployment": ("Deployment", {"selector": {"matchLabels": {"app": "notes"}}}),
}


def pod(name, ready):
    owner = {"kind": "ReplicaSet", "name": "notes-abc", "controller": True}
    return {
        "metadata": {
            "name": name,
            "labels": {"app": "notes", "pod-template-hash": "abc"},
            "creationTimestamp": "2026-01-01T00:00:00Z",
            "ownerReferences": [owner],
        },
        "spec": {"containers": [{"name": "notes", "ports": [{"containerPort": 8080}]}]},
        "status": {"phase": "Running", "conditions": [{"type": "Ready", "status": str(ready)}]},
    }


@pytest.fixture
def restart_second_pod(monkeypatch):
    """Writes to two pods with the given data, and announces a fault. Each pod responds with its name."""
    monkeypatch.setattr(continuous, "HISTORY", 0.05)
    monkeypatch.setattr(
        HttpExchange,
        "_exchange",
        lambda _, pod, *__: Response(200, {}, pod["metadata"]["name"].encode()),
    )

    def run(target, first, second, *, is_second_ready=True):
        kind, spec = TARGETS[target]
        obj = {"kind": kind, "metadata": {"name": "notes", "namespace": "notes"}, "spec": spec}
        pods = [pod("first", True), pod("second", is_second_ready)]
        name = MagicMock(get=lambda: obj)
        name.client.resource = lambda *_: SimpleNamespace(list=lambda _: pods)
        cluster = Verbs()
        cluster.guard = SimpleNamespace(unread={})
        vars(cluster).update(name="east", require_real_pods=MagicMock(), _target=lambda *_: name)

        def data(cluster):
            answering = cluster.request("notes", "GET /").content
            return first if answering == b"first" else second

        def write(cluster, key, value):
            data(cluster)[key] = value

        store = FunctionStore(cluster, write, lambda cluster: data(cluster).copy(), Entries())
        watch = SimpleNamespace(running=nullcontext, doubt=lambda _: "")
        setup = continuous.WritesSetup(TimedStore("east", store, 3.0), None, watch, lambda: None)
        writes = Writes(nullcontext(setup), Judge(), objective=None, rate=50, timeout=3.0)
        with writes, announced("east", "restart", lasts=False) as event:
            event.injected()

    return run


@pytest.mark.parametrize("target", ["service", "deployment"])
def test_replicas_that_share_no_data_fail(restart_second_pod, target):
    with pytest.raises(AssertionError, match="pod/second"):
        restart_second_pod(target, {}, {})


def test_replicas_that_share_their_data_pass(restart_second_pod):
    shared = {}
    restart_second_pod("service", shared, shared)


def test_a_pod_that_gets_no_requests_needs_no_data(restart_second_pod):
    restart_second_pod("service", {}, {}, is_second_ready=False)


def test_the_pods_of_a_headless_service_may_hold_different_data(restart_second_pod):
    restart_second_pod("headless", {}, {})
