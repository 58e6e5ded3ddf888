"""The comparison of a mutant's expected findings with the reported ones."""

from __future__ import annotations

import pytest
from pydantic import ValidationError

from pytest_k8sha.checks.mutants import Mutant
from pytest_k8sha.core.model import ObjectRef
from pytest_k8sha.core.verdicts.judge import Judge
from tests import detection

FIRST, SECOND = "APP-WEB-001", "APP-WEB-002"


def mutant(*findings, **fields):
    return Mutant.model_validate(
        {"title": "broken", "checks": [FIRST, SECOND], "findings": findings, **fields}
    )


@pytest.fixture
def judges():
    first, second = Judge(), Judge()
    first.failed(
        "container web of Pod n-1/web",
        seen="it requests 0 CPUs",
        name="Pod n-1/web",
        code="no-request:web:cpu",
    )
    first.failed("Service n-1/web", seen="port 81 is closed", code="closed:ports[81]")
    first.passed("Service n-1/cart", "port 80 is open")
    second.failed("Service n-1/web", seen="it is slow", code="slow")
    return {FIRST: first, SECOND: second}


@pytest.mark.parametrize(
    ("expected", "is_met"),
    [
        ({"check": FIRST, "code": "no-request:web:cpu", "object": "Pod n-1/web"}, True),
        ({"check": FIRST, "code": "no-request:web"}, True),
        (
            {
                "check": FIRST,
                "code": "no-request:*:cpu",
                "object": "Pod */web",
                "contains": ["0 CPUs"],
            },
            True,
        ),
        ({"check": FIRST, "code": "closed:ports[81]"}, True),
        ({"code": "*", "object": "Service n-1/web"}, True),
        ({"code": "slow | closed"}, True),
        ({"check": FIRST, "code": "no-req"}, False),
        ({"check": FIRST, "code": "no-request:web:memory"}, False),
        ({"check": FIRST, "code": "no-request", "object": "Pod n-1"}, False),
        ({"check": FIRST, "code": "no-request", "object": "Service n-1/web"}, False),
        ({"check": FIRST, "code": "no-request", "contains": ["81"]}, False),
        ({"check": FIRST, "code": "*", "object": "Service n-1/cart"}, False),
        ({"check": FIRST, "code": "slow"}, False),
        ({"code": "slow"}, False),
    ],
)
def test_one_failed_finding_of_the_check_must_match_every_key(judges, expected, is_met):
    assert (detection.mismatch(mutant(expected), judges) == "") is is_met


def test_each_check_must_fail_even_without_expected_findings(judges):
    assert not detection.mismatch(mutant(), judges)
    judges[SECOND] = Judge()
    judges[SECOND].inconclusive("Service n-1/web", "no response")
    assert "no response" in detection.mismatch(mutant(), judges)
    assert not detection.mismatch(
        detection.only(mutant({"check": SECOND, "code": "slow"}), FIRST), judges
    )


def test_a_failure_lists_the_check_object_and_code_of_the_findings(judges):
    for number in range(2 * detection.LISTED):
        judges[SECOND].failed(f"Service n-1/{number}", seen="it is slow", code="slow")
    judges[SECOND].failed("Service n-1/last", seen="it is down", code="down")
    with pytest.raises(AssertionError) as caught:
        detection.assert_detected(mutant({"code": "other"}), judges)
    assert str((FIRST, "Pod n-1/web", "no-request:web:cpu")) in str(caught.value)
    assert str((SECOND, "Service n-1/last", "down")) in str(caught.value)


def test_stored_results_and_generated_names(judges):
    stored = {
        check: {"findings": [f.as_dict() for f in judge.findings]}
        for check, judge in judges.items()
    }
    expected = mutant({"check": SECOND, "code": "slow", "object": "Service shop/web"})
    assert detection.mismatch(expected, stored)
    assert not detection.mismatch(expected, stored, {"n-1/": "shop/"})


@pytest.mark.parametrize(
    ("text", "is_met"),
    [
        ("n-1/web: it is slow", True),
        ("n-1/web it is slow", True),
        ("is fast | is slow", True),
        ("80 is open", False),
    ],
)
def test_says_is_searched_in_the_failed_findings(judges, text, is_met):
    assert (detection.mismatch(mutant(says=[text]), judges) == "") is is_met


def test_a_finding_of_a_check_that_the_mutant_does_not_name_is_rejected():
    """No harness would run that check, so the expectation could never fail."""
    with pytest.raises(ValidationError, match="APP-WEB-003"):
        mutant({"check": "APP-WEB-003", "code": "slow"})


@pytest.mark.parametrize(("subject", "is_met"), [("Node a", False), (ObjectRef("Node", "a"), True)])
def test_a_failed_finding_of_a_bundled_check_needs_an_object(subject, is_met):
    judge = Judge()
    judge.failed(subject, seen="it is not ready", code="not-ready")
    assert (
        detection.mismatch(mutant(checks=["AVL-WRK-001"]), {"AVL-WRK-001": judge}) == ""
    ) is is_met
