"""Nodes are cordoned, drained and stopped under traffic. Checks of the same fault share one injection of it."""

from __future__ import annotations

from collections.abc import Callable, Mapping
from typing import TYPE_CHECKING

import pytest

from pytest_k8sha.checks.availability.disruptions import draining, node_loss, power_loss
from pytest_k8sha.core.catalogue.declaration import include

if TYPE_CHECKING:
    from pytest_k8sha import Cluster, Judge
    from pytest_k8sha.checks.availability.broken_workloads import BrokenWorkloads
    from pytest_k8sha.checks.availability.disruptions.draining import DrainResult
    from pytest_k8sha.checks.availability.disruptions.node_loss import NodeLossResult
    from pytest_k8sha.experiments.probes.traffic_thresholds import TrialThreshold
    from pytest_k8sha.models.workloads.model import Inventory


@pytest.fixture(scope="module")
def drained(
    cluster: Cluster,
    read_inventory: Callable[[Cluster], Inventory],
    thresholds: Mapping[str, TrialThreshold],
) -> DrainResult:
    """Drains one node under traffic, then uncordons it."""
    return draining.drain(cluster, read_inventory(cluster), thresholds["drain"])


@pytest.fixture(scope="module")
def without_kubelet(
    cluster: Cluster,
    read_inventory: Callable[[Cluster], Inventory],
    thresholds: Mapping[str, TrialThreshold],
) -> NodeLossResult:
    """Stops the kubelet of one node, then powers the node off, and restores both."""
    return node_loss.kubelet(cluster, read_inventory(cluster), thresholds["kubelet"])


@pytest.fixture(scope="module")
def stateful_node(cluster: Cluster, read_inventory: Callable[[Cluster], Inventory]) -> str:
    """A worker that runs StatefulSet pods. If there is none, no node is stopped for the pod identity check."""
    return node_loss.node_with_stateful_pods(read_inventory(cluster))


@pytest.fixture
def excluded(cluster: Cluster, broken_workloads: BrokenWorkloads, judge: Judge) -> None:
    """Adds the workloads that were excluded from the trial to the check's findings."""
    broken_workloads.judge_excluded(cluster, judge)


_with_excluded = pytest.mark.usefixtures("excluded")
_with_stateful_node = pytest.mark.usefixtures(
    "stateful_node", "excluded"
)  # finds the node before the fault is injected

test_a_cordoned_node_gets_no_new_pods = include(draining.check_cordon)
test_a_drain_finishes_in_time = _with_excluded(include(draining.check_drain))
test_evictions_lose_no_request = _with_excluded(include(draining.check_evictions))
test_requests_succeed_while_a_kubelet_is_down = _with_excluded(
    include(node_loss.check_kubelet_loss)
)
test_a_stateful_pod_never_runs_twice = _with_stateful_node(include(node_loss.check_pod_identity))
test_requests_succeed_during_a_zone_outage = include(power_loss.check_zone_outage)
