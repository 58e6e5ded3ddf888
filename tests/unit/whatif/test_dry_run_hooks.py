"""A check that the copy answers only in part leaves no evidence that tenants are isolated."""

from types import SimpleNamespace
from unittest.mock import Mock

import pytest

from pytest_k8sha.core.errors import EnvironmentFailure, NotEvaluated
from pytest_k8sha.core.verdicts.judge import Judge
from pytest_k8sha.whatif.plugin import dry_run_checks


@pytest.fixture
def running(monkeypatch):
    """The hook around a check, after the copy has denied its first request."""
    case = SimpleNamespace(uses_copy=True, judge=Judge())
    evaluation = Mock(doubts=["the cluster may answer otherwise"])
    monkeypatch.setattr(dry_run_checks, "case_of", lambda _: case)
    monkeypatch.setattr(dry_run_checks.DryRunChecks, "_redirect", lambda *_: evaluation)

    hook = dry_run_checks.DryRunChecks(Mock()).pytest_pyfunc_call(Mock())
    next(hook)
    case.judge.passed("the first tenant", "denied")
    return SimpleNamespace(hook=hook, evaluation=evaluation, judge=case.judge)


def test_no_pass_remains_if_the_copy_fails_during_the_check(running):
    with pytest.raises(NotEvaluated):
        running.hook.throw(EnvironmentFailure("the copy has stopped"))

    assert running.judge.findings == []


@pytest.mark.parametrize(("has_unanswered", "passes"), [(True, 0), (False, 1)])
def test_passes_remain_only_if_every_request_was_answered(running, has_unanswered, passes):
    running.evaluation.has_unanswered_requests = has_unanswered

    with pytest.raises(NotEvaluated):
        next(running.hook)

    assert len(running.judge.findings) == passes
