"""Budgets and updates, by the arithmetic of Kubernetes' own controllers."""

from __future__ import annotations

from typing import Any

import pytest
from hypothesis import given
from hypothesis import strategies as st

from pytest_k8sha.checks.availability.workloads.disruptions import budgets, updates
from pytest_k8sha.core.errors import NotEvaluated
from pytest_k8sha.core.kubernetes import disruption_budgets, quantity
from pytest_k8sha.core.model import Verdict
from tests import detection
from tests.unit.workload_sample import (
    bad,
    budget,
    inventory,
    nodes,
    pods,
    service,
    strangers,
    thing,
    verdicts,
    workload,
)


@pytest.mark.parametrize(
    ("spec", "expected", "stay"),
    [
        ({"minAvailable": 2}, 3, 2),
        ({"minAvailable": "50%"}, 3, 2),
        ({"minAvailable": "100%"}, 3, 3),
        ({"maxUnavailable": 1}, 3, 2),
        ({"maxUnavailable": "30%"}, 3, 2),
        ({"maxUnavailable": "100%"}, 3, 0),
        ({"maxUnavailable": 5}, 3, 0),
        ({}, 3, 3),
    ],
)
def test_what_must_stay(spec: dict[str, object], expected: int, stay: int) -> None:
    """As getExpectedPodCount of the disruption controller: both percentages round up; without a bound none may go."""
    assert disruption_budgets.desired_healthy(budget(**spec), expected) == stay


@given(st.integers(0, 200), st.integers(0, 1000))
def test_rounding_up_and_down_are_one_apart_at_most(percent: int, total: int) -> None:
    """A percentage rounded up is the one rounded down, or one more."""
    up, down = (quantity.scaled(f"{percent}%", total, up=up) for up in (True, False))
    assert 0 <= up - down <= 1
    assert down * 100 <= percent * total <= up * 100


@pytest.mark.parametrize("value", ["", "ten", "10", "-5%", "%"])
def test_a_damaged_percentage_counts_as_nothing(value: str) -> None:
    """The API server refuses such texts; here they must not raise."""
    assert quantity.scaled(value, 10, up=True) == 0


def test_each_workload_has_one_budget() -> None:
    """None and two are breaches; a single replica needs none; the message says what other budgets select."""
    found = inventory(
        workload("web"),
        workload("two"),
        workload("bare"),
        workload("one", replicas=1),
        budgets=[budget(), budget("a", "two"), budget("b", "two"), budget("c", "bear")],
    )
    seen = list(budgets.coverage(found))
    assert verdicts(seen) == {
        "Deployment shop/web": Verdict.PASSED,
        "Deployment shop/two": Verdict.FAILED,
        "Deployment shop/bare": Verdict.FAILED,
        "Deployment shop/one": Verdict.NOT_EVALUATED,
    }
    assert "2 PodDisruptionBudgets" in bad(seen)[0].seen
    assert "c (selects app=bear)" in bad(seen)[1].seen


def test_a_budget_lets_one_go_and_keeps_one() -> None:
    """minAvailable of all blocks, maxUnavailable of all protects nothing; with an autoscaler its minimum counts."""
    scaler = thing(
        "HorizontalPodAutoscaler",
        minReplicas=2,
        scaleTargetRef={"kind": "Deployment", "name": "web"},
    )
    found = inventory(
        workload("web"),
        workload("job"),
        budgets=[budget(minAvailable=2), budget("job", "job", maxUnavailable="100%")],
    )
    assert verdicts(budgets.satisfiable(found)) == {
        "PodDisruptionBudget shop/web": Verdict.PASSED,
        "PodDisruptionBudget shop/job": Verdict.FAILED,
    }
    found.autoscalers = [scaler]
    assert [one.subject for one in bad(budgets.satisfiable(found))] == [
        "PodDisruptionBudget shop/web",
        "PodDisruptionBudget shop/job",
    ]


