"""Which pods are on which side while they are replaced, and which of them get rules."""

from types import SimpleNamespace

import pytest

from pytest_k8sha.experiments.faults.network.rules import rules_for
from pytest_k8sha.experiments.faults.network.sides import PodSides


def pod(name, number, workload="db"):
    owner = {"apiVersion": "apps/v1", "kind": "StatefulSet", "name": workload, "controller": True}
    metadata = {"name": name, "namespace": "shop", "uid": str(number), "ownerReferences": [owner]}
    return {
        "metadata": metadata,
        "spec": {"nodeName": "worker", "containers": [{"name": "main"}]},
        "status": {"phase": "Running", "podIPs": [{"ip": f"10.244.0.{number}"}]},
    }


def sides_of(pods, targets, peers):
    def resource(_, kind):
        return SimpleNamespace(list=lambda _: list(pods) if kind == "Pod" else [])

    return PodSides(SimpleNamespace(resource=resource), targets, peers)


def names(sides):
    return [[host.pod["metadata"]["name"] for host in side] for side in sides.current()]


@pytest.mark.parametrize("successor", ["a", "new"], ids=["the same name", "another name"])
def test_a_replacement_takes_the_side_of_the_missing_pod(successor):
    pods = [pod("a", 1), pod("b", 2), pod("c", 3)]
    sides = sides_of(pods, pods[:1], pods[1:])

    pods[0] = pod(successor, 4)
    assert names(sides) == [[successor], ["b", "c"]]

    pods[1] = pod("other", 5)
    assert names(sides) == [[successor], ["other", "c"]]


def test_an_additional_pod_joins_the_side_of_its_workload():
    pods = [pod("api-1", 1, "api"), pod("db-1", 2)]
    sides = sides_of(pods, pods[:1], pods[1:])

    pods += [pod("api-2", 3, "api"), pod("db-2", 4), pod("client", 5, "client")]
    assert names(sides) == [["api-1", "api-2"], ["db-1", "db-2"]]


@pytest.mark.parametrize("action", ["partition", "delay"])
@pytest.mark.parametrize(
    ("targets", "direction", "affected"),
    [
        (1, "both", {"12", "13", "21", "31"}),
        (1, "egress", {"12", "13"}),
        (2, "ingress", {"31", "32"}),
        (3, "egress", {"12", "13", "21", "23", "31", "32"}),
    ],
)
def test_a_packet_gets_the_fault_in_its_direction_and_is_delayed_once(
    action, targets, direction, affected
):
    pods = [pod("a", 1), pod("b", 2), pod("c", 3)]
    sides = sides_of(pods, pods[:targets], pods[targets:]).current()

    packets = []
    for host, rules in rules_for(sides, action, direction).items():
        packets += [address.ip[-1] + host.uid for address in rules.ingress]
        packets += [host.uid + address.ip[-1] for address in rules.egress]

    assert set(packets) == affected
    assert action == "partition" or len(packets) == len(affected)
