"""When requests take the tunnel to a node, and which of their failures count."""

import socket
from contextlib import nullcontext, suppress
from types import SimpleNamespace

import pytest

from pytest_k8sha.checks.availability.disruptions.services import require_admitted
from pytest_k8sha.core import clock
from pytest_k8sha.core.errors import Inconclusive
from pytest_k8sha.experiments.probes import node_tunnel
from pytest_k8sha.experiments.probes.availability import availability
from pytest_k8sha.experiments.probes.node_tunnel import TunnelMonitor, TunnelTarget, with_route
from pytest_k8sha.experiments.probes.sample import RequestOutcome, Sample
from pytest_k8sha.experiments.probes.target import Target

NODE_PORT = Target("http://127.0.0.2:30080/", headers={"Host": "shop"})
NODE = {
    "metadata": {"name": "worker"},
    "status": {
        "addresses": [{"type": "InternalIP", "address": "127.0.0.2"}],
        "conditions": [{"type": "Ready", "status": "True"}],
        "daemonEndpoints": {"kubeletEndpoint": {"Port": 10250}},
    },
}


@pytest.fixture
def reachable_ports(monkeypatch):
    ports = set()
    monkeypatch.setattr(node_tunnel, "is_reachable", lambda address: address[1] in ports)
    monkeypatch.setattr(node_tunnel, "tunnel_connector", lambda *_: object)
    return ports


def test_a_refusal_shows_a_route():
    with socket.socket() as not_listening:
        not_listening.bind(("127.0.0.1", 0))

        assert node_tunnel.is_reachable(not_listening.getsockname())


def test_an_unreachable_node_gets_the_same_request_through_a_tunnel(reachable_ports):
    with with_route(None, [NODE], NODE_PORT).opened(10) as config:
        assert config["addresses"] == ["127.0.0.1"]
        assert config["headers"] == {"Host": "shop"}


@pytest.mark.parametrize("port", [30080, 10250], ids=["the node port", "only the kubelet"])
def test_a_node_that_answers_gets_no_tunnel(reachable_ports, port):
    reachable_ports.add(port)

    assert with_route(None, [NODE], NODE_PORT) is NODE_PORT


def test_an_unreachable_load_balancer_is_not_bypassed(reachable_ports):
    balancer = Target("http://127.0.0.3/")

    assert with_route(None, [NODE], balancer) is balancer


def test_bare_connections_are_not_tunnelled(reachable_ports):
    """The local end would accept all of them, so that every trial would pass."""
    with pytest.raises(Inconclusive):
        with_route(None, [NODE], Target("tcp://127.0.0.2:30080"))


def connect_at_once():
    pass


def connect_slowly():
    clock.pause(30)


def fail_to_connect():
    raise ConnectionError


@pytest.mark.parametrize(
    ("connect", "outcome", "is_lost"),
    [
        (connect_at_once, RequestOutcome.RESET, False),
        (connect_at_once, RequestOutcome.TIMEOUT, False),
        (connect_slowly, RequestOutcome.ERROR, False),
        (connect_slowly, RequestOutcome.TIMEOUT, True),
        (fail_to_connect, RequestOutcome.RESET, True),
        (fail_to_connect, RequestOutcome.OK, False),
    ],
)
def test_a_failure_counts_unless_the_tunnel_explains_it(fake_clock, connect, outcome, is_lost):
    target = TunnelTarget(NODE_PORT.url, monitor=TunnelMonitor(connect))
    now = clock.now()
    at_that_time = Sample(1, now, now, now + 40, outcome)
    much_later = Sample(2, now + 100, now + 100, now + 140, outcome)

    with suppress(ConnectionError):
        target.monitor.connect()

    assert target.lost_in_tunnel([at_that_time, much_later]) == ({1} if is_lost else set())


def test_a_connection_that_is_still_opening_explains_a_timeout(fake_clock):
    """A node that is powered off never answers."""
    now = clock.now()

    def hang():
        clock.pause(40)
        return target.lost_in_tunnel([Sample(1, now, now, now + 40, RequestOutcome.TIMEOUT)])

    target = TunnelTarget(NODE_PORT.url, monitor=TunnelMonitor(hang))

    assert target.monitor.connect() == {1}


@pytest.mark.parametrize("policies", [["closed"], []])
def test_a_slow_tunnel_does_not_hide_the_timeouts_that_a_policy_may_cause(
    fake_clock, monkeypatch, policies
):
    """Once the tunnel is fast again, the denied requests would count as an outage."""
    target = TunnelTarget(NODE_PORT.url, monitor=TunnelMonitor(connect_slowly))
    now = clock.now()
    timed_out = Sample(1, now, now, now + 40, RequestOutcome.TIMEOUT)
    target.monitor.connect()

    probe = availability(target)
    monkeypatch.setattr(probe, "_read_samples", lambda: [timed_out])
    cluster = SimpleNamespace(resource=lambda *_: SimpleNamespace(list=lambda _: policies))

    assert [sample.outcome for sample in probe.samples()] == [RequestOutcome.MISSED]
    with pytest.raises(Inconclusive) if policies else nullcontext():
        require_admitted(cluster, "shop", probe)
