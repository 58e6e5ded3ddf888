"""Budgets of operators and budgets with broken pods: which of them block a drain at once."""

from __future__ import annotations

from functools import partial
from types import SimpleNamespace
from typing import Any

import pytest

from pytest_k8sha.experiments.faults.engines import blocking_budgets
from pytest_k8sha.experiments.faults.preflight import pod_target
from tests.unit.workload_sample import budget, pods, workload

CRASH_LOOP = {"containerStatuses": [{"state": {"waiting": {"reason": "CrashLoopBackOff"}}}]}
LONG_UNREADY = {
    "conditions": [
        {"type": "Ready", "status": "False", "lastTransitionTime": "2020-01-01T00:00:00Z"}
    ]
}


@pytest.mark.parametrize(
    ("owner", "second_pod", "at_once", "at_timeout"),
    [
        (("postgresql.cnpg.io/v1", "Cluster"), None, True, True),
        (("longhorn.io/v1beta2", "InstanceManager"), None, False, True),
        (("v1", "ReplicationController"), LONG_UNREADY, True, True),
        (("v1", "ReplicationController"), CRASH_LOOP, False, True),
        (("v1", "ReplicationController"), {}, False, False),
    ],
    ids=["single database", "Longhorn", "broken", "crash loop", "starting"],
)
def test_when_a_budget_blocks_permanently(
    owner: tuple[str, str],
    second_pod: Any,
    at_once: bool,
    at_timeout: bool,
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    """The budget requires one pod. ``second_pod`` is the status of another pod, which is not ready."""
    monkeypatch.setattr(blocking_budgets, "STABLE", 0.0)
    running = pods(workload(), "node-0", "node-1")[: 1 if second_pod is None else 2]
    for pod in running:
        pod["metadata"]["uid"] = pod["metadata"]["name"]
        pod["metadata"]["ownerReferences"][0] |= {
            "apiVersion": owner[0],
            "kind": owner[1],
            "name": "web",
        }
    for pod in running[1:]:
        pod["status"] = second_pod
    objects = {"Pod": running, "PodDisruptionBudget": [budget(minAvailable=1)]}
    cluster: Any = SimpleNamespace(
        resource=lambda _, kind: SimpleNamespace(list=lambda _: objects[kind])
    )
    tracker, refused = blocking_budgets.BlockingBudgets(cluster, running), [pod_target(running[0])]
    assert bool(tracker.permanent(refused, timed_out=False)) is at_once
    assert bool(tracker.permanent(refused, timed_out=True)) is at_timeout


def test_budgets_that_block_from_the_start_are_reported_together(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    """A slow API server lets the grace period end between two namespaces of one observation."""
    time, latency = SimpleNamespace(now=0.0), 0.0
    monkeypatch.setattr(blocking_budgets.clock, "now", lambda: time.now)
    running = pods(workload(), "node-0", "node-1")
    for pod, namespace in zip(running, "ab", strict=True):
        pod["metadata"] |= {"uid": namespace, "namespace": namespace}

    def listed(kind: str, namespace: str) -> list[Any]:
        time.now += latency
        if kind == "Pod":
            return [pod for pod in running if pod["metadata"]["namespace"] == namespace]
        return [budget(minAvailable=1) | {"metadata": {"name": "web", "namespace": namespace}}]

    cluster: Any = SimpleNamespace(
        resource=lambda _, kind: SimpleNamespace(list=partial(listed, kind))
    )
    tracker, refused = (
        blocking_budgets.BlockingBudgets(cluster, running),
        set(map(pod_target, running)),
    )
    assert not tracker.permanent(refused, timed_out=False)
    time.now, latency = blocking_budgets.STABLE - 0.3, 0.1
    assert not tracker.permanent(refused, timed_out=False)
    assert tracker.permanent(refused, timed_out=False).keys() == refused
