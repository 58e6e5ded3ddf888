"""Finds the nodes that run all replicas of several workloads, such as the first node of a cluster."""

from __future__ import annotations

from typing import TYPE_CHECKING

from pytest_k8sha.checks.availability.workloads.pod_placement.confinement import confinement
from pytest_k8sha.core.grouping import grouped
from pytest_k8sha.core.kubernetes.conditions import is_ready
from pytest_k8sha.core.kubernetes.objects import value_at
from pytest_k8sha.core.kubernetes.well_known_labels import HOSTNAME
from pytest_k8sha.models.workloads import root_causes
from pytest_k8sha.models.workloads.state import may_keep_data

if TYPE_CHECKING:
    from pytest_k8sha.core.finding import RootCause
    from pytest_k8sha.models.scheduler.topology import Topology
    from pytest_k8sha.models.workloads.model import Workload


def causes(topology: Topology) -> dict[str, RootCause]:
    """Returns the cause for each workload on such a node, if deleting one of its pods is enough to spread it."""
    inventory = topology.inventory
    colocated = []
    for workload in inventory.scalable:
        ready = [pod for pod in inventory.pods_of(workload) if is_ready(pod)]
        nodes = {pod["spec"].get("nodeName", "") for pod in ready}
        if len(ready) > 1 and len(nodes) == 1 and _can_move(topology, workload):
            colocated.append((nodes.pop(), str(workload)))

    by_workload: dict[str, RootCause] = {}
    for node, workloads in grouped(colocated).items():
        if len(workloads) > 1:
            cause = root_causes.shared_node(node, has_zones=topology.zoned)
            by_workload |= dict.fromkeys(workloads, cause)
    return by_workload


def _can_move(topology: Topology, workload: Workload) -> bool:
    """Whether a pod can be deleted without a loss of data, and another node accepts its replacement."""
    if may_keep_data(workload) or value_at(workload.pod, "affinity.podAffinity"):
        return False

    usable = topology.usable(topology.specs(workload)[0], [])
    return len(usable) > 1 and not confinement(topology, workload, HOSTNAME)
