"""The judge's verdicts: errors are no denials, no data is no pass, zero subjects never pass."""

from __future__ import annotations

import pytest
from hypothesis import given
from hypothesis import strategies as st

from pytest_k8sha.core.errors import ApiError, Inconclusive, NotEvaluated
from pytest_k8sha.core.finding import Finding
from pytest_k8sha.core.model import Verdict
from pytest_k8sha.core.verdicts.judge import Judge, about


def test_zero_subjects_never_pass() -> None:
    """A check that looked at nothing is inconclusive and says so."""
    verdict, reason = Judge().conclude()
    assert verdict is Verdict.INCONCLUSIVE
    assert "zero subjects" in reason


def test_a_check_cannot_date_or_accept_its_finding() -> None:
    judge = Judge()
    judge.add([Finding("a", Verdict.FAILED, "open", since="2020-01-01", accepted="for ever")])

    (finding,) = judge.findings
    assert finding.as_dict().keys().isdisjoint({"since", "accepted"})


@pytest.mark.parametrize("is_about_an_object", [False, True])
def test_a_violation_that_a_generator_returns_prevents_a_pass(is_about_an_object) -> None:
    def rule():
        yield Finding.passed("bank")
        return Finding.failed("shop", "it is down")

    judge = Judge()
    receiver = about(judge, None) if is_about_an_object else judge
    with pytest.raises(Inconclusive) as raised:
        receiver.add(rule())

    assert judge.conclude(raised.value)[0] is Verdict.INCONCLUSIVE


def test_only_subjects_to_which_the_rule_does_not_apply() -> None:
    """A rule that applies to no subject is not evaluated, not passed."""
    judge = Judge()
    judge.skipped("a", "no quota")
    assert judge.conclude()[0] is Verdict.NOT_EVALUATED


def test_a_pass_says_what_it_is_not_about() -> None:
    """The reason of a pass counts the skipped subjects, and names them with their reasons."""
    judge = Judge()
    judge.passed("a")
    assert "skipped" not in judge.conclude()[1]
    judge.skipped("Pod b", "no quota")
    judge.skipped("Pod c", "no limit")
    verdict, reason = judge.conclude()
    assert verdict is Verdict.PASSED
    assert [
        part
        for part in ("2 skipped", "Pod b", "no quota", "Pod c", "no limit")
        if part not in reason
    ] == []


def test_a_failed_control_proves_nothing() -> None:
    """When the positive control fails, denials that were seen do not make a pass."""
    judge = Judge()
    judge.passed("a", "denied")
    assert not judge.control(False, "the admin reads the secret", remedy="bind the admin")
    verdict, reason = judge.conclude()
    assert verdict is Verdict.INCONCLUSIVE
    assert "could not confirm that the admin reads the secret" in reason
    assert judge.findings[-1].subject == "positive control"
    assert reason.endswith("remedy: bind the admin")


def test_a_seen_breach_survives_a_later_error() -> None:
    """What was seen to be broken stays failed, whatever happened later."""
    judge = Judge(rule="r")
    judge.failed("a", seen="open")
    verdict, reason = judge.conclude(ApiError(500, method="GET", path="/"))
    assert verdict is Verdict.FAILED
    assert "a: open" in reason


@pytest.mark.parametrize(
    ("error", "verdict"),
    [
        (AssertionError("x"), Verdict.FAILED),
        (ApiError(403, method="GET", path="/"), Verdict.INCONCLUSIVE),
        (ApiError(500, method="GET", path="/"), Verdict.INCONCLUSIVE),
        (KeyError("a bug in the check"), Verdict.INCONCLUSIVE),
        (Inconclusive("no"), Verdict.INCONCLUSIVE),
        (NotEvaluated("no"), Verdict.NOT_EVALUATED),
    ],
)
def test_how_a_check_may_end(error: Exception, verdict: Verdict) -> None:
    """Only an assertion fails a check; every error leaves it open, even after subjects were fine."""
    judge = Judge()
    judge.passed("a")
    assert judge.conclude(error)[0] is verdict


@given(st.lists(st.sampled_from(["passed", "failed", "inconclusive", "skipped"])))
def test_a_pass_needs_subjects_and_nothing_else(steps: list[str]) -> None:
    """For any course of a check: passed exactly when at least one subject is fine and none is bad or unsure."""
    judge = Judge()
    for step in steps:
        {
            "passed": lambda: judge.passed("s", ""),
            "failed": lambda: judge.failed("s", seen="b"),
            "inconclusive": lambda: judge.inconclusive("s", "u"),
            "skipped": lambda: judge.skipped("s", "n"),
        }[step]()
    verdict, _ = judge.conclude()
    assert (verdict is Verdict.PASSED) == (
        "passed" in steps and "failed" not in steps and "inconclusive" not in steps
    )
    assert (verdict is Verdict.FAILED) == ("failed" in steps)
