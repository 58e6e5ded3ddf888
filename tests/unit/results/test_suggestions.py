"""A problem has a consequence on the cluster. A good practice without one is a suggestion."""

from __future__ import annotations

import pytest

from pytest_k8sha.clusters.dependencies.edges import Edge
from pytest_k8sha.clusters.dependencies.graph import DependencyMap
from pytest_k8sha.core.verdicts.judge import CONTROL
from pytest_k8sha.results import threshold
from pytest_k8sha.results.problems import Consequence, problem_lookup, problems, todo_list
from tests.unit.results.test_problems import failed
from tests.unit.results.test_ranking import DATABASE, GRAFANA, INGRESS, model_of, of, single

WEB = "Deployment shop/web"
SOFT_SPREAD = failed("AVL-SPR-001", of(WEB, "spread-not-enforced:node"), severity="medium")
ON_ONE_NODE = failed("AVL-PLC-001", of(WEB, "replicas-colocated:node"))
PASSED = failed("AVL-API-001", verdict="passed")


def is_suggestion(*results, routed=()):
    model = model_of(*results)
    edges = [Edge("Ingress shop/web", "Service shop/web", 80, "route", "shop.example.com")]
    model.dependencies["prod"] = DependencyMap(
        edges=tuple(edges), backends={"Service shop/web": routed}
    )
    (problem,) = problems(model)
    return problem.suggestion


def test_a_soft_spread_is_a_problem_only_if_the_pods_share_a_node():
    assert is_suggestion(SOFT_SPREAD)
    assert not is_suggestion(SOFT_SPREAD, ON_ONE_NODE)


@pytest.mark.parametrize(
    ("check", "code"),
    [
        ("AVL-WRK-003", "missing-prestop"),
        ("AVL-PDB-001", "missing-budget"),
        ("AVL-SPR-002", "node-taints-ignored:zone"),
    ],
)
def test_some_practices_matter_where_requests_come_from_outside(check, code):
    assert is_suggestion(failed(check, of(WEB, code)))
    assert not is_suggestion(failed(check, of(WEB, code)), routed=[WEB])
    assert not is_suggestion(failed(check, of(INGRESS, code, "entry-point")))
    assert is_suggestion(failed(check, of(GRAFANA, code)), routed=[GRAFANA])


def test_a_constraint_that_keeps_every_pod_pending_is_always_a_problem():
    assert not is_suggestion(failed("AVL-SPR-002", of(WEB, "unknown-topology-key:zone")))


def test_a_measured_failure_is_a_problem_whatever_its_cause():
    finding = of(WEB, "")
    assert is_suggestion(failed("TEN-QUO-003", finding, impact="observe"))
    assert not is_suggestion(failed("TEN-QUO-001", finding, impact="exercise"))


def test_the_failure_of_a_users_check_is_never_hidden():
    assert not is_suggestion(failed("APP-OWN-001", of(WEB, ""), severity="low", impact="observe"))


def test_a_milder_variant_of_an_exposure_is_a_suggestion():
    label = {"field": "metadata.labels[pod-security.kubernetes.io/audit]"}
    assert is_suggestion(failed("TEN-POD-006", of(WEB, "", location=label)))
    assert not is_suggestion(failed("TEN-POD-006", of(WEB, "")))


def test_the_evidence_of_an_exposure_is_not_its_milder_finding():
    labels = [f"pod-security.kubernetes.io/{mode}" for mode in ("audit", "enforce", "warn")]
    findings = []
    for label in labels:
        finding = of(WEB, "", location={"field": f"metadata.labels[{label}]"})
        findings.append(finding | {"subject": label})

    (problem,) = problems(model_of(failed("TEN-POD-006", *findings)))

    assert problem.findings[0].subject == "pod-security.kubernetes.io/enforce"


def test_a_deliberate_single_replica_is_a_problem_only_if_it_cannot_come_back():
    deliberate = single(of(WEB, "single-replica", suggestion=True))
    follows = failed("AVL-PLC-002", of(WEB, "no-replica-remains:node"))
    zonal_volume = failed("AVL-WIF-001", of(WEB, "volume-topology"))

    assert is_suggestion(deliberate, follows)
    assert not is_suggestion(deliberate, follows, zonal_volume)


