"""When a StatefulSet is whole."""

from __future__ import annotations

import pytest

from pytest_k8sha.checks.availability.workloads.stateful_sets import health
from pytest_k8sha.core.model import Verdict
from tests.unit.workload_sample import inventory, pods, thing, workload


@pytest.mark.parametrize(
    ("replicas", "verdict"), [(2, Verdict.PASSED), (3, Verdict.FAILED), (0, Verdict.NOT_EVALUATED)]
)
def test_a_set_without_pods_is_not_whole(replicas: int, verdict: Verdict) -> None:
    """One that was scaled to 0 beside its autoscaler, which leaves it alone then, has nothing that could be ready."""
    orders = workload("orders", kind="StatefulSet", replicas=replicas)
    target = {"kind": "StatefulSet", "name": "orders"}
    scaler = thing("HorizontalPodAutoscaler", "orders", scaleTargetRef=target, minReplicas=2)
    there = pods(orders, *["node-0", "node-1"][:replicas])
    (seen,) = health(inventory(orders, autoscalers=[scaler], pods=there), [])
    assert seen.verdict is verdict, seen.seen
