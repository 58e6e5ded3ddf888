"""The chosen connections are allowed, and some are chosen whenever a pod with any labels can connect."""

from __future__ import annotations

from dataclasses import replace

from hypothesis import given

from pytest_k8sha.clusters.expectations import Visitor
from pytest_k8sha.models.network.admin import AdminPolicy
from pytest_k8sha.models.network.endpoints import OUTSIDE, Address, Pod
from pytest_k8sha.models.network.evaluate import Evaluator
from pytest_k8sha.models.network.openings import from_visitors
from pytest_k8sha.models.network.policy import of
from pytest_k8sha.models.network.sample_connections import allowed_connections
from tests.thorough import examples
from tests.unit.models.network.test_bruteforce import WIRE, places, policies
from tests.unit.models.network.test_reachability import each_in, namespace, tenant_of
from tests.unit.network_worlds import policy, written

CLIENT = Pod("any pod", namespace("shop"), "10.0.1.1")
SERVER = Pod("any pod", namespace("bank"), "10.0.2.1")


def without_labels(place):
    return replace(place, labels={}, ports=()) if isinstance(place, Pod) else place


@examples(30, 800)
@given(places(), policies)
def test_it_agrees_with_evaluating_each_connection(endpoints, specs):
    evaluator = Evaluator(of(written(spec, home, f"p{n}")) for n, (home, spec) in enumerate(specs))
    one, two = (tenant_of(endpoints, name).workloads[0].pod for name in ("one", "two"))

    for source, target in ((one, two), (Address(OUTSIDE), two), (one, Address(OUTSIDE))):
        chosen = allowed_connections(evaluator, without_labels(source), without_labels(target))

        assert all(evaluator.evaluate(c.source, c.target, c.protocol, c.port) for c in chosen)
        assert chosen or not any(evaluator.evaluate(source, target, *port) for port in WIRE)


def test_a_denial_of_the_usual_port_does_not_close_the_others():
    rule = {"action": "Deny", "from": [{"namespaces": {}}]}
    rule["ports"] = [{"portNumber": {"port": 8080}}]
    spec = {"priority": 1, "subject": {"namespaces": {}}, "ingress": [rule]}
    deny = AdminPolicy.of({"kind": "AdminNetworkPolicy", "metadata": {"name": "p"}, "spec": spec})

    assert allowed_connections(Evaluator([], [deny]), CLIENT, SERVER)


def test_an_expected_connection_does_not_hide_another_of_the_same_rule():
    peer = {"namespaceSelector": {}, "podSelector": each_in("a", ["declared", "other"])}
    rule = {"from": [peer], "ports": [{"port": 5432}]}
    evaluator = Evaluator([policy("bank", "in", podSelector={}, ingress=[rule])])
    namespace_labels = dict(CLIENT.namespace.labels)
    visitor = Visitor(name="shop", namespace=namespace_labels, labels={"a": "declared"}, port=5432)

    [connection] = allowed_connections(evaluator, CLIENT, SERVER, expected=from_visitors([visitor]))

    assert connection.source.labels == {"a": "other"}