def test_a_harmless_finding_is_not_called_broken():
    idle = failed("AVL-SEL-001", of("Service shop/web", "selects-no-pod", suggestion=True))
    (problem,) = problems(model_of(idle))
    assert problem.consequence is Consequence.HYGIENE


def test_one_cause_is_one_entry_and_suggestions_come_last():
    found = problems(
        model_of(
            single(of(INGRESS, "single-replica", "entry-point"), of("Deployment shop/a", "")),
            failed("AVL-SPR-001", of(WEB, "spread-not-enforced:node"), of(DATABASE, "")),
            failed("AVL-PLC-001", *(of(w, "replicas-colocated") for w in (WEB, GRAFANA))),
        )
    )
    entries = todo_list(found)

    assert [(entry.id, len(entry.problems), entry.suggestion) for entry in entries] == [
        ("single-replica", 2, False),
        ("replicas-colocated", 2, False),
        ("not-spread", 1, True),
    ]
    for entry in entries[:2]:
        assert problem_lookup.matching(entry.id, found) == list(entry.problems)


def test_a_rule_can_select_a_more_specific_title_without_a_new_id():
    def problem(**fields):
        finding = of(WEB, "blocks-eviction", **fields)
        return problems(model_of(failed("AVL-PDB-002", finding)))[0]

    assert problem(variant="autoscaler").title != problem().title
    assert problem(variant="autoscaler").id == problem().id
    assert problem(variant="unknown").title == problem().title


def test_fail_on_problems_ignores_suggestions_and_open_subjects():
    open_subject = failed(
        "AVL-WIF-002",
        of(WEB, "") | {"verdict": "inconclusive"},
        verdict="inconclusive",
        unfinished="",
        reason_code="findings",
    )
    model = model_of(PASSED, SOFT_SPREAD, open_subject)

    assert threshold.reasons(model, "any")
    assert not threshold.reasons(model, "problems")
    assert threshold.reasons(model_of(SOFT_SPREAD, ON_ONE_NODE), "problems")


@pytest.mark.parametrize(
    "incomplete",
    [
        failed("AVL-WRK-001", verdict="inconclusive", unfinished="timeout", reason_code="other"),
        failed(
            "TEN-ACC-001",
            {"subject": CONTROL, "verdict": "inconclusive", "seen": "no user has access"},
            verdict="inconclusive",
            unfinished="",
            reason_code="findings",
        ),
        failed("AVL-WRK-003", of(WEB, "missing-prestop"), unfinished="timeout"),
        failed("AVL-WRK-003", of(WEB, "missing-prestop"), subjects={"failed": 3}),
    ],
)
def test_fail_on_problems_fails_for_a_result_that_may_lack_one(incomplete):
    model = model_of(PASSED, incomplete)

    assert not threshold.open_problems(model)
    assert threshold.reasons(model, "problems")
    assert threshold.failing(model, "problems") == [incomplete]


@pytest.mark.parametrize(("symptom_of", "count"), [("lost-with-zone", 1), ("", 2)])
def test_replicas_that_cannot_leave_their_zone_are_one_problem(symptom_of, count):
    in_one_zone = of(WEB, "replicas-colocated:zone", symptom_of=symptom_of)
    model = model_of(
        SOFT_SPREAD,
        failed("AVL-PLC-001", in_one_zone),
        failed("AVL-WIF-001", of(WEB, "node-affinity")),
    )
    assert len(threshold.open_problems(model)) == count


def test_the_remedy_is_that_of_the_symptom_in_the_title():
    model = model_of(
        failed("AVL-SPR-001", of(WEB, "spread-not-enforced:node", remedy="over nodes")),
        failed("AVL-PLC-001", of(WEB, "replicas-colocated:zone", remedy="over zones")),
    )
    assert [problem.remedy for problem in problems(model)] == ["over zones"]
