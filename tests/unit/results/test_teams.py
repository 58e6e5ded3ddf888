"""Findings have owners, and a filtered report is fit to give to one team."""

from __future__ import annotations

import json
from dataclasses import replace
from typing import Any

import pytest

from pytest_k8sha.core.errors import UsageError
from pytest_k8sha.models.tenants.discovery import team_labels
from pytest_k8sha.results import threshold
from pytest_k8sha.results.exceptions import Rule, apply
from pytest_k8sha.results.findings import offenders
from pytest_k8sha.results.formats import exports, json_export
from pytest_k8sha.results.html.run_page import render
from pytest_k8sha.results.merge import merge
from pytest_k8sha.results.model import ReportModel
from pytest_k8sha.results.ownership.teams import select
from pytest_k8sha.results.tracking.compare import compare
from tests.unit.results.test_model import record_of, result

TEAMS = {"pay": "payments", "lake": "analysts", "stray": "unassigned", "kube-system": "platform"}
OWN, OTHER = "Deployment pay/api", "Deployment lake/etl"
CHECK = "AVL-PDB-001"


def finding(
    subject: str, verdict: str = "failed", seen: str = "no budget", **fields: str
) -> dict[str, str]:
    return {"subject": subject, "verdict": verdict, "seen": seen, "code": "no-budget", **fields}


def outcome(*findings: dict[str, str], verdict: str = "failed", **fields: Any) -> dict[str, Any]:
    counts = {
        name: sum(f["verdict"] == name for f in findings)
        for name in ("passed", "failed", "inconclusive")
    }
    first = next((f for f in findings if f["verdict"] == verdict), {"subject": "", "seen": ""})
    data = {
        "findings": list(findings),
        "subjects": counts,
        "unfinished": "",
        "suite": "availability",
    }
    return result(
        verdict, CHECK, **{**data, "reason": f"{first['subject']}: {first['seen']}", **fields}
    )


def model_of(
    *results: dict[str, Any], teams: dict[str, str] | None = TEAMS, **start: Any
) -> ReportModel:
    record = record_of(
        *results,
        cluster_entry={"name": "east", "made": False, **({"teams": teams} if teams else {})},
    )
    record.lines[0]["data"].update(start)
    record.lines[-1]["data"].update(other_failures=0, exitstatus=1)
    return merge([record])


def test_every_finding_has_an_owner() -> None:
    """By its label, its namespace, its tenant or a fallback. A record without teams claims none."""
    subjects = [
        OWN,
        "Pod stray/x",
        "Node n1",
        "Pod acme-0123456789/p",
        "lake: pods",
        "tenant a → tenant payments",
    ]
    data = outcome(*map(finding, subjects), finding("Pod pay/job", team="batch"), suite="tenancy")
    teams = [offender.team for offender in offenders(model_of(data))]
    assert teams == [
        "payments",
        "unassigned",
        "platform",
        "platform",
        "analysts",
        "payments",
        "batch",
    ]
    assert {offender.team for offender in offenders(model_of(data, teams=None))} == {"", "batch"}


def test_no_output_names_another_team() -> None:
    """Findings, reasons, skipped subjects, tables, diagnostics, measurements, notes and facts are all filtered."""
    findings = [
        finding(OTHER),
        finding(OWN, seen="lake/etl reaches it"),
        finding("Pod lake/a", "not evaluated"),
    ]
    details = {
        "tables": {"connections": [{"target": "lake/etl"}, {"target": "pay/api"}]},
        "diagnostics": {"pods of lake": ["etl-1"], "pods of pay": ["api-1"]},
        "measures": {f"{OTHER} ready after": {"value": 1}},
    }
    skipped = result("not evaluated", reason="tenant analysts is not promised this")
    model = replace(
        model_of(outcome(*findings, **details), skipped),
        notes=["the tenants are analysts, payments"],
    )
    filtered = select(model, ["payments"])
    outputs = [
        json.dumps(json_export.as_json(filtered)),
        json.dumps(exports.as_sarif(filtered)),
        render(filtered),
    ]
    for text in (*outputs, exports.as_junit(filtered)):
        assert not [name for name in ("lake", "etl", "analysts") if name in text]
        assert OWN in text
        assert "1 finding of others left out" in text
    assert filtered.results[0].diagnostics == {"pods of pay": ["api-1"]}
    assert filtered.results[0].tables == {"connections": [{"target": "pay/api"}]}
    assert len(list(offenders(model))) == 2


PASSED = finding(OWN, "passed")


