"""After an upgrade, unchanged findings stay known and accepted, also when every message has been reworded.

`record-with-codes.jsonl` is a run with cause codes on the same cluster; `tests/integration/setups/test_upgrade.py`
proves that the checks still report these codes and names.
"""

from __future__ import annotations

import json
from copy import copy
from dataclasses import replace
from datetime import date
from pathlib import Path

import pytest
from click.testing import CliRunner

from pytest_k8sha.cli.app import app
from pytest_k8sha.nightly.baseline import Baseline, changes
from pytest_k8sha.results import exceptions, load
from pytest_k8sha.results.findings import History, offenders
from pytest_k8sha.results.model import ReportModel
from pytest_k8sha.results.problems import object_problems
from pytest_k8sha.results.tracking.compare import compare
from tests.unit.compat.upgrade import reword, unpack

TODAY = date(2027, 1, 1)
NEW_CAUSES = {"empty-ca-bundle"}
"""Neither earlier release looked for these."""
OWN_PODS = "webhook gate/pods.gate.example.com (Service shop/gate), its own pods"
"""Inconclusive now, because the webhook has matchConditions. Earlier releases ignored them."""


@pytest.fixture(scope="module")
def folder(tmp_path_factory: pytest.TempPathFactory) -> Path:
    return tmp_path_factory.mktemp("upgrade")


@pytest.fixture(params=["as recorded", "reworded"])
def now(request: pytest.FixtureRequest, folder: Path) -> ReportModel:
    model = load([unpack("record-with-codes.jsonl", folder)])
    if request.param == "reworded":
        reword(model.results)
    return model


@pytest.fixture(scope="module")
def rules(folder: Path) -> list[exceptions.Rule]:
    return [
        rule
        for rule in exceptions.read(unpack("exceptions.yaml", folder))
        if rule.subject != OWN_PODS
    ]


@pytest.mark.parametrize(
    ("commit", "known", "new", "gone"),
    [
        ("04b5516", 243, set(), set()),
        ("b78736c", 238, {"namespace-existence-disclosed"}, {"AVL-PRB-001"}),
    ],
)
def test_findings_of_an_earlier_record_keep_their_dates(
    now: ReportModel, folder: Path, commit: str, known: int, new: set[str], gone: set[str]
) -> None:
    """Only findings of later checks and causes are new. b78736c asked every container for a startup probe, and missed
    that one persona can tell which namespaces exist."""
    earlier = load([unpack(f"record-{commit}.jsonl", folder)])
    since = {result.name: result.started for result in earlier.results}
    comparison = compare(now, earlier)
    assert {o.code for o in comparison.findings_new if o.check in since} == NEW_CAUSES | new
    assert {o.check for o in comparison.findings_gone if o.subject != OWN_PODS} == gone
    assert len(comparison.findings_known) == known
    assert all(o.since == since[o.check] for o in comparison.findings_known)
    placement = next(result for result in now.results if result.name == "AVL-PLC-002")
    data = vars(placement) | {"findings": [finding.as_dict() for finding in placement.findings]}
    History(earlier).date(data)
    assert {finding.get("since") for finding in data["findings"]} == {since["AVL-PLC-002"]}


def test_an_earlier_baseline_is_continued(now: ReportModel, folder: Path) -> None:
    """No finding of it is new or resolved, and the next baseline has their codes and dates."""
    before = Baseline.model_validate_json(unpack("baseline.json", folder).read_bytes()).of("prod")
    before.findings = [offender for offender in before.findings if offender.subject != OWN_PODS]
    night = changes(now, before, "second")
    checks = {offender.check for offender in before.findings}
    assert len(night.unchanged) == len(before.findings) > 50
    assert (night.resolved, {o.code for o in night.new if o.check in checks}) == ([], NEW_CAUSES)
    assert {o.since for o in night.unchanged} == {o.since for o in before.findings}
    assert all(offender.code for offender in night.baseline.findings)


