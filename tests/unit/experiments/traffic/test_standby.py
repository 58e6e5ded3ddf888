"""What the requests to a primary and its standby prove."""

from __future__ import annotations

import pytest

from pytest_k8sha import Inconclusive, Judge
from pytest_k8sha.experiments.probes.availability import availability
from pytest_k8sha.experiments.probes.fault_events import FaultEvent
from pytest_k8sha.experiments.probes.fault_scope.watch import FaultWatch
from pytest_k8sha.experiments.probes.outage import Fault
from pytest_k8sha.experiments.probes.sample import RequestOutcome, Sample
from pytest_k8sha.experiments.traffic.block import MeasuredBlock
from pytest_k8sha.experiments.traffic.traffic import TrafficResult


def result_of(answers: list[str]) -> TrafficResult:
    """Ten requests a second, each answered by a cluster or by none. Freezing east takes the first six seconds."""
    samples = []
    for k, cluster in enumerate(answers):
        sent = 1 + k / 10
        outcome = RequestOutcome.OK if cluster else RequestOutcome.REFUSED
        samples.append(Sample(k, sent, sent, sent + 0.01, outcome, instance=cluster))

    probe = availability("http://127.0.0.1/", rate=10, objective="recovery <= 3s")  # never started
    probe.samples = lambda: samples

    block = MeasuredBlock(probe, "service/shop", FaultWatch(), only_blocks=True)
    block.follower.mark(FaultEvent("east", Fault("east is lost", 1.0, 7.0), loses_cluster=True))
    return TrafficResult(block, "west", Judge())


def test_recovery_counts_from_the_last_answer_of_the_primary() -> None:
    result = result_of(["east"] * 55 + [""] * 20 + ["west"] * 20)

    result.conclude("")

    assert result.users.recovery == pytest.approx(2.1, abs=0.05)
    assert [period["name"] for period in result.judge.timelines[0]["answered"]] == ["east", "west"]


def test_an_answer_after_the_first_failure_does_not_shorten_the_recovery() -> None:
    result = result_of(["east"] * 5 + [""] * 49 + ["east"] + [""] * 20 + ["west"] * 20)

    with pytest.raises(Inconclusive):
        result.conclude("")


def test_a_standby_that_never_served_gives_no_pass() -> None:
    with pytest.raises(Inconclusive, match="standby west"):
        result_of(["east"] * 95).conclude("")
