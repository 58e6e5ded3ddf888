"""A team learns that others can read its Secrets or use its pods, but not who they are."""

from __future__ import annotations

import json
from datetime import date

import pytest

from pytest_k8sha.nightly.history.build import build
from pytest_k8sha.nightly.history.nights import Sources
from pytest_k8sha.results import threshold
from pytest_k8sha.results.exceptions import apply, rule_for, rule_for_problems
from pytest_k8sha.results.findings import offenders
from pytest_k8sha.results.formats import exports, json_export
from pytest_k8sha.results.html.run_page import render
from pytest_k8sha.results.ownership.teams import select
from pytest_k8sha.results.problems import problems
from tests.unit import history_sample
from tests.unit.checks.tenancy.test_closing_access import role, seeded
from tests.unit.checks.tenancy.test_public_bindings import binding
from tests.unit.models.rbac.rbac_world import TEAMS, World
from tests.unit.results.test_model import result
from tests.unit.results.test_teams import model_of

OWNERS = {name: name for name in TEAMS}


def findings_of(*objects):
    """Returns the stored findings of the check for these RBAC objects."""
    return [finding.as_dict() for finding in World([*objects], seeded(0)).findings()["TEN-ACC-001"]]


def run(findings, teams=OWNERS):
    return model_of(
        result("failed", "TEN-ACC-001", findings=findings, suite="tenancy", unfinished=""),
        teams=teams,
    )


def lab_may(verb="list", resource="secrets", namespace=""):
    return findings_of(
        role("peek", [verb], [resource]), binding("User ann-of-lab", "peek", namespace)
    )


def causes(model):
    return [(problem.cause, problem.object, problem.team) for problem in problems(model)]


def owned_by_lab(findings):
    """As for a service account, whose namespace decides who must remove a ClusterRoleBinding."""
    return [
        finding | {"namespace": "lab"} if finding["verdict"] == "failed" else finding
        for finding in findings
    ]


@pytest.mark.parametrize("selection", [{"teams": ["shop"]}, {"namespaces": ["shop"]}])
def test_a_team_is_told_that_its_secrets_can_be_read_but_not_by_whom(selection):
    filtered = select(run(owned_by_lab(lab_may())), **selection)
    assert causes(filtered) == [("secrets-exposed", "Namespace shop", "shop")]
    assert threshold.reasons(filtered, "any")
    for text in (
        json.dumps(json_export.as_json(filtered)),
        json.dumps(exports.as_sarif(filtered)),
        render(filtered),
    ):
        assert not [name for name in ("ann-of-lab", "peek", "in lab") if name in text]
    assert causes(select(filtered, **selection)) == causes(filtered)


def test_the_unfiltered_report_and_the_responsible_team_have_only_the_binding():
    model = run(owned_by_lab(lab_may()))
    for report in (model, select(model, ["lab"])):
        assert [cause for cause, _, _ in causes(report)] == ["excess-permissions"]


def test_other_access_is_not_reported_as_access_to_secrets():
    """Another resource, a write, a binding in a third namespace, and an account of the same team."""
    for findings in (owned_by_lab(lab_may(resource="configmaps")), owned_by_lab(lab_may("delete"))):
        assert causes(select(run(findings), ["shop"])) == []
    for team in ("shop", "lab"):
        assert "secrets-exposed" not in str(causes(select(run(lab_may(namespace="bank")), [team])))
    assert (
        causes(select(run(owned_by_lab(lab_may()), OWNERS | {"lab": "shop"}), namespaces=["shop"]))
        == []
    )


def test_the_team_can_accept_it_and_the_unfiltered_report_keeps_that_exception():
    model = run(owned_by_lab(lab_may()))
    filtered = select(model, ["shop"])
    rules = [
        rule_for(o, filtered, until=date(2099, 1, 1), reason="known", owner="shop")
        for o in offenders(filtered)
    ]
    assert len(apply(filtered, rules).accepted) == 1
    unfiltered = apply(model, rules)
    assert (unfiltered.accepted, unfiltered.unused) == ([], [])
    by_cause = rule_for_problems(
        problems(filtered), namespace="shop", until=date(2099, 1, 1), reason="known"
    )
    assert apply(model, [by_cause]).unused == []


@pytest.mark.parametrize(
    ("access", "expected"),
    [
        ("create pods/exec", ["pods-exposed"]),
        ("create pods", ["pods-exposed"]),
        ("get,patch deployments.apps", ["pods-exposed"]),
        ("* *.*", ["pods-exposed", "secrets-exposed"]),
        ("get,list,delete pods,pods/log,deployments.apps", []),
        ("create deployments.example.com", []),
    ],
)
def test_a_team_is_told_that_others_can_run_code_in_its_namespace(access, expected):
    findings = [
        f | {"code": f"access-allowed:{access}"}
        for f in owned_by_lab(lab_may())
        if f["verdict"] == "failed"
    ]
    assert sorted(cause for cause, _, _ in causes(select(run(findings), ["shop"]))) == expected


def test_the_history_of_a_team_has_the_exposure_until_the_binding_is_removed(tmp_path):
    def history(**selection):
        sources = Sources()
        sources.add_path(tmp_path)
        return build(sources, **selection)

    def add_night(day, findings):
        review = history_sample.result("TEN-ACC-001", *findings, suite="tenancy")
        others = history_sample.checks({history_sample.IMAGE: [history_sample.WEB]})
        history_sample.night(tmp_path, day, [review, *others], teams=OWNERS)

    add_night(0, owned_by_lab(lab_may()))
    assert {case.cause for case in history(teams=["shop"]).open} == {
        "secrets-exposed",
        "unpinned-image",
    }
    assert {case.cause for case in history().open} == {"excess-permissions", "unpinned-image"}
    add_night(1, findings_of())
    assert [(case.cause, case.state) for case in history(teams=["shop"]).closed] == [
        ("secrets-exposed", "fixed")
    ]
