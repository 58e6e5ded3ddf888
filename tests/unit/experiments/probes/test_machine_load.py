"""Timeouts that an overloaded machine can explain fail no objective. Other failures still do."""

import pytest

from pytest_k8sha import Inconclusive
from pytest_k8sha.experiments.probes.enforcement import require_no_failures
from pytest_k8sha.experiments.probes.outage import Fault, Outage
from pytest_k8sha.experiments.probes.sample import RequestOutcome, Sample

OUTCOMES = {
    ".": RequestOutcome.OK,
    "t": RequestOutcome.TIMEOUT,
    "r": RequestOutcome.REFUSED,
    "5": RequestOutcome.ERROR,
}
HEALTHY = "." * 100
SATURATED = 20.0


def outage(failures, load, fault_at=102.0, **fault):
    """Ten requests a second with a timeout of 1 s. The failures begin at second 110."""
    samples = []
    for k, sign in enumerate(HEALTHY + failures + HEALTHY):
        sent = 100 + k / 10
        samples.append(Sample(k, sent, sent, sent + (1 if sign == "t" else 0.01), OUTCOMES[sign]))
    return Outage(samples, [Fault("kill", fault_at, fault_at, **fault)], load=load)


@pytest.mark.parametrize("objective", ["error_rate <= 0%", "downtime <= 2s", "recovery <= 5s"])
def test_a_stall_fails_only_on_a_machine_that_is_not_overloaded(objective):
    assert outage("t" * 50, load=1.0).verdict(objective) == "failed"
    assert outage("t" * 50, SATURATED).verdict(objective) == "inconclusive"


@pytest.mark.parametrize(
    "failures",
    ["r", "5", "tttt.5", "t" * 250, "t...." * 50, "ttt" + HEALTHY + "r"],
    ids=["refused", "5xx", "mixed", "a long hang", "a dead pod", "a later error"],
)
def test_the_load_hides_no_other_failure(failures):
    assert outage(failures, SATURATED).verdict("error_rate <= 0%") == "failed"


def test_timeouts_that_begin_with_a_fault_are_its_own():
    assert outage("t" * 50, SATURATED, fault_at=109.9).verdict("downtime <= 2s") == "failed"


def test_the_time_of_a_rollout_is_too_uncertain_for_that():
    rollout = outage("t" * 50, SATURATED, fault_at=109.9, is_injected=False)

    assert rollout.verdict("downtime <= 2s") == "inconclusive"


def test_the_load_never_gives_a_pass():
    with pytest.raises(Inconclusive, match="20 processes for each CPU"):
        require_no_failures("service/shop", outage("t", SATURATED))
