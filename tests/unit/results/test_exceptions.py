"""Accepted findings: what an exception covers, what it never covers, and the file that `k8sha accept` writes."""

from __future__ import annotations

import json
from datetime import date
from pathlib import Path
from typing import Any

import jsonschema
import pytest
import yaml
from click.testing import CliRunner, Result
from hypothesis import given
from hypothesis import strategies as st

from pytest_k8sha.cli.app import app
from pytest_k8sha.cli.schema import of
from pytest_k8sha.core.errors import FileProblems
from pytest_k8sha.core.safety.hash_chain import Record
from pytest_k8sha.results.exceptions import Exceptions, Rule, apply, read, rule_for
from pytest_k8sha.results.exceptions.exceptions_file import add
from pytest_k8sha.results.findings import offenders
from pytest_k8sha.results.formats.json_export import as_json
from pytest_k8sha.results.html.run_page import render
from pytest_k8sha.results.labels import headline
from pytest_k8sha.results.model import ReportModel
from pytest_k8sha.results.terminal.changes import accepted_lines
from pytest_k8sha.results.terminal.overview import Overview
from pytest_k8sha.results.worst import worst
from tests.unit.results.test_findings import NEW, NO_BUDGET, WEB, failed, model_of
from tests.unit.results.test_model import result

TODAY = date(2026, 12, 24)
RULE = {
    "check": "AVL-PDB-001", "cluster": "east", "subject": WEB, "cause": NO_BUDGET, "reason": "one replica by design",
    "owner": "shop-team", "until": "2027-02-01",
}  # fmt: skip


def judged(model: ReportModel, **changes: Any) -> Exceptions:
    """The model with one exception: `RULE` with changes."""
    return apply(model, [Rule.model_validate({**RULE, **changes})], "exceptions.yaml", TODAY)


def test_an_accepted_finding_is_shown_as_accepted() -> None:
    """Not as passed, and not as the worst failure; the page says until when, by whom and why."""
    model = model_of(failed(WEB), result("passed", "B"))
    outcome = judged(model)
    assert [offender.subject for offender, _ in outcome.accepted] == [WEB]
    assert (model.totals.passed, model.totals.failed, model.totals.accepted) == (1, 1, 1)
    said = headline(model)
    assert (str(said.tone), said.text) == (
        "not evaluated",
        "Every finding is accepted: 1 failed check, 1 check passed",
    )
    assert "east: 2 checked, 1 failed, 1 of them accepted" in Overview(model).details()
    page = render(model, None, outcome)
    assert "until 2027-02-01, by shop-team: one replica by design" in page
    data = json.loads(json.dumps(as_json(model, None, outcome)))
    assert data["exceptions"]["accepted"][0]["exception"] == RULE | {"uid": ""}


@pytest.mark.parametrize(
    "changes",
    [
        {"check": "AVL-PDB-002"},
        {"cluster": "west"},
        {"subject": NEW},
        {"subject": "Deployment shop/w"},
        {"subject": r"Deployment shop/\*"},
        {"cause": "its budget lets 0 go"},
        {"cause": "*"},
        {"uid": "that of another cluster"},
        {"until": "2026-12-23"},
    ],
)
def test_an_exception_covers_nothing_but_what_it_names(changes: dict[str, str]) -> None:
    """Another check, cluster, subject, cause or day: the finding fails. The exception is reported if its check ran."""
    model = model_of(failed(WEB), east="uid-1")
    outcome = judged(model, **changes)
    assert (outcome.accepted, model.totals.accepted) == ([], 0)
    assert headline(model).text == "1 check failed on east"
    assert len(outcome.unused) + len(outcome.expired) == changes.keys().isdisjoint(
        {"check", "cluster"}
    )


def test_the_last_day_counts() -> None:
    """Accepted until a day includes the day."""
    assert judged(model_of(failed(WEB)), until=str(TODAY)).accepted


