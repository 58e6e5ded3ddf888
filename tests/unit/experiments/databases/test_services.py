"""The Services that operators and charts create are judged by AVL-DBS-007, and must follow a failover."""

from __future__ import annotations

import pytest

from pytest_k8sha.checks.availability.stateful.database_replicas import check_services
from pytest_k8sha.core.model import Verdict
from pytest_k8sha.core.verdicts.judge import Judge
from pytest_k8sha.experiments.databases import services
from tests.unit.experiments.databases.fakes import World, primary, replica

PASSED, FAILED, SKIPPED = Verdict.PASSED, Verdict.FAILED, Verdict.NOT_EVALUATED
CRUNCHY = "postgres-operator.crunchydata.com"
PRIMARY, REPLICA = "10.244.0.1", "10.244.0.2"


@pytest.fixture
def world(monkeypatch):
    monkeypatch.setattr(services, "SERVICE_TIMEOUT", 0.01)
    return World(monkeypatch)


def service(world, name, addresses, labels=None, annotations=None, **spec):
    world.add(
        "Service", name, metadata={"labels": labels or {}}, spec={"ports": [{"port": 7000}], **spec}
    )
    metadata = {"labels": {"kubernetes.io/service-name": name}, "annotations": annotations or {}}
    world.add(
        "EndpointSlice",
        name,
        metadata=metadata,
        endpoints=[{"addresses": [one]} for one in addresses],
    )


def pair(world, labels):
    world.pod("orders-0", primary("a"), labels=labels)
    world.pod("orders-1", replica("a"), labels=labels)


def verdicts(world):
    """Returns the verdicts of each Service, one for each database that it belongs to."""
    judge, result = Judge(), {}
    check_services(world.discover(), judge)
    for finding in judge.findings:
        assert finding.code == ("service-wrong-member" if finding.verdict is FAILED else "")
        if ": Service " in finding.subject:
            result.setdefault(finding.subject.rpartition(" ")[2], []).append(finding.verdict)
    return result


def crunchy(world, addresses):
    own = {f"{CRUNCHY}/cluster": "orders"}
    scope = {**own, f"{CRUNCHY}/patroni": "orders-ha"}
    pair(world, scope)
    service(world, "orders-ha", addresses, scope, clusterIP="10.96.0.7")
    service(
        world,
        "orders-primary",
        ["10.96.0.7"],
        {**own, f"{CRUNCHY}/role": "primary"},
        clusterIP="None",
    )
    return ["orders-ha", "orders-primary"]


def zalando(world, addresses):
    labels = {"application": "spilo", "cluster-name": "orders"}
    pair(world, labels)
    service(world, "orders", addresses, {**labels, "spilo-role": "master"})
    service(world, "paused", [], {**labels, "cluster-name": "paused", "spilo-role": "master"})
    service(
        world,
        "orders-pooler",
        ["10.244.0.9"],
        {**labels, "spilo-role": "master"},
        selector={"pooler": "orders"},
    )
    return ["orders"]


def patroni(world, addresses):
    pair(world, {"cluster-name": "orders"})
    service(world, "orders", addresses, {"cluster-name": "orders", "heritage": "Helm"})
    return ["orders"]


def role_label(world, addresses):
    pair(world, {})
    service(world, "db", addresses, {"app": "orders", "role": "primary"})
    return ["db"]


def selecting(selector):
    def create(world, addresses):
        pair(world, {})
        service(world, "db", addresses, selector=selector)
        return ["db"]

    return create


SETUPS = {
    "Crunchy": crunchy,
    "Zalando": zalando,
    "Patroni": patroni,
    "a role label": role_label,
    "Bitnami": selecting({"app": "orders", "isMaster": "true"}),
    "Percona": selecting({"app": "orders", "mysql.percona.com/primary": "true"}),
    "only a role": selecting({"role": "master"}),
}


@pytest.mark.parametrize("setup", SETUPS)
@pytest.mark.parametrize(
    ("addresses", "verdict"),
    [([PRIMARY], PASSED), ([REPLICA], FAILED), ([PRIMARY, REPLICA], FAILED), ([], FAILED)],
)
def test_a_write_service_must_lead_only_to_the_primary(world, setup, addresses, verdict):
    names = SETUPS[setup](world, addresses)
    assert verdicts(world) == {name: [verdict] for name in names}


@pytest.mark.parametrize("setup", SETUPS)
@pytest.mark.parametrize(
    ("addresses", "follows"), [([REPLICA], True), ([PRIMARY], False), ([], False)]
)
def test_a_write_service_must_follow_a_failover(world, setup, addresses, follows):
    names = SETUPS[setup](world, addresses)
    problems = services.await_write_services(world.discover()[0], lambda: ["orders-1"])
    assert {name: not problem for name, problem in problems.items()} == dict.fromkeys(
        names, follows
    )


def test_endpoints_that_hold_a_leader_lock_are_for_writes(world):
    pair(world, {})
    service(world, "orders-0", [REPLICA], annotations={"leader": "orders-1"})
    assert verdicts(world) == {"orders-0": [FAILED]}


def test_a_denied_primary_role_selects_replicas(world):
    selecting({"app": "orders", "isMaster": "false"})(world, [PRIMARY])
    assert verdicts(world) == {"db": [FAILED]}


def test_an_alias_and_services_that_lead_to_each_other_are_not_judged(world):
    pair(world, {"cluster-name": "orders"})
    service(world, "orders", [], externalName="orders.example.test")
    service(world, "a-rw", ["10.96.0.2"], clusterIP="10.96.0.1")
    service(world, "b-rw", ["10.96.0.1"], clusterIP="10.96.0.2")
    assert verdicts(world) == {}


@pytest.mark.parametrize(
    ("labelled", "expected"),
    [
        ([1, 2, 6], [PASSED] * 3),
        ([1, 2, 3], [PASSED, PASSED, FAILED]),
        ([1, 2], [PASSED, PASSED, FAILED]),
    ],
    ids=["healthy", "a replica", "a shard is missing"],
)
def test_the_services_of_a_sharded_database_lead_to_all_shards(world, labelled, expected):
    """As OpsTree's operator creates them. The third shard has failed over, so its pod "leader" is a replica."""
    for group, members in {
        "leader": [primary, primary, replica],
        "follower": [replica, replica, primary],
    }.items():
        for number, member in enumerate(members):
            world.pod(
                f"cart-{group}-{number}",
                member("c", shard=str(number)),
                labels={"role": group, "cluster": "c"},
            )
    leaders, selector = (
        [f"10.244.0.{number}" for number in (1, 2, 3)],
        {"app": "cart-leader", "role": "leader"},
    )
    static = ["cart-leader", "cart-leader-headless", "cart-leader-additional"]
    for name in static:
        service(world, name, leaders, selector, selector=selector)
    masters = [f"10.244.0.{number}" for number in labelled]
    service(world, "cart-master", masters, selector={"cluster": "c", "redis-role": "master"})
    assert verdicts(world) == {"cart-master": expected, **{name: [SKIPPED] * 3 for name in static}}


def test_without_shards_a_service_that_stays_with_its_stateful_set_fails(world):
    world.pod("cart-master-0", replica("a"), labels={"role": "master"})
    world.pod("cart-replica-0", primary("a"))
    service(world, "cart-master", [PRIMARY], selector={"app": "cart-master", "role": "master"})
    assert verdicts(world) == {"cart-master": [FAILED]}
