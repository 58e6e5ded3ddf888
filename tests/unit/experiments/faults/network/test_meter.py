"""What counts as the effect of a network fault."""

import pytest

from pytest_k8sha.clusters.providers.base import Address
from pytest_k8sha.core.errors import Inconclusive
from pytest_k8sha.experiments.faults.network.meter import Effect, NetworkMeter
from pytest_k8sha.experiments.faults.network.sides import Host, Sides

A, B, C = (Host(name, (Address(name, 80),), "worker") for name in "abc")


class Network:
    """A probe. The pairs of hosts in ``closed`` get no answer."""

    def __init__(self, *closed):
        self.closed = set(closed)
        self.seconds = 0.001
        self.loss = 0.0
        self.is_retransmitted = False
        self.without_tools = set()

    def round_trips(self, source, addresses, count, _timeout):
        if source in self.without_tools:
            raise Inconclusive("no tool")

        lost = round(count * self.loss)
        times = [self.seconds] * (count - lost)
        if self.is_retransmitted:
            times += [self.seconds + 1] * lost
        return [[] if source.name + address.ip in self.closed else times for address in addresses]


def meter_of(network, effect, targets=(A,), **options):
    meter = NetworkMeter(lambda: Sides(list(targets), [C]), network, effect, **options)
    meter.before()
    return meter


@pytest.mark.parametrize(
    ("effect", "state", "holds"),
    [
        (Effect(loss=1), {}, False),
        (Effect(loss=1), {"loss": 1}, True),
        (Effect(delay=0.2), {"seconds": 0.201}, True),
        (Effect(delay=0.2), {"seconds": 0.101}, False),
        (Effect(delay=0.2), {"loss": 1}, None),
        (Effect(loss=0.2), {"loss": 0.2}, True),
        (Effect(loss=0.2), {"loss": 0.2, "is_retransmitted": True}, True),
        (Effect(loss=0.2), {"loss": 0.05}, False),
        (Effect(loss=0.2), {"loss": 1}, None),
    ],
)
def test_only_the_planned_effect_counts(effect, state, holds):
    network = Network()
    meter = meter_of(network, effect)
    vars(network).update(state)
    assert meter.look().holds is holds


def test_the_delay_of_an_enclosing_fault_does_not_count():
    network = Network()
    network.seconds = 0.5
    assert meter_of(network, Effect(delay=0.2)).look().holds is False


def test_a_target_that_may_only_be_called_is_measured_from_its_peer():
    network = Network("ac")
    meter = meter_of(network, Effect(loss=1))
    assert meter.look().holds is False

    network.closed.add("ca")
    assert meter.look().holds is True


def test_a_target_without_tools_is_measured_from_its_peer():
    network = Network()
    network.without_tools = {A}
    meter = meter_of(network, Effect(loss=1))
    assert meter.look().holds is False

    network.closed.add("ca")
    assert meter.look().holds is True

    network.without_tools = {A, C}
    with pytest.raises(Inconclusive, match="no tool"):
        meter_of(network, Effect(loss=1), [A, B], partly=True)


def test_a_target_without_a_working_path_is_accepted_only_under_another_fault():
    with pytest.raises(Inconclusive):
        meter_of(Network("bc", "cb"), Effect(loss=1), [A, B])
    with pytest.raises(Inconclusive):
        meter_of(Network("ac", "ca"), Effect(loss=1), partly=True)

    assert meter_of(Network("bc", "cb"), Effect(loss=1), [A, B], partly=True).look().holds is False