def test_a_star_stands_for_any_text_and_covers_no_other_cause() -> None:
    """All Deployments of a namespace that lack a budget, and not the one whose budget blocks a drain."""
    model = model_of(
        failed(WEB, NEW, ("Deployment shop/db", "its budget lets 0 go"), "Deployment bank/web")
    )
    outcome = judged(model, subject="Deployment shop/*")
    assert [offender.subject for offender, _ in outcome.accepted] == [WEB, NEW]
    assert (model.results[0].accepted, model.results[0].open_subjects) == (False, 2)
    assert [(row.subject, row.more) for row in worst(model)] == [("Deployment shop/db", 1)]


@pytest.mark.parametrize(
    "data",
    [
        failed(WEB, unfinished="the API server was gone"),
        {key: value for key, value in failed(WEB).items() if key != "unfinished"},
        failed(WEB, subjects={"failed": 1, "inconclusive": 1}),
        failed(WEB, subjects={"failed": 3000}),
    ],
)
def test_what_was_not_judged_is_never_accepted(data: dict[str, Any]) -> None:
    """The finding is accepted, the check is not: other subjects are open, or may be."""
    model = model_of(data)
    assert judged(model).accepted
    assert (model.totals.accepted, str(headline(model).tone)) == (0, "failed")


@pytest.mark.parametrize("verdict", ["inconclusive", "failed"])
def test_a_result_without_a_subject_is_never_accepted(verdict: str) -> None:
    """What is inconclusive, and an assertion that ended its test."""
    model = model_of(result(verdict, "AVL-PDB-001", reason=NO_BUDGET))
    assert judged(model, subject="*").accepted == []
    assert model.totals.accepted == 0


def test_a_record_cannot_say_that_its_findings_are_accepted() -> None:
    """Only the file of exceptions can."""
    data = failed(WEB)
    data["findings"][0]["accepted"] = "until 2099-01-01"
    assert model_of(data).totals.accepted == 0


def test_exceptions_that_have_ended_or_cover_nothing_are_reported() -> None:
    """With the reason: repaired, not judged, or broken for another cause."""
    ended = judged(model_of(failed(WEB)), until="2026-12-01")
    assert f"expired on 2026-12-01 (shop-team): AVL-PDB-001 on east: {WEB}" in accepted_lines(ended)
    for model, why in (
        (
            model_of(result("passed", "AVL-PDB-001")),
            "the check has no such finding: remove the exception",
        ),
        (
            model_of(result("inconclusive", "AVL-PDB-001")),
            "its check has no verdict on that cluster",
        ),
        (
            model_of(failed((WEB, "its budget lets 0 go"))),
            f"{WEB} fails for another cause: its budget lets 0 go",
        ),
    ):
        outcome = judged(model)
        assert [reason for _, reason in outcome.unused] == [why]
        assert why in accepted_lines(outcome)[-1]
        assert why in render(model, None, outcome)


@given(
    st.text(st.sampled_from("a*\\ -…0159bc.\n"), min_size=1).filter(str.strip),
    st.text(min_size=1).filter(str.strip),
)
def test_an_exception_that_is_written_for_a_finding_covers_it(subject: str, seen: str) -> None:
    """Whatever its texts are, also after a way through the file's format."""
    model = model_of(failed((subject, seen)))
    (offender,) = offenders(model)
    rule = rule_for(offender, model, until=TODAY, reason="x", owner="y")
    assert rule.covers(offender, foreign=False)


FILE = """\
# Reviewed each quarter.
exceptions:
  - check: AVL-PDB-001   # the till
    cluster: "east"
    subject: Deployment shop/till
    cause: no PodDisruptionBudget selects its pods
    reason: one replica
    owner: shop-team
    until: 2027-01-01
"""


