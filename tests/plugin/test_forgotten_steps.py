"""A condition that is always true, a forgotten step or a misspelt marker gives no pass."""

import pytest

MISTAKES = """
from pytest_k8sha import expect_denied

async def is_ready():
    return False

@pytest.mark.parametrize(
    "condition", [is_ready, lambda: is_ready, lambda: (n > 1 for n in [0]), lambda: (False, "not ready")]
)
def test_eventually(eventually, run, condition):
    eventually(condition, timeout=0)

def test_that(judge):
    judge.that(lambda: False, "shop", "it is down")

def test_control(judge):
    judge.passed("shop")
    judge.control((n > 1 for n in [0]), "the shop answers")

def test_late_judge(run, request):
    request.getfixturevalue("judge").failed("shop", "it is down")

def test_no_with(judge):
    judge.passed("shop")
    expect_denied(judge, "a viewer deletes a pod", by="RBAC")

def test_no_decorator(invariant):
    def no_order_is_lost():
        assert False
"""

CORRECT = """
from pytest_k8sha import AccessResult

def test_a_denial_is_waited_for(eventually):
    results = iter([AccessResult(False, "may not", ""), AccessResult(True, "may", "")])
    assert eventually(lambda: next(results))

def test_an_invariant_for_some_runs(invariant, strict=False):
    if strict:
        invariant(lambda: False)
"""


def test_no_mistake_passes(inner):
    inner.write(MISTAKES)

    inner.run()

    verdicts = list(inner.verdicts().values())
    assert len(verdicts) == 9
    assert set(verdicts) <= {"failed", "inconclusive"}


def test_similar_tests_that_are_correct_pass(inner):
    inner.write(CORRECT)

    inner.run().assert_outcomes(passed=2)


@pytest.mark.parametrize(
    "marker",
    ["k8sha_serach", "k8sha_chaos('a.yaml')", "k8sha_requires(zones=2)", "k8sha_requires(['a'])"],
)
def test_an_invalid_marker_stops_the_collection(inner, marker):
    inner.write(f"@pytest.mark.{marker}\ndef test_a(run): pass\n")

    result = inner.run("-W", "ignore::pytest.PytestUnknownMarkWarning")

    assert result.ret in {pytest.ExitCode.USAGE_ERROR, pytest.ExitCode.INTERRUPTED}


def test_a_marker_on_a_test_without_a_cluster_gives_a_warning(inner):
    inner.write("@pytest.mark.k8sha_impact('disrupt')\ndef test_a(): pass\n")

    result = inner.run("-W", "default::pytest.PytestWarning")

    result.stdout.fnmatch_lines(["*PytestWarning*k8sha_impact*"])
