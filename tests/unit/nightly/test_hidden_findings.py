"""A problem that a lost permission or a timeout hides still fails a night, and a run with the same output folder."""

from __future__ import annotations

import json
import shutil
from pathlib import Path

import pytest

from pytest_k8sha import results as reports
from pytest_k8sha.runs import inputs
from pytest_k8sha.runs.outcome import RunOutcome
from tests.unit.cli.test_problem_commands import failure, finding, k8sha
from tests.unit.nightly.test_nightly import NIGHTS, OUT
from tests.unit.nightly.test_suggestion_nights import gauge
from tests.unit.results.test_model import result

CHECK = "AVL-RUN-002"
JOB = "Job shop/import"
BROKEN = failure(CHECK, finding(JOB, "run-failed"))
PASSED = result("passed", CHECK)
NO_JOBS = {"jobs.batch": "forbidden"}
TERMS = "until: 2999-01-01, owner: ops, reason: intended"


def with_subject(verdict, subject):
    findings = [{"subject": subject, "verdict": verdict, "seen": "no data"}]
    return result(verdict, CHECK, findings=findings, unfinished="", reason_code="findings")


HIDING = {
    "a forbidden kind": (PASSED, NO_JOBS),
    "a timeout": (PASSED, {"jobs.batch": "error"}),
    "nothing left to check": (result("not evaluated", CHECK, reason_code="other"), NO_JOBS),
    "an unknown requirement": (
        result("not evaluated", CHECK, reason_code="requirement-unknown"),
        {},
    ),
    "an inconclusive subject": (with_subject("inconclusive", JOB), {}),
    "an inconclusive source": (with_subject("inconclusive", "metrics"), {}),
}


@pytest.fixture
def exit_code(site):
    """Returns the exit code of a night, after asserting that `k8sha run` gives the same for its record."""

    def run(data, unread=None, level="problems"):
        site.unread = unread or {}
        done = site.night(data, f"--fail-on={level}")
        assert isinstance(done.exception, SystemExit | None), done.exception

        Path("run").mkdir(exist_ok=True)
        record = shutil.copy(OUT / "record-east.jsonl", Path("run/record.jsonl"))
        outcome = RunOutcome(
            record, reports.load([record]), level, [], inputs.read_exceptions(None)
        )
        outcome.track_open_findings(None)

        totals = outcome.model.totals
        pytest_code = int(bool(totals.failed or totals.inconclusive))
        assert outcome.exit_code(pytest_code) == done.exit_code, done.output
        return done.exit_code

    return run


@pytest.mark.parametrize("how", HIDING)
def test_a_hidden_problem_fails_until_it_is_seen_to_be_fixed(exit_code, how):
    exit_code(BROKEN)

    for _ in range(2):
        assert exit_code(*HIDING[how]) == 1
        assert gauge("k8sha_open_problems") == 1

    assert exit_code(PASSED) == 0
    assert gauge("k8sha_open_problems") == 0


@pytest.mark.parametrize(
    ("level", "codes"), [("any", [1, 1]), ("high", [1, 1]), ("critical", [0, 0]), ("new", [1, 0])]
)
def test_a_hidden_finding_counts_by_its_severity(exit_code, level, codes):
    exit_code(BROKEN)

    assert [exit_code(PASSED, NO_JOBS, level) for _ in codes] == codes


def test_it_is_notified_once_and_is_not_new_when_it_is_visible_again(site, exit_code):
    exit_code(BROKEN)

    notifications = []
    for night in ((PASSED, NO_JOBS), (PASSED, NO_JOBS), (BROKEN,)):
        exit_code(*night)
        notifications.append(len(site.hook.bodies))

    assert notifications == [1, 0, 0]


def test_the_history_keeps_it_open(exit_code):
    exit_code(BROKEN)
    exit_code(PASSED, NO_JOBS)

    assert len(json.loads(k8sha("history", "--json"))["open"]) == 1


def test_a_run_without_its_check_passes_and_does_not_forget_it(exit_code):
    exit_code(BROKEN)

    assert exit_code([], NO_JOBS) == 0
    assert exit_code(PASSED, NO_JOBS) == 1


def test_a_problem_does_not_become_a_suggestion_for_lack_of_data(exit_code):
    harmless = failure(CHECK, finding(JOB, "run-failed", suggestion=True))
    exit_code(BROKEN)

    assert [exit_code(harmless, NO_JOBS), exit_code(harmless, NO_JOBS)] == [1, 1]
    assert exit_code(harmless) == 0


def test_a_role_that_was_always_narrow_can_show_a_fix(exit_code):
    narrow = {"nodes": "forbidden"}
    exit_code(BROKEN, narrow)

    assert exit_code(PASSED, narrow | {"widgets.example.com": "forbidden"}) == 0


def test_a_subject_that_was_read_and_skipped_does_not_fail(exit_code):
    exit_code(BROKEN)

    assert exit_code(with_subject("not evaluated", JOB)) == 0


@pytest.mark.parametrize(("reason", "code"), [("forbidden", 0), ("error", 1)])
def test_without_history_only_a_timeout_fails(exit_code, reason, code):
    resource = "widgets.example.com"

    assert exit_code(with_subject("inconclusive", resource), {resource: reason}) == code


@pytest.mark.parametrize(
    ("keys", "code"),
    [
        (f"check: {CHECK}, cluster: east, subject: '*', code: inconclusive", 0),
        (f"check: {CHECK}, cluster: east, subject: {JOB}, code: run-failed", 0),
        ("problem: last-run-failed, namespace: shop", 0),
        ("problem: last-run-failed, object: Job shop/other", 1),
    ],
)
def test_only_its_own_exception_accepts_a_hidden_problem(exit_code, keys, code):
    exit_code(BROKEN)
    Path("exceptions.yaml").write_text(f"exceptions: [{{{keys}, {TERMS}}}]")

    assert exit_code(PASSED, NO_JOBS) == code


def test_a_finding_of_an_earlier_release_is_hidden_with_its_kind(exit_code):
    exit_code(BROKEN)
    path = NIGHTS.with_name("baseline.json")
    baseline = json.loads(path.read_text())
    del baseline["clusters"]["east"]["findings"][0]["unread"]
    path.write_text(json.dumps(baseline))

    assert exit_code(PASSED, NO_JOBS) == 1
