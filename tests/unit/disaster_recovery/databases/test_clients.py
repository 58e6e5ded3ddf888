"""Which endpoints the trials write through, and how their outages and the anomalies in reads are judged."""

from __future__ import annotations

from dataclasses import replace
from types import SimpleNamespace

import pytest
from pydantic import ValidationError

from pytest_k8sha.core.errors import Inconclusive
from pytest_k8sha.core.model import Verdict
from pytest_k8sha.disaster_recovery.databases import faults
from pytest_k8sha.disaster_recovery.databases.client_verdict import judge_endpoints, judge_reads
from pytest_k8sha.disaster_recovery.databases.clients import (
    EndpointClient,
    PrimaryReader,
    client_pod,
)
from pytest_k8sha.disaster_recovery.databases.concurrent_writes import ConcurrentWrites
from pytest_k8sha.disaster_recovery.databases.endpoints import endpoints_of
from pytest_k8sha.disaster_recovery.databases.engine import Endpoint
from pytest_k8sha.disaster_recovery.databases.failover_trial import Case
from pytest_k8sha.disaster_recovery.databases.named import NamedDatabase
from pytest_k8sha.faults.probes.data_loss.ledger import Ledger
from pytest_k8sha.faults.probes.data_loss.read_anomalies import Read, as_bits
from pytest_k8sha.faults.probes.data_loss.writes import Attempt, WriteOutcome
from pytest_k8sha.faults.probes.interval import Interval
from pytest_k8sha.rules.judge import Judge
from tests.unit.disaster_recovery.databases.fakes import World, primary, replica

OK, FAIL = WriteOutcome.OK, WriteOutcome.FAIL
SERVICE = Endpoint.of_service("orders-rw", "shop", 7000, is_proxy=False)


@pytest.fixture
def world(monkeypatch):
    world = World(monkeypatch)
    world.pod("orders-0", primary(), labels={"role": "primary"})
    world.pod("orders-1", replica())
    return world


@pytest.fixture
def database(world):
    return replace(
        world.discover()[0],
        engine=replace(world.engine, proxies="pooler", proxy_ports=frozenset({7001})),
    )


def add_pool(world, name, target, ports):
    pod = world.pod(f"{name}-0", image="pooler:1", processes=["pooler"])
    pod["spec"]["volumes"] = [{"name": "config", "configMap": {"name": name}}]
    world.add("ConfigMap", name, data={"pool.ini": f"host={target}"})
    world.add("Service", name, spec={"selector": {"app": name}, "ports": ports})


def test_the_password_goes_only_to_the_write_ports_of_this_databases_services_and_pools(
    world, database
):
    selector, port = {"app": "orders", "role": "primary"}, [{"port": 7000}]
    world.add(
        "Service",
        "orders-rw",
        spec={"selector": selector, "ports": [{"port": 80, "targetPort": 7000}]},
    )
    world.add("Service", "orders-ro", spec={"selector": {"app": "orders"}, "ports": port})
    add_pool(
        world,
        "pool",
        "orders-rw.shop",
        [{"port": 7001}, {"port": 8404}, {"name": "read", "port": 7000}],
    )
    add_pool(world, "pool-ro", "orders-ro", port)
    for number, stranger in enumerate(
        ["orders-archive", "orders-2", "orders.billing.svc", "orders.shop.example.com"]
    ):
        add_pool(world, f"stranger{number}", stranger, port)
    addresses = [(one.host, one.port, one.is_proxy) for one in endpoints_of(database)]
    assert addresses == [("orders-rw.shop.svc", 80, False), ("pool.shop.svc", 7001, True)]
    assert endpoints_of(replace(database, engine=world.engine)) == []
    assert [
        one.host for one in endpoints_of(replace(database, named_endpoints=["gate.infra:1"]))
    ] == ["gate.infra.svc"]


@pytest.mark.parametrize(
    ("setting", "count"), [("elsewhere user=toy", 0), ("toy:7000", 1), ("toy.shop.svc", 1)]
)
def test_the_name_of_the_product_counts_only_as_an_address(world, database, setting, count):
    add_pool(world, "pool", setting, [{"port": 7000}])
    assert len(endpoints_of(replace(database, name="toy"))) == count


@pytest.mark.parametrize(
    ("engine", "endpoint"),
    [("PostgreSQL", "db.example.com:5432"), ("PostgreSQL", "pool"), ("MongoDB", "pool:27017")],
)
def test_the_plan_names_only_services_that_a_client_can_use(engine, endpoint):
    entry = {"namespace": "shop", "name": "orders", "selector": {"app": "orders"}}
    assert NamedDatabase.model_validate(
        {**entry, "engine": "PostgreSQL", "endpoints": ["pool.infra:6432"]}
    )
    with pytest.raises(ValidationError, match="endpoints"):
        NamedDatabase.model_validate({**entry, "engine": engine, "endpoints": [endpoint]})


def test_the_clients_run_away_from_the_primarys_node(world, database):
    world.pod("orders-2", replica())
    for pod, node in zip(world.objects["Pod"], "aba", strict=True):
        pod["spec"]["nodeName"] = node
    assert client_pod(database, "orders-0") == "orders-1"


def test_nothing_is_written_through_an_endpoint_of_another_database(world, database, tmp_path):
    stranger = world.servers["stranger"] = replace(primary(), replicates=False, tables={"t": []})
    world.servers["orders-0"].tables["t"], world.servers["orders-1"].tables["t"] = [], []
    database.client_sessions = lambda *_: [database.session("stranger")]
    client = EndpointClient(database, SERVICE, "orders-1", "t", Ledger.open(tmp_path / "ledger"))
    with pytest.raises(Inconclusive):
        client.connect("orders-0")
    client.ledger.close()
    assert stranger.tables == {"t": []}