def test_a_budget_of_a_single_replica_blocks() -> None:
    """The one replica must stay: no drain can finish, and the remedy is a second replica."""
    (seen,) = budgets.satisfiable(inventory(workload(replicas=1), budgets=[budget(minAvailable=1)]))
    assert (seen.verdict, seen.code) == (Verdict.FAILED, "blocks-eviction")
    assert "2 replicas" in seen.remedy


FAILED = {
    "conditions": [
        {
            "type": "DisruptionAllowed",
            "status": "False",
            "reason": "SyncFailed",
            "message": "no scale",
        }
    ]
}


@pytest.mark.parametrize(
    ("status", "owned", "verdict", "code", "says"),
    [
        ({"expectedPods": 3, "desiredHealthy": 2}, False, Verdict.PASSED, "", "allows 1"),
        (
            {"expectedPods": 3, "desiredHealthy": 3},
            False,
            Verdict.FAILED,
            "blocks-eviction",
            "Rollout shop/web",
        ),
        ({"expectedPods": 3, "desiredHealthy": 0}, False, Verdict.FAILED, "protects-no-pod", ""),
        (
            {"expectedPods": 3, "desiredHealthy": 2, **FAILED},
            False,
            Verdict.FAILED,
            "sync-failed",
            "no scale",
        ),
        ({}, False, Verdict.INCONCLUSIVE, "", "counts no pod"),
        ({"expectedPods": 1, "desiredHealthy": 1}, True, Verdict.NOT_EVALUATED, "", "Cluster db"),
    ],
)
def test_a_budget_of_foreign_pods_is_judged_by_its_count(
    status: dict[str, Any], owned: bool, verdict: Verdict, code: str, says: str
) -> None:
    """The inventory does not know the replicas of an Argo Rollout or an operator's cluster; the disruption controller
    does. The budget that an operator made for its own primary blocks by design, and is no breach."""
    one = {**budget(maxUnavailable=1), "status": status}
    if owned:
        one["metadata"]["ownerReferences"] = [{"kind": "Cluster", "name": "db"}]
    (seen,) = budgets.satisfiable(
        inventory(budgets=[one], pods=strangers("Rollout", "web", "node-0"))
    )
    assert (seen.verdict, detection.codes([seen])) == (verdict, [code] if code else [])
    assert says in seen.seen


@pytest.mark.parametrize(
    ("strategy", "verdict"),
    [
        ({}, Verdict.PASSED),  # 25 % of 3, rounded down, is none
        ({"type": "Recreate"}, Verdict.FAILED),
        # Then one, as no update could begin else.
        ({"rollingUpdate": {"maxSurge": 0, "maxUnavailable": "25%"}}, Verdict.PASSED),
        ({"rollingUpdate": {"maxUnavailable": 1}}, Verdict.PASSED),
        ({"rollingUpdate": {"maxUnavailable": 2}}, Verdict.FAILED),
        ({"rollingUpdate": {"maxUnavailable": "100%"}}, Verdict.FAILED),
    ],
)
def test_an_update_stays_within_the_budget(strategy: dict[str, object], verdict: Verdict) -> None:
    """maxUnavailable rounds down, as the Deployment controller does, and is held against the budget."""
    found = inventory(workload(strategy=strategy), budgets=[budget(maxUnavailable=1)])
    assert [one.verdict for one in updates.rollout(found)] == [verdict]


def test_stateful_updates() -> None:
    """One at a time of three is well; of one it is an outage; OnDelete is an operator's decision."""
    found = inventory(
        workload("a", kind="StatefulSet"),
        workload("b", kind="StatefulSet", replicas=1),
        workload("c", kind="StatefulSet", updateStrategy={"type": "OnDelete"}),
        services=[service("b", "b")],
    )
    assert [one.verdict for one in updates.rollout(found)] == [
        Verdict.PASSED,
        Verdict.FAILED,
        Verdict.NOT_EVALUATED,
    ]