def test_the_file_keeps_its_comments_and_its_form(tmp_path: Path) -> None:
    """A new exception is added at the end; one that the file has gets its new date. Nothing else changes."""
    path = tmp_path / "exceptions.yaml"
    path.write_text(FILE)
    old = read(path)[0]
    add(path, [Rule.model_validate(RULE), old.model_copy(update={"until": date(2027, 6, 1)})])
    text = path.read_text()
    assert text.startswith(FILE.replace("2027-01-01", "2027-06-01"))
    assert [rule.subject for rule in read(path)] == ["Deployment shop/till", WEB]
    plain = json.loads(json.dumps(yaml.safe_load(text), default=str))
    jsonschema.validate(plain, of("exceptions"))


def test_a_file_whose_last_exception_was_removed_is_still_one(tmp_path: Path) -> None:
    """The next run goes on, and the next exception finds its place."""
    path = tmp_path / "exceptions.yaml"
    path.write_text("exceptions:  # none at the moment\n")
    assert read(path) == []
    add(path, [Rule.model_validate(RULE)])
    assert len(read(path)) == 1


def test_mistakes_are_reported_together_and_change_nothing(tmp_path: Path) -> None:
    """With line and field; an exception without a cause or an end would cover too much."""
    path = tmp_path / "exceptions.yaml"
    path.write_text(
        "exceptions:\n- check: A\n  cluster: east\n  subject: x\n  reason: y\n  owner: z\n  until: soon\n"
    )
    with pytest.raises(FileProblems) as error:
        add(path, [Rule.model_validate(RULE)])
    assert [(problem.line, problem.field) for problem in error.value.problems] == [
        (2, "exceptions.0.cause"),
        (7, "exceptions.0.until"),
    ]
    assert "soon" in path.read_text()


def invoke(*words: str) -> Result:
    """The command, in the folder of the test."""
    return CliRunner().invoke(app, words)


def test_the_command_lists_accepts_and_reports(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """From the list to the report that shows the finding as accepted."""
    monkeypatch.chdir(tmp_path)
    Path("k8sha-out").mkdir()
    with Record(Path("k8sha-out/record.jsonl")) as record:
        record.append("run.start", {"run": "r1", "clusters": ["east"]})
        record.append("cluster", {"name": "east", "uid": "uid-1", "made": False})
        record.append("result", failed(WEB, NEW))
        record.append("result", result("failed", "TEN-ACC-001"))
        record.append("run.end", {"exitstatus": 1})
    listed = invoke("accept").output.splitlines()
    assert len(listed) == 3
    id_ = next(line.split()[0] for line in listed if WEB in line)
    words = ["--until", "2999-02-01", "--reason", "one replica by design", "--owner", "shop-team"]
    assert invoke("accept", id_, *words).output.splitlines()[-1] == "written to exceptions.yaml"
    (rule,) = read(Path("exceptions.yaml"))
    assert (rule.subject, rule.cause, rule.uid, rule.owner) == (
        WEB,
        NO_BUDGET,
        "uid-1",
        "shop-team",
    )
    assert len(invoke("accept").output.splitlines()) == 2
    assert "exceptions.yaml: 1 suggestion accepted" in invoke("report", "k8sha-out").output
    assert id_ in Path("k8sha-out/index.html").read_text()
    for wrong, message in (
        (["AVL-PDB-001", *words], "the check has 2 findings"),
        (["TEN-ACC-001", *words], "this failure has no subject"),
        (["nothing", *words], "the record has no such finding"),
        ([id_, "--until", "2999-02-01"], "an exception needs --reason"),
        ([id_, "--reason", "x"], "an exception needs --until"),
        ([id_, "--reason", "x", "--until", "2020-01-01"], "--until is in the past"),
        ([id_, "--reason", "x", "--until", "tomorrow"], "--until takes a date"),
        ([id_, "--reason", "x", "--until", "tomorrow"], "YYYY-MM-DD"),
    ):
        refused = invoke("accept", *wrong)
        assert (refused.exit_code, message in refused.output) == (2, True), refused.output
    assert len(read(Path("exceptions.yaml"))) == 1
