"""Sample results of `k8sha whatif`."""

from __future__ import annotations

from typing import TYPE_CHECKING, Any

from pytest_k8sha.core.verdicts.judge import Judge
from pytest_k8sha.whatif import findings
from pytest_k8sha.whatif.outcomes import Blocker, Cause, Scenario, ScenarioOutcome, WorkloadEffect
from tests.unit.results.test_findings import model_of
from tests.unit.results.test_model import result

if TYPE_CHECKING:
    from pytest_k8sha.results.model import ReportModel

CHECKOUT, LEDGER, BUDGET = (
    "StatefulSet shop/checkout",
    "StatefulSet bank/ledger",
    "PodDisruptionBudget bank/api",
)
GAP = "Karpenter may add nodes"


def stuck(workload: str, after: int = 0) -> WorkloadEffect:
    return WorkloadEffect(
        workload,
        3,
        after,
        after,
        cause=Cause("volume-topology", "its volumes are on the lost nodes"),
    )


def loss(name: str, *effects: WorkloadEffect) -> ScenarioOutcome:
    return ScenarioOutcome(
        Scenario("lose", name, ("n",)), {effect.workload: effect for effect in effects}
    )


def checked(number: int, *outcomes: ScenarioOutcome) -> dict[str, Any]:
    judge = Judge()
    findings.report(judge, outcomes, {name for outcome in outcomes for name in outcome.effects}, ())
    judge.skipped("the copy", GAP)
    fields = {
        "findings": [f.as_dict() for f in judge.findings],
        "subjects": judge.count(),
        "tables": judge.tables,
    }
    return result(
        judge.conclude()[0], f"AVL-WIF-00{number}", suite="availability", unfinished="", **fields
    )


def company() -> ReportModel:
    zone = loss(
        "zone eu-1a",
        stuck(LEDGER),
        stuck(CHECKOUT, 1),
        WorkloadEffect("Cluster shop/pg", 1, 0, 1, conditions=["its operator replaces the pod"]),
        WorkloadEffect("Deployment shop/admin", 1, 0, 1),
        stuck("StatefulSet shop/kafka", 2),
        WorkloadEffect("Deployment shop/web", 3, 2, 3),
    )
    blocker = Blocker(BUDGET, "node-7", Cause("eviction-blocked", "it allows no disruption"))
    model = model_of(
        checked(1, zone, loss("zone eu-1b", WorkloadEffect("Deployment shop/web", 3, 2, 3))),
        checked(2, loss("node idle"), *(loss(f"node n{n}", stuck(LEDGER, 1)) for n in range(5))),
        checked(
            3, ScenarioOutcome(Scenario("upgrade", "upgrade", ("node-7",)), blockers=[blocker])
        ),
        east="uid",
    )
    model.clusters[0].facts["teams"] = {"shop": "web", "bank": "money"}
    return model


def large() -> ReportModel:
    names = [f"Deployment namespace-{n % 90}/{'long-' * 8}name-{n}" for n in range(2000)]
    nodes = [
        loss(
            f"node ip-10-0-{n}.eu.internal",
            stuck(names[n], int(n < 999)),
            WorkloadEffect(names[n + 1000], 3, 2, 3),
        )
        for n in range(1000)
    ]
    return model_of(checked(2, *nodes), east="uid")
