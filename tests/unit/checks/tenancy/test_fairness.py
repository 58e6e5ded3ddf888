"""Judging fairness: what a set of samples says, without a cluster."""

from __future__ import annotations

from fractions import Fraction

import pytest
from hypothesis import given
from hypothesis import strategies as st

from pytest_k8sha.checks.tenancy.admission.exemptions import OTHER, exempting_changes, with_labels
from pytest_k8sha.checks.tenancy.fair_share.fairness import (
    FloodSamples,
    Levels,
    Sample,
    _judge_flooder,
    _judge_served,
    p99,
)
from pytest_k8sha.core.model import Verdict
from pytest_k8sha.core.verdicts.judge import Judge
from pytest_k8sha.models.network.policy import Selector


def _level(name: str, kind: str = "Limited") -> dict[str, object]:
    return {"metadata": {"name": name, "uid": f"l-{name}"}, "spec": {"type": kind}}


LEVELS = Levels(
    [
        {
            "metadata": {"name": n, "uid": f"s-{n}"},
            "spec": {"distinguisherMethod": {"type": "ByUser"}},
        }
        for n in ("own", "exempt")
    ],
    [_level("own"), _level("exempt", "Exempt")],
)
OWN, EXEMPT = ("s-own", "l-own"), ("s-exempt", "l-exempt")
QUICK, YARD = Sample(0.01, 200, OWN), Sample(0.01, 200, EXEMPT)


@given(st.lists(st.floats(0, 100), min_size=1, max_size=300))
def test_the_percentile_leaves_one_in_a_hundred_above(latencies: list[float]) -> None:
    """By the nearest rank: at most one per cent of the samples is above it, and it is one of them."""
    found = p99([Sample(latency, 200) for latency in latencies])
    assert found in latencies
    assert Fraction(sum(latency > found for latency in latencies), len(latencies)) <= Fraction(
        1, 100
    )


@pytest.mark.parametrize(
    ("wave", "verdict", "limited"),
    [
        ([Sample(0.1, 429, OWN)] * 9 + [Sample(3.0, 504, OWN)] * 3, Verdict.PASSED, True),
        ([Sample(3.0, 504, EXEMPT)] * 12, Verdict.FAILED, False),
        ([Sample(3.0, 504, OWN)] * 12, Verdict.INCONCLUSIVE, False),
        ([Sample(0.1, 200, None)] * 12, Verdict.FAILED, False),
        # A 429 that names no flow schema is not fairness, and a 500 that names none says nothing at all.
        ([Sample(0.1, 500, None)] * 12, Verdict.INCONCLUSIVE, False),
        ([Sample(3.0, 504, OWN)] * 11 + [Sample(0.1, 429, None)], Verdict.INCONCLUSIVE, False),
        ([Sample(0.1, 0, problem="reset")] * 12, Verdict.INCONCLUSIVE, False),
        ([Sample(3.0, 504, None)] * 12, Verdict.FAILED, False),
        (
            [Sample(3.2, 0, problem="timeout")] * 11 + [Sample(0.1, 429, None)],
            Verdict.INCONCLUSIVE,
            False,
        ),
    ],
)
def test_the_flood(wave: list[Sample], verdict: Verdict, limited: bool) -> None:
    """Only a refusal by a flow schema is one; only an exempt level, or none at all, is a breach."""
    judge = Judge()
    assert _judge_flooder(judge, LEVELS, "a floods", wave) is limited
    assert judge.conclude()[0] is verdict


