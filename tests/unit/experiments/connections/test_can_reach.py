"""What `can_reach` tries and concludes, with senders that give prepared outcomes."""

from dataclasses import dataclass, replace

import pytest

from pytest_k8sha.core.errors import Inconclusive, UsageError
from pytest_k8sha.experiments.connections.reach import attempts, controls, targets
from pytest_k8sha.experiments.connections.reach.conclusion import conclude
from pytest_k8sha.models.network import policy
from pytest_k8sha.models.network.connectivity_matrix import ConnectionOutcome, ProbeResult
from pytest_k8sha.models.network.endpoints import Namespace, Pod
from pytest_k8sha.models.network.rules import Rules
from pytest_k8sha.models.network.sample_connections import labels_that_reach_more

CLIENT = Pod("client", Namespace("web"), "10.244.0.2")
SQL = {"name": "sql", "port": 15432, "targetPort": 5432}


@dataclass
class PreparedSender:
    open_ports: tuple[int, ...] = ()
    otherwise: ConnectionOutcome = ConnectionOutcome.BLOCKED
    name: str = "the client"
    pod: Pod = CLIENT

    def connect(self, _ip, port):
        return ProbeResult(ConnectionOutcome.OPEN if port in self.open_ports else self.otherwise)


def database(*ports):
    service = {
        "kind": "Service",
        "metadata": {"name": "db", "namespace": "data"},
        "spec": {"clusterIP": "10.96.0.9", "selector": {"app": "db"}, "ports": ports or [SQL]},
    }
    pod = {
        "metadata": {"name": "db-0", "labels": {"app": "db"}},
        "spec": {"containers": [{"ports": [{"containerPort": 9187}]}]},
        "status": {"podIP": "10.244.0.3", "hostIP": "10.0.0.1"},
    }
    return targets.ReadyPods(service, Namespace("data"), [pod])


def admitting(*ingress):
    metadata = {"name": "guard", "namespace": "data"}
    obj = {"apiVersion": policy.API_VERSION, "metadata": metadata, "spec": {"ingress": [*ingress]}}
    return Rules([policy.of(obj)])


def ask(rules, sender, target=None, *, needs_all=False):
    planned = attempts.plan(rules, [sender], targets.destinations_of(target or database(), 0))
    sent = attempts.send(planned, 0, needs_all=needs_all)
    not_sent = [each for each in planned if each.destination.protocol != "TCP"]
    return conclude("web", "db", sent + not_sent, needs_all=needs_all)


def test_the_service_its_node_port_and_all_ports_of_its_pods_are_tried():
    found = targets.destinations_of(database({**SQL, "nodePort": 30001}), 0)

    assert {(each.ip, each.port) for each in found} == {
        ("10.96.0.9", 15432),
        ("10.0.0.1", 30001),
        ("10.244.0.3", 5432),
        ("10.244.0.3", 9187),
    }


@pytest.mark.parametrize("port", ["sql", 15432])
def test_one_port_can_be_selected(port):
    assert {each.port for each in targets.destinations_of(database(), port)} == {15432, 5432}


def test_a_port_that_the_service_lacks_is_refused():
    with pytest.raises(UsageError):
        targets.destinations_of(database(), 80)


def test_a_denial_names_its_policy_in_the_first_line():
    result = ask(admitting(), PreparedSender())

    assert not result
    assert "data/guard" in str(result).splitlines()[0]


def test_packets_count_for_more_than_a_policy_that_is_not_enforced():
    result = ask(admitting(), PreparedSender((5432,)))

    assert result
    assert "CNI" in str(result).splitlines()[0]


def test_one_open_port_breaks_the_isolation_of_a_tenant():
    assert ask(admitting({"ports": [{"port": 9187}]}), PreparedSender((9187,)))


def test_an_open_metrics_port_does_not_prove_that_a_workload_reaches_the_service():
    with pytest.raises(Inconclusive):
        ask(admitting({"ports": [{"port": 9187}]}), PreparedSender((9187,)), needs_all=True)


def test_a_workload_needs_only_the_ports_of_the_service():
    rules = admitting({"ports": [{"port": 5432}]})

    assert ask(rules, PreparedSender((5432, 15432)), needs_all=True)


@pytest.mark.parametrize("outcome", [ConnectionOutcome.BLOCKED, ConnectionOutcome.REFUSED])
def test_a_broken_network_is_not_isolation(outcome):
    with pytest.raises(Inconclusive):
        ask(Rules([]), PreparedSender(otherwise=outcome))


def test_a_failed_probe_is_not_a_denial():
    with pytest.raises(Inconclusive):
        ask(admitting(), PreparedSender(otherwise=ConnectionOutcome.UNSEEN))


def test_an_allowed_udp_port_is_not_a_denial():
    target = database(SQL, {"port": 8125, "protocol": "UDP"})

    with pytest.raises(Inconclusive):
        ask(admitting({"ports": [{"protocol": "UDP"}]}), PreparedSender(), target)


def test_a_proxy_that_accepts_every_port_proves_nothing():
    sender = PreparedSender(otherwise=ConnectionOutcome.OPEN)
    planned = attempts.plan(Rules([]), [sender], targets.destinations_of(database(), 0))

    with pytest.raises(Inconclusive):
        controls.require_no_proxy(planned[0])


def test_a_source_that_cannot_send_proves_nothing(monkeypatch):
    monkeypatch.setattr(controls, "_allowed_peers", lambda *_: [("10.244.0.10", 53)])

    with pytest.raises(Inconclusive):
        controls.require_sending(None, admitting(), PreparedSender(), 0)


def test_only_the_labels_that_reach_more_get_a_probe():
    peers = [
        {"namespaceSelector": {}, "podSelector": {"matchLabels": {"role": "backup"}}},
        {"podSelector": {"matchLabels": {"role": "replica"}}},
    ]
    evaluator = admitting({"from": peers}).evaluator()

    labels = labels_that_reach_more(
        evaluator, replace(CLIENT, name=""), database().pods, [{"a": "b"}]
    )

    assert list(labels) == [{"role": "backup"}]
