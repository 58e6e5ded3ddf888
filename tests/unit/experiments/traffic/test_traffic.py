"""`users.failed` is a number only where the samples support one."""

from __future__ import annotations

from dataclasses import replace
from unittest.mock import Mock, patch

import pytest

from pytest_k8sha.core.errors import Inconclusive, UsageError
from pytest_k8sha.experiments.probes.objective import Objective
from pytest_k8sha.experiments.probes.outage import Fault, Outage
from pytest_k8sha.experiments.probes.sample import RequestOutcome, Sample
from pytest_k8sha.experiments.traffic.block import MeasuredBlock
from pytest_k8sha.experiments.traffic.traffic import TrafficResult
from pytest_k8sha.experiments.traffic.users import TrafficStats


def outage(course: str, broken: str = "") -> Outage:
    """Twenty samples a second: ``.`` succeeded, ``x`` was refused, ``?`` was not sent."""
    outcomes = {".": RequestOutcome.OK, "x": RequestOutcome.REFUSED, "?": RequestOutcome.MISSED}
    samples = [
        Sample(k, 1 + k / 20, 1 + k / 20, 1.01 + k / 20, outcomes[sign])
        for k, sign in enumerate(course)
    ]
    return Outage(samples, [Fault("a lost zone", 1.5, 1.5)], broken=broken, began=1.0)


def end_block(users: TrafficStats, samples: Outage) -> None:
    """Ends a block of traffic that has measured these samples, without a report."""
    probe = Mock()
    probe.outage.return_value = samples
    result = TrafficResult(MeasuredBlock(probe, "service/shop", Mock()), "", Mock())
    result.users = users
    with patch.object(TrafficResult, "_report"):
        result.conclude("")


@pytest.mark.parametrize(
    ("samples", "reason"),
    [
        (outage(""), "only 0 requests"),
        (outage("." * 99, "the process died"), "died"),
        (outage("...?" * 20), "20 of 80 requests were not sent"),
        (outage("." * 200 + "?" * 21 + "." * 200), "no request was sent for 1 s"),
    ],
)
def test_incomplete_traffic_has_no_figures(samples: Outage, reason: str) -> None:
    """The end of the block raises, and so does each figure for a test that caught that."""
    users = TrafficStats("service/shop", 20, Mock())
    with pytest.raises(Inconclusive, match=reason):
        end_block(users, samples)
    with pytest.raises(Inconclusive, match=reason):
        _ = users.failed


@pytest.mark.parametrize(
    "objective", ["downtime <= 2s", "longest <= 2s", "recovery <= 2s", "availability >= 99%"]
)
@pytest.mark.parametrize(
    "samples",
    [
        outage(""),
        outage("." * 200, "the process died"),
        outage("." * 200 + "?" * 41 + "." * 200),
        outage("." * 200 + "?" * 41),
    ],
)
def test_incomplete_traffic_meets_no_objective(samples: Outage, objective: str) -> None:
    """An outage that misses the objective may lie in the time without requests."""
    users = TrafficStats("service/shop", 20, Mock())
    with pytest.raises(Inconclusive):
        end_block(users, replace(samples, objective=Objective.parse(objective)))
    with pytest.raises(Inconclusive):
        _ = users.downtime


def test_a_gap_that_the_objective_allows_as_downtime_passes() -> None:
    """The objective holds even if the service was down throughout the gap. The count of failures is still unknown."""
    users = TrafficStats("service/shop", 20, Mock())
    samples = outage("." * 200 + "?" * 21 + "." * 200)
    end_block(users, replace(samples, objective=Objective.parse("downtime <= 2s")))
    with pytest.raises(Inconclusive):
        _ = users.failed


def test_failures_are_counted_and_described() -> None:
    """Only after the block: before its end, requests that will fail are under way."""
    users = TrafficStats("service/shop", 20, Mock())
    with pytest.raises(UsageError, match="after the with block"):
        _ = users.failed
    users._conclude(outage("." * 20 + "x.x?" + "." * 20))
    assert (users.failed, users.sent) == (2, 43)
    assert repr(users) == "<2 of 43 requests to service/shop failed from 1.0 s to 1.1 s: 2 refused>"


@pytest.mark.parametrize("bounded", [False, True])
def test_an_outage_that_the_test_ended_has_no_length(bounded: bool) -> None:
    """A service with all its pods in the lost zone must not pass because the zone came back soon."""
    users = TrafficStats("service/shop", 20, Mock())
    samples = outage("." * 20 + "x" * 20 + "." * 60)
    unrecovered = () if bounded else (replace(samples.faults[0], undone=2.5),)
    users._conclude(replace(samples, unrecovered=unrecovered))
    assert (users.recovery < 90, users.downtime < 90) == (bounded, bounded)
