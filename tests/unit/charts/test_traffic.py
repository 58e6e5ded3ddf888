"""A chart is not blamed for the timeouts of an overloaded machine."""

from unittest.mock import MagicMock

import pytest

from pytest_k8sha.charts.real_pods.traffic import ReleaseTraffic
from pytest_k8sha.experiments.probes.outage import Outage
from pytest_k8sha.experiments.probes.sample import RequestOutcome, Sample


def requests(failure, load):
    """Counts 20 seconds of requests, of which those of three seconds have failed."""
    samples = []
    for k in range(400):
        sent = 100 + k / 20
        outcome = failure if 100 <= k < 160 else RequestOutcome.OK
        samples.append(Sample(k, sent, sent, sent + 0.01, outcome))

    sender = MagicMock()
    sender.route.problem = ""
    sender.probe.outage.return_value = Outage(samples, began=100, load=load)
    return ReleaseTraffic(MagicMock(), MagicMock(), {})._count(sender, MagicMock(), is_silent=False)


def test_timeouts_on_an_overloaded_machine_are_inconclusive():
    result = requests(RequestOutcome.TIMEOUT, load=20)

    assert (result.failed, result.reasons) == (60, {})
    assert result.why_incomplete


@pytest.mark.parametrize(
    ("failure", "load"),
    [(RequestOutcome.TIMEOUT, 1), (RequestOutcome.REFUSED, 20), (RequestOutcome.ERROR, 20)],
)
def test_other_failures_get_a_reason(failure, load):
    assert sum(requests(failure, load).reasons.values()) == 60
