"""Diagnostics stay small and tell no secrets, whatever the cluster holds."""

from __future__ import annotations

from types import SimpleNamespace
from typing import Any

import pytest

from pytest_k8sha.clusters.kube.listing.list_cache import Snapshot
from pytest_k8sha.core.model import Impact
from pytest_k8sha.core.safety.redact import Redactor
from pytest_k8sha.models.diagnosis.failure_state import object_summary
from pytest_k8sha.models.diagnosis.failure_state.diagnostics import LIMIT, Diagnosis, collect
from pytest_k8sha.plugin.output.pytest_reports import report_teardown


def test_bounded() -> None:
    """However much there is, 64 KiB are kept, and what was left out is said."""
    found = Diagnosis()
    for number in range(5000):
        found.add("pods", f"pod {number} " + "x" * 1000)
    size = sum(len(line.encode()) for lines in found.data.values() for line in lines)
    assert size <= LIMIT + 1000
    assert found.data["left out"]


def test_brief() -> None:
    """The short text holds what stands out, and how much more there is."""
    found = Diagnosis()
    for number in range(20):
        found.add("events", f"Warning {number}", notable=True)
    assert found.brief.splitlines()[0] == "events: Warning 0"
    assert found.brief.splitlines()[-1] == "and 5 more"


def test_no_secret_and_no_variable() -> None:
    """A Secret is told by its keys, a pod without its environment."""
    line, _ = object_summary.keys(
        {"metadata": {"name": "s"}, "type": "Opaque", "data": {"key": "dmFsdWU="}}
    )
    assert line == "s: Opaque, keys key"
    pod = {
        "metadata": {"name": "p"},
        "spec": {
            "containers": [{"name": "c", "image": "i", "env": [{"name": "A", "value": "hidden"}]}]
        },
        "status": {
            "phase": "Pending",
            "conditions": [{"status": "False", "message": "no node fits"}],
        },
    }
    line, notable = object_summary.pod(pod)
    assert line == "p Pending on no node, image i: no node fits"
    assert notable
    again = {
        **pod,
        "status": {"phase": "Running", "containerStatuses": [{"name": "c", "restartCount": 2}]},
    }
    assert object_summary.pod(again) == ("p Running on no node, image i: restarted 2 times", True)


def test_a_teardown_tells_no_secret() -> None:
    """What the run itself handed out is known where a test ran, and to no other process."""
    session: Any = SimpleNamespace(
        redact=Redactor(["pet-7f3a"]).redact,
        output_mask=lambda: str,
        leftovers=[{"what": "Secret a/b", "problem": "pet-7f3a"}],
        options=SimpleNamespace(traceback=False),
    )
    report: Any = SimpleNamespace(outcome="failed")
    case: Any = SimpleNamespace(judged=True, item=SimpleNamespace(nodeid="t"), cluster="east")
    call: Any = SimpleNamespace(excinfo=SimpleNamespace(value=ValueError("pet-7f3a")))
    report_teardown(session, case, call, report)
    assert [item["problem"] for item in report.k8sha_teardown] == [
        "ValueError: [redacted]",
        "[redacted]",
    ]


@pytest.mark.parametrize("read_only", [True, False])
def test_a_read_only_run_reads_the_same_namespaces_once(read_only: bool) -> None:
    """Other namespaces are read, and so is everything on a cluster that the run may change."""
    paths: list[str] = []

    def request(_method: str, path: str, **_: Any) -> Any:
        paths.append(path)
        return {"metadata": {"name": "shop"}, "items": []}

    retries, guard = SimpleNamespace(enabled=read_only), SimpleNamespace(ceiling=Impact.OBSERVE)
    client: Any = SimpleNamespace(request=request, retries=retries, guard=guard)
    cluster: Any = SimpleNamespace(client=client, snapshot=Snapshot(client), kinds=[])
    first, once = collect(cluster, ["shop"]), len(paths)
    assert collect(cluster, ["shop"]).data == first.data != {}
    assert len(paths) == (once if read_only else 2 * once)
    collect(cluster, ["data"])
    assert "/api/v1/namespaces/data/pods" in paths


def test_the_log_of_a_forwarded_pod_comes_first() -> None:
    """Also if it is healthy, and the namespace has more unhealthy pods than logs are read."""

    def pod(name: str, restarts: int) -> dict[str, Any]:
        container = {"name": "app", "state": {"running": {}}, "restartCount": restarts}
        return {
            "metadata": {"name": name},
            "spec": {"nodeName": "node", "containers": [{"name": "app", "image": "shop"}]},
            "status": {"phase": "Running", "containerStatuses": [container]},
        }

    backends = [pod(f"backend-{number}", restarts=1) for number in range(8)]

    def request(_method: str, path: str, **_: Any) -> Any:
        if path.endswith("/log"):
            return "an error"
        items = [*backends, pod("frontend", restarts=0)] if path.endswith("/pods") else []
        return {"metadata": {"name": "shop"}, "items": items}

    client: Any = SimpleNamespace(
        request=request,
        retries=SimpleNamespace(enabled=False),
        guard=SimpleNamespace(ceiling=Impact.DISRUPT),
    )
    cluster: Any = SimpleNamespace(client=client, snapshot=Snapshot(client))

    diagnosis = collect(cluster, [], forwarded=[("shop", "frontend")])

    assert diagnosis.with_log.splitlines()[-2:] == [
        "log of frontend/app: an error",
        "log of backend-0/app: an error",
    ]