def test_each_earlier_exception_accepts_its_own_finding_only(
    now: ReportModel, rules: list[exceptions.Rule]
) -> None:
    """One exception was written for each finding."""
    current = list(offenders(now))
    covered = [
        [o.id for o in current if o.check == rule.check and rule.covers(o, foreign=True)]
        for rule in rules
    ]
    assert [
        (rule.check, rule.subject)
        for rule, ids in zip(rules, covered, strict=True)
        if len(ids) != 1
    ] == []
    outcome = exceptions.apply(now, rules, today=TODAY)
    assert (len(outcome.accepted), outcome.unused) == (len(rules), [])
    assert {o.code for o in offenders(now) if not o.accepted} == NEW_CAUSES


@pytest.mark.parametrize(
    ("check", "known", "worse"),
    [
        ("TEN-ACC-001", "get,list,watch secrets", "get,list,watch,delete secrets"),
        ("TEN-STO-001", "create,delete", "create,delete,patch"),
        (
            "AVL-PRB-001",
            "missing-probe:readinessProbe",
            "missing-probe:readinessProbe,startupProbe",
        ),
        ("AVL-PDB-001", "missing-budget", "overlapping-budgets"),
        ("AVL-WRK-003", "missing-prestop", "grace-period-too-short"),
    ],
)
def test_a_finding_that_got_worse_is_new_and_not_accepted(
    folder: Path, rules: list[exceptions.Rule], check: str, known: str, worse: str
) -> None:
    """Another verb, probe or cause for the same object."""
    now = load([unpack("record-with-codes.jsonl", folder)])
    now.results = [copy(result) for result in now.results if result.name == check]
    reword(now.results)
    changed = next(finding for finding in now.results[0].findings if known in finding.code)
    now.results[0].findings = (replace(changed, code=changed.code.replace(known, worse)),)
    assert len(compare(now, load([unpack("record-04b5516.jsonl", folder)])).findings_new) == 1
    assert not exceptions.apply(now, rules, today=TODAY).accepted


def test_an_id_of_an_earlier_report_is_accepted(folder: Path, tmp_path: Path) -> None:
    """04b5516 showed this id for its record. The exception holds for the reworded finding of a later run."""
    path, record = tmp_path / "exceptions.yaml", unpack("record-04b5516.jsonl", folder)
    options = ["--until", "2099-01-01", "--reason", "known", "--exceptions", str(path), "--json"]
    result = CliRunner().invoke(app, ["accept", "d4297bcedfbd", "--record", str(record), *options])
    assert [rule["subject"] for rule in json.loads(result.stdout)["accepted"]] == [
        "Deployment shop/web over nodes"
    ]
    now = load([unpack("record-with-codes.jsonl", folder)])
    reword(now.results)
    ((offender, _),) = exceptions.apply(now, exceptions.read(path), today=TODAY).accepted
    assert (offender.name, offender.code) == ("Deployment shop/web", "replicas-colocated:node")


def test_another_text_alone_makes_no_problem_of_the_history_worse(folder: Path) -> None:
    """Both releases have the same version, no cause codes, and their own words for a missing probe."""
    records = [str(unpack(f"record-{commit}.jsonl", folder)) for commit in ("b78736c", "04b5516")]

    arguments = ["history", *records, "--json", "--out", str(folder / "history")]
    history = json.loads(CliRunner().invoke(app, arguments).stdout)

    states = {problem["id"]: problem["state"] for problem in history["open"]}
    missing_probe = "191a2db2"
    assert states[missing_probe] == "open"


@pytest.mark.parametrize(("later_version", "is_new"), [("9", False), (None, True)])
def test_another_text_is_new_for_a_run_only_within_one_version(
    folder: Path, later_version: str | None, is_new: bool
) -> None:
    before, now = (
        load([unpack(f"record-{name}.jsonl", folder)]) for name in ("b78736c", "04b5516")
    )
    now.runs[0].tool_version = later_version or now.runs[0].tool_version

    (missing_probe,) = (problem for problem in object_problems(now) if problem.id == "191a2db2")
    new = {finding.id for finding in compare(now, before).findings_new}
    assert any(finding.id in new for finding in missing_probe.findings) == is_new