@pytest.mark.parametrize("reconnects", [False, True])
def test_a_client_stays_on_a_demoted_primary_unless_the_plan_says_otherwise(
    world, database, tmp_path, reconnects
):
    world.servers["orders-0"].tables["t"], world.servers["orders-1"].tables["t"] = [], []
    session, closed = database.session("orders-0"), []
    session.close, database.client_sessions = lambda: closed.append(True), lambda *_: [session]
    database.clients_reconnect = reconnects
    client = EndpointClient(database, SERVICE, "orders-1", "t", Ledger.open(tmp_path / "ledger"))
    client.connect("orders-0")
    world.servers["orders-0"].status = replica().status
    client.look()
    client.ledger.close()
    assert (client.stays_on_replica, bool(closed)) == (not reconnects, reconnects)


def test_reads_of_a_member_that_has_stepped_down_are_not_recorded(world, database):
    member = world.servers["orders-0"]
    member.tables["t"] = []

    def step_down():
        member.status = replica().status
        return ["t"]

    readers = [PrimaryReader(database, "orders-0", tables) for tables in (lambda: ["t"], step_down)]
    for reader in readers:
        reader.look()
    assert [len(reader.reads) for reader in readers] == [1, 0]


def trial(database, attempts, *, endpoint=SERVICE, reads=(), restarted=False, **fields):
    """A kill at 10 s after which orders-1 took over. An attempt is its start and its outcome."""
    made = {
        n: Attempt(n, "", "", at, outcome, at + 0.1) for n, (at, outcome) in enumerate(attempts, 1)
    }
    ledger = SimpleNamespace(attempts=made)
    client = SimpleNamespace(
        endpoint=endpoint, table="t", ledger=ledger, pod="orders-1", error="refused"
    )
    client.reads = [Read(endpoint.name, at, at + 0.1, as_bits(values)) for at, values in reads]
    client.was_restarted, client.stays_on_replica = lambda: restarted, False
    writes = ConcurrentWrites(database, None, "orders-0")
    writes.clients, writes.reader = [client], SimpleNamespace(reads={"other": []})
    fields = {"action": faults.KILL, "resumed": SimpleNamespace(member="orders-1"), **fields}
    return Case(database, writes, guarded=False, **fields)


def outcome(judge):
    return judge.conclude()[0], {
        finding.code for finding in judge.findings if finding.verdict is Verdict.FAILED
    }


QUICK, SLOW = [(9, OK), (11, FAIL), (15, OK)], [(9, OK), (11, FAIL), (50, FAIL), (51, OK)]
PARTITIONED = {"action": faults.FROM_REPLICAS, "resumed": SimpleNamespace(member="orders-0")}


@pytest.mark.parametrize(
    ("attempts", "fields", "verdict", "codes"),
    [
        (QUICK, {}, Verdict.PASSED, set()),
        (SLOW, {}, Verdict.FAILED, {"objective-exceeded"}),
        (QUICK, {"endpoints_down": [SERVICE.name]}, Verdict.FAILED, {"endpoint-not-resumed"}),
        (SLOW, {"restarted": True}, Verdict.INCONCLUSIVE, set()),
        (SLOW, PARTITIONED, Verdict.NOT_EVALUATED, set()),
    ],
)
def test_the_outage_of_an_endpoint_has_the_objective_of_the_database(
    database, attempts, fields, verdict, codes
):
    judge = Judge()
    judge_endpoints(judge, trial(database, attempts, **fields), "orders", Interval(10, 10.5), 30)
    assert outcome(judge) == (verdict, codes)


@pytest.mark.parametrize(
    ("is_named", "verdict"), [(True, Verdict.INCONCLUSIVE), (False, Verdict.PASSED)]
)
def test_an_endpoint_that_cannot_be_used_is_named(database, is_named, verdict):
    case, judge = trial(database, QUICK), Judge()
    case.writing.unusable["Service pool:1"] = "no login", is_named
    judge_endpoints(judge, case, "orders", Interval(10, 10.5), 30)
    assert judge.conclude()[0] is verdict
    assert any("pool:1" in finding.subject for finding in judge.findings)


@pytest.mark.parametrize(
    ("promised", "required", "is_proxy", "fails"),
    [
        (False, False, False, False),
        (True, False, False, True),
        (True, False, True, False),
        (False, True, True, True),
    ],
)
def test_an_anomaly_is_reported_and_fails_only_if_it_was_ruled_out(
    world, database, promised, required, is_proxy, fails
):
    anomaly = frozenset({"own-write-missing"})
    database.prevents = anomaly if required else frozenset()
    replication = replace(world.replication, prevents=anomaly if promised else frozenset())
    endpoint, reads, judge = replace(SERVICE, is_proxy=is_proxy), [(16, [1]), (17, [1, 3])], Judge()
    counts = judge_reads(
        judge,
        trial(database, QUICK, endpoint=endpoint, reads=reads, replication=replication),
        "orders",
    )
    assert counts == "1 own-write-missing"
    assert outcome(judge) == ((Verdict.FAILED, anomaly) if fails else (Verdict.PASSED, set()))


def test_the_plan_can_rule_out_a_read_of_a_value_that_was_never_written(database):
    database.prevents, judge = frozenset({"impossible-read"}), Judge()
    judge_reads(judge, trial(database, QUICK, reads=[(17, [1, 3, 99])]), "orders")
    assert outcome(judge) == (Verdict.FAILED, database.prevents)


def test_without_a_successful_read_nothing_is_said_about_reads(database):
    case, judge = trial(database, QUICK), Judge()
    case.writing.reader.reads = {}
    judge_reads(judge, case, "orders")
    assert judge.conclude()[0] is Verdict.INCONCLUSIVE