def test_an_update_without_surge_takes_the_only_replica() -> None:
    """Where both limits round to nothing, one pod goes first (``ResolveFenceposts``)."""
    strategy = {"rollingUpdate": {"maxSurge": 0, "maxUnavailable": "25%"}}
    assert [
        result.verdict
        for result in updates.rollout(
            inventory(workload(replicas=1, strategy=strategy), services=[service()])
        )
    ] == [Verdict.FAILED]


def test_a_budget_without_a_bound_blocks_every_drain() -> None:
    """The message says what it lacks."""
    (result,) = budgets.satisfiable(inventory(workload(), budgets=[budget()]))
    assert not result.is_passed
    assert "neither minAvailable nor maxUnavailable" in result.seen


@pytest.mark.parametrize(("least", "verdict"), [(7, Verdict.PASSED), (8, Verdict.FAILED)])
def test_a_shared_budget_counts_the_other_workloads_during_an_update(
    least: int, verdict: Verdict
) -> None:
    """An update takes one of eight pods away, whichever of the two workloads it is."""
    both = [workload(name, replicas=4, labels={"app": "web"}) for name in ("stable", "canary")]
    results = updates.rollout(inventory(*both, budgets=[budget(minAvailable=least)]))
    assert [result.verdict for result in results] == [verdict, verdict]


@pytest.mark.parametrize(
    ("slots", "unavailable", "verdict"),
    [(2, 0, "passed"), (1, 0, "inconclusive"), (1, 1, "not evaluated")],
)
def test_an_update_on_full_nodes_does_not_pass(slots: int, unavailable: int, verdict: str) -> None:
    web = workload(strategy={"rollingUpdate": {"maxUnavailable": unavailable}})
    running, small = pods(web, "node-0", "node-1", "node-2"), nodes()
    for node in small:
        node["status"] = {"allocatable": {"cpu": "8", "memory": "32Gi", "pods": str(slots)}}
    cluster = inventory(
        web, nodes=small, pods=running, objects=lambda _, kind: running if kind == "Pod" else []
    )
    assert [result.verdict for result in updates.rollout(cluster)] == [verdict]


def test_a_budget_that_waits_for_a_job_is_inconclusive() -> None:
    (pod,) = pods(workload(), "node-0")
    pod["metadata"]["ownerReferences"] = [
        {"apiVersion": "batch/v1", "kind": "Job", "name": "import", "controller": True}
    ]
    (result,) = budgets.satisfiable(inventory(pods=[pod], budgets=[budget(minAvailable=1)]))
    assert (result.is_inconclusive, "import" in result.seen) == (True, True)


def test_a_single_writer_is_not_advised_to_run_twice() -> None:
    """The remedy for a database on one claim is replication."""
    volumes = [{"name": "data", "persistentVolumeClaim": {"claimName": "mysql"}}]
    pod = {"containers": [{"name": "db", "ports": [{"containerPort": 3306}]}], "volumes": volumes}
    (result,) = updates.rollout(
        inventory(
            workload(replicas=1, pod=pod, strategy={"type": "Recreate"}), services=[service()]
        )
    )
    assert result.code == "recreate-strategy"
    assert "replication" in result.remedy
    assert "RollingUpdate" not in result.remedy


def test_a_cluster_without_budgets_is_not_inconclusive() -> None:
    """AVL-PDB-001 has that finding; AVL-PDB-002 has nothing to judge."""
    with pytest.raises(NotEvaluated, match="there is no PodDisruptionBudget"):
        list(budgets.satisfiable(inventory(workload())))


@pytest.mark.parametrize(("field", "value"), [("minAvailable", 3), ("maxUnavailable", 0)])
def test_a_blocking_budget_has_its_field_and_its_workloads(field: str, value: int) -> None:
    web = workload("web", replicas=3)
    [finding] = budgets.satisfiable(inventory(web, budgets=[budget(**{field: value})]))
    assert finding.code == "blocks-eviction"
    assert finding.object is not None
    assert finding.object.kind == "PodDisruptionBudget"
    assert (finding.related, finding.location.field) == ((web.ref,), f"spec.{field}")
