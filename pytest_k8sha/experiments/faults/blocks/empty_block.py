"""Judges an empty fault block on a copy of a cluster.

A copy serves no requests, so such a test measures nothing. Without this, it would pass for a workload that was down.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import TYPE_CHECKING

from pytest_k8sha.core.kubernetes.objects import labels_of, value_at
from pytest_k8sha.core.kubernetes.selectors import selects

if TYPE_CHECKING:
    from pytest_k8sha.clusters.cluster import ConnectedCluster
    from pytest_k8sha.core.kubernetes.objects import Object
    from pytest_k8sha.experiments.faults.blocks.members import WorkloadMembers

__tracebackhide__ = True  # pytest shows the test's line, not this module's frames


def require_survivor(
    workload: WorkloadMembers, pods: Sequence[Object], hit: Sequence[Object]
) -> None:
    """Raises `AssertionError` if the fault has hit all ready ``pods`` of a workload on a copy."""
    is_copy = workload.cluster.state.provider == "twin"
    if is_copy and workload.workload["kind"] != "Pod" and len(hit) >= len(pods):
        raise AssertionError(
            f"{workload} had no ready pod during the fault, which hit all {len(pods)} of them; "
            "remedy: run replicas on several nodes and zones, or wait for the workload inside the block "
            "if an outage is acceptable"
        )


def evicted_at_once(cluster: ConnectedCluster, pods: Sequence[Object]) -> Sequence[Object]:
    """Returns those of a workload's pods on one node that a drain evicts before any replacement is ready."""
    namespace = pods[0]["metadata"]["namespace"]
    allowed = len(pods)
    for budget in cluster.resource("policy/v1", "PodDisruptionBudget").list(namespace):
        if selects(budget["spec"].get("selector"), labels_of(pods[0])):
            allowed = min(allowed, value_at(budget, "status.disruptionsAllowed") or 0)
    return pods[:allowed]
