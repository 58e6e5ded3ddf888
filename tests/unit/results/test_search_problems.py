"""Each problem of a fault search is a problem of the report, with its caller, remedy and replay command."""

from __future__ import annotations

import json

import pytest
from click.testing import CliRunner

from pytest_k8sha.cli.app import app
from pytest_k8sha.cli.options import FAIL_ON
from pytest_k8sha.core.model import ObjectRef
from pytest_k8sha.core.safety.hash_chain import Record
from pytest_k8sha.core.verdicts.judge import Judge
from pytest_k8sha.experiments.calls.problems import REMEDIES
from pytest_k8sha.results import searches, threshold
from pytest_k8sha.results.formats.exports import as_sarif
from pytest_k8sha.results.html.run_page import render
from pytest_k8sha.results.merge import merge
from pytest_k8sha.results.problems import Consequence, problems, todo_list
from pytest_k8sha.results.problems.cause_table import cause_table
from tests.unit.results.test_accepted_problems import k8sha
from tests.unit.results.test_model import record_of, result

TIMEOUTS = [("no-timeout", f"web -> backend-{number}") for number in range(13)]
FOURTEEN = [*TIMEOUTS, ("partial-work", "web -> shipping POST /shipments")]


def failed_test(findings, test="test_order", **fields):
    nodeid = f"t.py::{test}"
    ordinary = {"nodeid": nodeid, "title": nodeid, "severity": "", "suite": ""}
    return result("failed", "", findings=findings, **ordinary, **fields)


def search(found, test="test_order", namespace="k8sha-test-0123456789", seen="it fails"):
    judge = Judge()
    for kind, call in found:
        judge.failed(
            code=kind,
            about=ObjectRef("Deployment", "web", namespace, "apps/v1"),
            subject=call,
            seen=seen,
            remedy=f"remedy-for-{kind}",
            replay=f"pytest t.py::{test} --k8sha-break='{call} hang'",
        )

    rows = [
        {"attempts": "1", "call": call, "dependency": "need-of-the-call", "test fails on": "hang"}
        for _, call in found
    ]
    findings = [finding.as_dict() for finding in judge.findings]
    return failed_test(findings, test, tables={"dependencies": rows})


def model_of(*results):
    return merge([record_of(*results)])


@pytest.fixture
def recorded(tmp_path, monkeypatch):
    """A search with 14 problems, in the default folder of the commands."""
    monkeypatch.chdir(tmp_path)
    record = Record(tmp_path / "k8sha-out" / "record.jsonl", "r1")
    for line in record_of(search(FOURTEEN), east="").lines:
        record.append(line["kind"], line["data"])
    record.close()


def test_each_call_of_one_caller_is_a_problem_and_a_broken_invariant_comes_first():
    found = problems(model_of(search(FOURTEEN)))

    assert len({problem.id for problem in found}) == 14
    assert {problem.object for problem in found} == {"Deployment k8sha-test-…/web"}
    assert {problem.consequence for problem in found} == {Consequence.DEPENDENCY}
    assert [(item.severity, len(item.problems)) for item in todo_list(found)] == [
        ("critical", 1),
        ("high", 13),
    ]


def test_a_problem_is_the_same_in_another_test_and_namespace():
    other = search(FOURTEEN, "test_cart", "k8sha-test-abcdef0123")
    both = model_of(search(FOURTEEN), other)

    assert [p.id for p in problems(both)] == [p.id for p in problems(model_of(other))]
    alerts = as_sarif(both)["runs"][0]["results"]
    assert len(alerts) == 14
    assert all("--k8sha-break" in alert["message"]["text"] for alert in alerts)


@pytest.mark.parametrize("kind", sorted({*REMEDIES, *searches.KINDS}))
def test_each_kind_has_a_cause_of_its_own_and_fails_the_run_at_each_level(kind):
    model = model_of(search([(kind, "web -> db")]))

    [problem] = problems(model)
    assert problem.call == "web -> db"
    assert problem.cause not in cause_table().causes
    assert not problem.minor
    assert all(threshold.reasons(model, level) for level in FAIL_ON)


def test_the_page_starts_with_the_table_and_has_each_remedy_once():
    seen = "A call succeeded. " * 200 + "<b>last-call</b>"
    page = render(model_of(search(FOURTEEN, seen=seen)))
    visible = page[page.index("<main") : page.index("</main>")]

    assert visible.index("need-of-the-call") < visible.index('id="todo"')
    assert visible.index(">call</th>") < visible.index(">attempts</th>")
    assert visible.count("remedy-for-no-timeout") == 1
    assert "&lt;b&gt;last-call" in visible


@pytest.mark.usefixtures("recorded")
@pytest.mark.parametrize(
    ("command", "replays"),
    [
        ("findings --consequence=dependency", 14),
        ("explain no-timeout", 13),
        ("report k8sha-out", 1),
        ("fix", 0),
    ],
)
def test_a_command_prints_a_shared_remedy_once(command, replays):
    output = k8sha(*command.split())

    assert output.count("remedy-for-no-timeout") == 1
    assert output.count("--k8sha-break") == replays


@pytest.mark.usefixtures("recorded")
def test_accepting_calls_leaves_the_others_of_their_caller_open():
    def open_ids():
        return [problem["id"] for problem in json.loads(k8sha("findings", "--json"))["problems"]]

    before = open_ids()
    for problem_id in before[-2:]:
        k8sha("accept", problem_id, "--until=2999-01-01", "--reason=a stream", "--owner=ann")

    assert open_ids() == before[:-2]


@pytest.mark.usefixtures("recorded")
@pytest.mark.parametrize(("out", "remedy"), [("other", "k8sha_search"), ("k8sha-out", "--out")])
def test_whatif_rejects_a_record_without_calls_or_that_it_would_replace(out, remedy):
    arguments = ["whatif", "--cluster=a=local", "--dependencies=k8sha-out", f"--out={out}"]
    done = CliRunner().invoke(app, arguments)

    assert done.exit_code != 0
    assert remedy in f"{done.output} {done.exception}"


def test_the_search_of_an_earlier_release_has_its_problems_too():
    fields = {"verdict": "failed", "seen": "it waits", "remedy": "set one; replay: `pytest t.py`"}
    findings = [{"subject": call, "code": kind, **fields} for kind, call in TIMEOUTS]

    found = problems(model_of(failed_test(findings)))

    assert [(p.object, p.remedy, p.replay) for p in found] == [
        ("web", "set one", "pytest t.py")
    ] * 13


def test_an_ordinary_test_with_the_same_code_is_no_search():
    finding = {"subject": "a label", "verdict": "failed", "seen": "missing", "code": "required"}
    [problem] = problems(model_of(failed_test([finding])))
    assert problem.cause == "failed-test"
