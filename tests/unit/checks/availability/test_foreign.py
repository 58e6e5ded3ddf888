"""Pods that no workload of the inventory made."""

from __future__ import annotations

from datetime import timedelta
from typing import Any

import pytest

from pytest_k8sha.checks.availability.workloads import references
from pytest_k8sha.checks.availability.workloads.disruptions import budgets
from pytest_k8sha.checks.availability.workloads.pod_placement import spread
from pytest_k8sha.core import clock
from pytest_k8sha.core.model import Verdict
from pytest_k8sha.models.workloads import unmanaged_pods
from pytest_k8sha.models.workloads.starting import unsettled
from tests.unit.workload_sample import budget, inventory, pods, strangers, verdicts, workload


def test_pods_are_grouped_by_their_controller() -> None:
    """Through the ReplicaSet of an Argo Rollout, too. What is to end, or belongs to its node, is no service."""
    web, bare = workload(), workload("bare")
    rollout = {"kind": "Rollout", "name": "api", "uid": "u-api", "controller": True}
    replica_set = {
        "metadata": {"name": "api-1", "uid": "u-ReplicaSet", "ownerReferences": [rollout]}
    }
    alone, done = pods(bare, "node-0", "node-1")
    for pod in (alone, done):
        del pod["metadata"]["ownerReferences"]
    done["status"]["phase"] = "Succeeded"
    here = [
        *pods(web, "node-0"),
        *strangers("ReplicaSet", "api-1", "node-0", "node-1"),
        *strangers("Cluster", "db", "node-0"),
        *strangers("Job", "night", "node-0"),
        *strangers("Node", "node-0", "node-0"),
        alone,
        done,
    ]
    found = unmanaged_pods.by_owner(inventory(web, pods=here, replica_sets=[replica_set]))
    assert {str(owner): len(group) for owner, group in found.items()} == {
        "Rollout shop/api": 2,
        "Cluster shop/db": 1,
        "Pod shop/bare-node-0-0": 1,
    }


@pytest.mark.parametrize(
    "rule",
    [
        lambda i: references.replicas(i, 2),
        budgets.coverage,
        spread.spread_constraints,
        spread.placement,
        spread.losses,
    ],
)
def test_what_is_not_judged_is_named(rule: Any) -> None:
    """The report of each rule about replicas says which pods it passed over."""
    found = inventory(workload(), budgets=[budget()], pods=strangers("Rollout", "api", "node-0"))
    assert verdicts(rule(found))["Rollout shop/api"] is Verdict.NOT_EVALUATED


@pytest.mark.parametrize(
    ("status", "waits"),
    [
        ({}, True),
        ({"desiredHealthy": 2, "currentHealthy": 1}, True),
        ({"desiredHealthy": 2, "currentHealthy": 2}, False),
    ],
)
def test_a_young_budget_of_other_pods_is_waited_for(status: dict[str, int], waits: bool) -> None:
    """Until the disruption controller has counted them: its first count may be older than the pods."""
    one = {**budget(), "status": status}
    one["metadata"]["creationTimestamp"] = clock.wall().isoformat()
    assert (
        bool(list(unsettled(inventory(budgets=[one], pods=strangers("Rollout", "web", "node-0")))))
        is waits
    )


@pytest.mark.parametrize(("seconds", "waits"), [(5, True), (15, False)])
def test_a_budget_that_matches_no_pod_is_waited_for_briefly(seconds: int, waits: bool) -> None:
    """An operator may still make its pods; a slip of the pen in the selector never matches any."""
    nothing = {
        **budget(),
        "status": {"observedGeneration": 1, "expectedPods": 0, "desiredHealthy": 0},
    }
    nothing["metadata"]["creationTimestamp"] = (
        clock.wall() - timedelta(seconds=seconds)
    ).isoformat()
    assert bool(list(unsettled(inventory(budgets=[nothing])))) is waits