@pytest.mark.parametrize(
    ("during", "yard", "verdict"),
    [
        ([QUICK] * 60, [YARD] * 60, Verdict.PASSED),
        ([QUICK] * 30 + [Sample(2.5, 200, OWN)] * 30, [YARD] * 60, Verdict.FAILED),
        ([QUICK] * 30 + [Sample(3.2, 0, problem="timeout")] * 30, [YARD] * 60, Verdict.FAILED),
        ([QUICK] * 50 + [Sample(0.1, 429, OWN)] * 10, [YARD] * 60, Verdict.FAILED),
        # The machine is slow for everybody; or the yardstick is none; or too few are late to tell.
        ([Sample(2.5, 200, OWN)] * 60, [Sample(2.5, 200, EXEMPT)] * 60, Verdict.INCONCLUSIVE),
        ([Sample(2.5, 200, OWN)] * 60, [QUICK] * 60, Verdict.INCONCLUSIVE),
        ([QUICK] * 58 + [Sample(2.5, 200, OWN)] * 2, [YARD] * 60, Verdict.INCONCLUSIVE),
        ([QUICK] * 40 + [Sample(0.1, 500)] * 20, [YARD] * 60, Verdict.INCONCLUSIVE),
        ([], [YARD] * 60, Verdict.INCONCLUSIVE),
        # Quick refusals of a layer before fairness, such as a proxy or the authenticator, are no service.
        ([Sample(0.01, 429)] * 60, [YARD] * 60, Verdict.INCONCLUSIVE),
        ([Sample(0.01, 401)] * 60, [YARD] * 60, Verdict.INCONCLUSIVE),
    ],
)
def test_the_neighbour(during: list[Sample], yard: list[Sample], verdict: Verdict) -> None:
    """Late while the exempt are in time is a breach; late when all are, or now and then, is not told."""
    judge = Judge()
    _judge_served(
        judge, LEVELS, "b", FloodSamples([QUICK] * 10, during, yard, []), 1.0, limited=True
    )
    assert judge.conclude()[0] is verdict, judge.findings


THROTTLED, LATE = Sample(0.1, 429, OWN), Sample(2.5, 200, OWN)


@pytest.mark.parametrize(
    ("before", "during", "verdict"),
    [
        (THROTTLED, THROTTLED, Verdict.INCONCLUSIVE),
        (THROTTLED, LATE, Verdict.INCONCLUSIVE),
        (LATE, THROTTLED, Verdict.INCONCLUSIVE),
        (THROTTLED, QUICK, Verdict.PASSED),
        # A 429 without a FlowSchema comes from a proxy, and says nothing about the neighbour's queues.
        (Sample(0.1, 429), THROTTLED, Verdict.FAILED),
    ],
)
def test_a_flood_is_not_blamed_for_a_neighbour_that_was_already_busy(before, during, verdict):
    samples = FloodSamples([before] * 10, [during] * 60, [YARD] * 60, [])
    judge = Judge()

    _judge_served(judge, LEVELS, "b", samples, 1.0, limited=True)

    assert judge.conclude()[0] is verdict, judge.findings


@pytest.mark.parametrize(
    "selector",
    [
        {"matchLabels": {"a": "b"}},
        {"matchExpressions": [{"key": "a", "operator": "DoesNotExist"}]},
        {"matchExpressions": [{"key": "a", "operator": "NotIn", "values": ["x", "y"]}]},
        {"matchExpressions": [{"key": "a", "operator": "Exists"}]},
        {"matchExpressions": [{"key": "a", "operator": "In", "values": ["b"]}]},
    ],
)
def test_the_way_out_of_a_selector(selector: dict[str, object]) -> None:
    """After the change the selector does not match, whatever it asks for."""
    labels = {"a": "b"} if "DoesNotExist" not in str(selector) else {}
    assert Selector.model_validate(selector).matches(labels)
    (way,) = exempting_changes(selector, labels)
    changed = with_labels({"metadata": {"labels": labels}}, way)["metadata"]["labels"]
    assert not Selector.model_validate(selector).matches(changed)


@pytest.mark.parametrize(
    "selector",
    [
        {"matchLabels": {"a": "b"}},
        {"matchExpressions": [{"key": "a", "operator": "In", "values": ["b"]}]},
    ],
)
def test_an_object_keeps_a_label_that_it_may_have_to_carry(selector: dict[str, object]) -> None:
    """Without the label another policy may refuse it, which would be taken for the one that was evaded."""
    assert exempting_changes(selector, {}) == [{"a": OTHER}]


def test_what_matches_everything_has_no_way_out() -> None:
    """An empty selector."""
    assert exempting_changes({}, {"a": "b"}) == []