@pytest.mark.parametrize(
    ("data", "verdict"),
    [
        (outcome(finding(OTHER), PASSED), "passed"),
        (outcome(finding(OTHER)), "not evaluated"),
        (outcome(finding(OTHER), finding("Node n1", "passed")), "not evaluated"),
        (outcome(finding(OTHER, "passed"), verdict="passed"), "not evaluated"),
        (outcome(finding(OTHER, seen="may read pay/secret"), PASSED), "not evaluated"),
        (outcome(finding(OTHER), PASSED, unfinished="403"), "inconclusive"),
        (outcome(finding(OTHER), PASSED, unfinished=None), "inconclusive"),
        (outcome(finding(OTHER), PASSED, subjects={"failed": 3000, "passed": 1}), "inconclusive"),
        (outcome(finding(OTHER), finding(OWN, "inconclusive")), "inconclusive"),
        (outcome(finding(OTHER, "inconclusive"), PASSED, verdict="inconclusive"), "inconclusive"),
        (
            outcome(finding(OTHER, "passed"), PASSED, verdict="inconclusive", reason="timed out"),
            "inconclusive",
        ),
        (outcome(finding(OTHER, "passed"), PASSED, reason="an assertion"), "failed"),
        (outcome(finding("the control plane"), PASSED), "failed"),
        (outcome(finding("Deployment kube-system/coredns"), PASSED), "failed"),
        (outcome(finding("Pod pay/job", team="batch"), PASSED), "passed"),
    ],
)
def test_a_check_passes_only_if_it_passed_for_the_team(data: dict[str, Any], verdict: str) -> None:
    """Failures of the cluster itself stay, and the exit code follows the verdict."""
    filtered = select(model_of(data), ["payments"])
    assert filtered.results[0].verdict == verdict
    assert bool(threshold.reasons(filtered, "any")) == (verdict != "passed")


def test_a_missing_permission_keeps_its_user() -> None:
    """The job's own namespace belongs to no team, and its name is needed for the remedy."""
    reason = 'User "system:serviceaccount:stray:k8sha" cannot list resource "nodes"'
    assert (
        select(model_of(result("inconclusive", reason=reason)), ["payments"]).results[0].reason
        == reason
    )


def test_a_filter_resolves_nothing() -> None:
    """Neither a filtered report, nor a filtered run, nor a namespace that moves to another team."""
    data = outcome(finding(OTHER), finding(OWN))
    before = model_of(data)
    filtered_run = model_of(outcome(finding(OWN), left_out=1), teams=TEAMS)
    filtered_run.results[0].teams = ("payments",)
    moved = model_of(data, teams={**TEAMS, "pay": "analysts", "stray": "payments"})
    for now in (select(before, ["payments"]), filtered_run, select(moved, ["payments"])):
        changes = compare(now, before)
        assert (changes.findings_gone, changes.findings_new) == ([], [])
    fixed = select(model_of(outcome(finding(OTHER), PASSED)), ["payments"])
    assert [offender.subject for offender in compare(fixed, before).findings_gone] == [OWN]


def test_a_filter_makes_no_exception_unused() -> None:
    """The team's own unused exception is still reported."""
    fields = {
        "check": CHECK,
        "cluster": "east",
        "code": "no-budget",
        "reason": "r",
        "owner": "o",
        "until": "2999-01-01",
    }
    rules = [Rule.model_validate({**fields, "subject": subject}) for subject in (OTHER, OWN)]
    assert (
        apply(select(model_of(outcome(finding(OTHER), PASSED)), ["payments"]), rules[:1]).unused
        == []
    )
    clean = select(model_of(outcome(PASSED, verdict="passed")), ["payments"])
    assert [rule.subject for rule, _ in apply(clean, rules).unused] == [OWN]


def test_unknown_names_are_errors() -> None:
    """They list what exists. A record without teams can be filtered by namespace only."""
    data = outcome(finding(OTHER), finding("pay: pods", name="Namespace pay"))
    with pytest.raises(UsageError, match=r"unknown team.*analysts, payments, platform, unassigned"):
        select(model_of(data), ["nobody"])
    with pytest.raises(UsageError, match=r"unknown namespace.*kube-system, lake, pay, stray"):
        select(model_of(data), namespaces=["none"])
    with pytest.raises(UsageError, match="use --namespace"):
        select(model_of(data, teams=None), ["payments"])
    assert [
        o.subject for o in offenders(select(model_of(data, teams=None), namespaces=["pay"]))
    ] == ["pay: pods"]


def test_tenants_take_precedence_over_labels() -> None:
    """An object's label overrides that of its namespace, unless its key ranks lower."""

    def obj(name: str, namespace: str = "", **labels: str) -> dict[str, Any]:
        return {"metadata": {"name": name, "namespace": namespace, "labels": labels}}

    spaces = [
        obj("a", team="red"),
        obj("b", team="blue"),
        obj("c", owner="ann"),
        obj("d"),
        obj("kube-system"),
    ]
    teams = team_labels.assign(spaces, {"a": "acme"})
    assert teams.namespaces == {
        "a": "acme",
        "b": "blue",
        "c": "ann",
        "d": "unassigned",
        "kube-system": "platform",
    }
    objects = [
        obj("x", "a", team="x"),
        obj("x", "b", team="x"),
        obj("x", "b", owner="x"),
        obj("x", "d", owner="x"),
    ]
    assert list(map(teams.of_object, objects)) == ["", "x", "", "x"]
    assert team_labels.assign(spaces, {}, ["owner"]).namespaces["b"] == "unassigned"


def test_unmasked_failures_name_their_client_and_leave_out_those_of_others() -> None:
    model = model_of(outcome(finding(OTHER), finding(OWN, seen="lake/etl reaches it")))

    [masked] = select(model, namespaces=["pay"]).results[0].findings
    [unmasked] = select(model, namespaces=["pay"], masks_failures=False).results[0].findings

    assert "lake" not in masked.seen
    assert (unmasked.subject, unmasked.seen) == (OWN, "lake/etl reaches it")
