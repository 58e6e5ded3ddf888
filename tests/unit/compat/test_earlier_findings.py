"""The result types that `Finding` has replaced are accepted wherever a finding is."""

from dataclasses import replace

import pytest

from pytest_k8sha.core.model import Verdict
from pytest_k8sha.rules.judge import Judge
from pytest_k8sha.rules.workloads import operators
from pytest_k8sha.whatif.change import effects

pytestmark = pytest.mark.filterwarnings("ignore::DeprecationWarning")


def test_an_effect_is_reported_like_a_finding():
    effect = effects.Effect("Service shop/web", "it is deleted", Verdict.FAILED, "deleted")
    judge = Judge()
    effects.report(judge, [effect, effects.unknown("pruning", "it may delete more")], "")

    assert [finding.verdict for finding in judge.findings] == [Verdict.FAILED, Verdict.INCONCLUSIVE]
    assert effect.as_finding() == effects.harmful("Service shop/web", effect.text, "deleted")
    assert replace(effect, code="gone").code == "gone"


def test_the_problem_of_an_autoscaler_is_a_failed_finding():
    fields = ("not-ready", "it is not ready", "correct its triggers", "spec")
    problem = operators.AutoscalerProblem(*fields)

    assert problem.is_failed
    assert (problem.code, problem.seen, problem.remedy, problem.location.field) == fields
    assert tuple(problem) == fields
