"""Which endpoints the trials write through, and how their outages and read anomalies are judged."""

from __future__ import annotations

from contextlib import closing
from dataclasses import replace
from types import SimpleNamespace
from unittest.mock import Mock

import pytest
from pydantic import ValidationError

from pytest_k8sha.core.errors import Inconclusive
from pytest_k8sha.core.model import Verdict
from pytest_k8sha.core.verdicts.judge import Judge
from pytest_k8sha.core.wait import eventually
from pytest_k8sha.experiments.databases import faults
from pytest_k8sha.experiments.databases.client_verdict import judge_endpoints, judge_reads
from pytest_k8sha.experiments.databases.clients import EndpointClient, PrimaryReader, client_pod
from pytest_k8sha.experiments.databases.concurrent_writes import ConcurrentWrites
from pytest_k8sha.experiments.databases.endpoints import endpoints_of
from pytest_k8sha.experiments.databases.engine import Endpoint
from pytest_k8sha.experiments.databases.failover_trial import Case
from pytest_k8sha.experiments.databases.named import NamedDatabase
from pytest_k8sha.experiments.probes.interval import Interval
from pytest_k8sha.experiments.writes.data_loss.ledger import Ledger
from pytest_k8sha.experiments.writes.data_loss.read_anomalies import Read, as_bits
from pytest_k8sha.experiments.writes.data_loss.writes import Attempt, WriteOutcome
from tests import detection
from tests.unit.experiments.databases.fakes import World, primary, replica

SERVICE = Endpoint.of_service("orders-rw", "shop", 7000, is_proxy=False)
DATABASE_PORTS = [{"port": 7000}]
TABLE = "t"


@pytest.fixture
def world(monkeypatch):
    world = World(monkeypatch)
    world.pod("orders-0", primary(), labels={"role": "primary"})
    world.pod("orders-1", replica())
    return world


@pytest.fixture
def database(world):
    engine = replace(world.engine, proxies="pooler", proxy_ports=frozenset({7001}))
    return replace(world.discover()[0], engine=engine)


def add_pooler(world, name, upstream, ports=DATABASE_PORTS):
    pod = world.pod(f"{name}-0", image="pooler:1", processes=["pooler"])
    pod["spec"]["volumes"] = [{"name": "config", "configMap": {"name": name}}]
    world.add("ConfigMap", name, data={"pool.ini": f"host={upstream}"})
    world.add("Service", name, spec={"selector": {"app": name}, "ports": ports})


def hosts_of(database):
    return [endpoint.host for endpoint in endpoints_of(database)]


class TestEndpointDiscovery:
    """Each discovered endpoint receives the database's password."""

    @pytest.fixture(autouse=True)
    def services(self, world):
        primary_only = {"app": "orders", "role": "primary"}
        world.add(
            "Service",
            "orders-rw",
            spec={"selector": primary_only, "ports": [{"port": 80, "targetPort": 7000}]},
        )
        world.add(
            "Service", "orders-ro", spec={"selector": {"app": "orders"}, "ports": DATABASE_PORTS}
        )
        pooler_ports = [{"port": 7001}, {"port": 8404}, {"name": "read", "port": 7000}]
        add_pooler(world, "pool", "orders-rw.shop", pooler_ports)

    def test_finds_only_the_write_ports_of_the_service_and_its_pooler(self, database):
        endpoints = endpoints_of(database)

        addresses = [(endpoint.host, endpoint.port, endpoint.is_proxy) for endpoint in endpoints]
        assert addresses == [("orders-rw.shop.svc", 80, False), ("pool.shop.svc", 7001, True)]

    @pytest.mark.parametrize(
        "upstream",
        [
            "orders-archive",
            "orders-2",
            "orders.billing.svc",
            "orders.shop.example.com",
        ],
    )
    def test_ignores_a_pooler_of_another_database(self, world, database, upstream):
        add_pooler(world, "other", upstream)

        assert hosts_of(database) == ["orders-rw.shop.svc", "pool.shop.svc"]

    def test_ignores_a_pooler_whose_name_marks_it_read_only(self, world, database):
        add_pooler(world, "pool-ro", "orders-ro")

        assert hosts_of(database) == ["orders-rw.shop.svc", "pool.shop.svc"]

    def test_finds_nothing_for_an_engine_without_proxies(self, world, database):
        assert hosts_of(replace(database, engine=world.engine)) == []

    def test_endpoints_in_the_plan_replace_the_discovered_ones(self, database):
        assert hosts_of(replace(database, named_endpoints=["gate.infra:1"])) == ["gate.infra.svc"]


@pytest.mark.parametrize(
    ("upstream", "count"), [("elsewhere user=toy", 0), ("toy:7000", 1), ("toy.shop.svc", 1)]
)
def test_a_database_named_after_its_engine_matches_only_as_a_host(world, database, upstream, count):
    add_pooler(world, "pool", upstream)

    assert len(endpoints_of(replace(database, name="toy"))) == count


def plan_entry(engine, endpoint):
    entry = {"namespace": "shop", "name": "orders", "selector": {"app": "orders"}}
    return NamedDatabase.model_validate({**entry, "engine": engine, "endpoints": [endpoint]})


def test_the_plan_accepts_a_service_with_a_port():
    assert list(plan_entry("PostgreSQL", "pool.infra:6432").endpoints) == ["pool.infra:6432"]


@pytest.mark.parametrize(
    ("engine", "endpoint"),
    [("PostgreSQL", "db.example.com:5432"), ("PostgreSQL", "pool"), ("MongoDB", "pool:27017")],
    ids=["external host", "no port", "unsupported engine"],
)
def test_the_plan_rejects_an_endpoint_that_no_client_can_use(engine, endpoint):
    with pytest.raises(ValidationError, match="endpoints"):
        plan_entry(engine, endpoint)


def demote_primary(world):
    world.servers["orders-0"].status = replica().status


class TestClients:
    @pytest.fixture(autouse=True)
    def empty_table(self, world):
        world.servers["orders-0"].tables[TABLE] = []
        world.servers["orders-1"].tables[TABLE] = []

    @pytest.fixture
    def ledger(self, tmp_path):
        with closing(Ledger.open(tmp_path / "ledger")) as ledger:
            yield ledger

    def test_run_on_another_node_than_the_primary(self, world, database):
        world.pod("orders-2", replica())
        for pod, node in zip(world.objects["Pod"], ["a", "b", "a"], strict=True):
            pod["spec"]["nodeName"] = node

        assert client_pod(database, "orders-0") == "orders-1"

    def test_write_nothing_through_an_endpoint_of_another_database(self, world, database, ledger):
        world.servers["other"] = replace(primary(), replicates=False, tables={TABLE: []})
        database.client_sessions = lambda *_: [database.session("other")]
        client = EndpointClient(database, SERVICE, "orders-1", TABLE, ledger)

        with pytest.raises(Inconclusive):
            client.connect("orders-0")

        assert world.servers["other"].tables == {TABLE: []}

    @pytest.mark.parametrize("reconnects", [False, True], ids=["stays", "reconnects"])
    def test_leave_a_demoted_primary_only_if_configured(self, world, database, ledger, reconnects):
        session = database.session("orders-0")
        session.close = Mock()
        database.client_sessions = lambda *_: [session]
        database.clients_reconnect = reconnects
        client = EndpointClient(database, SERVICE, "orders-1", TABLE, ledger)
        client.connect("orders-0")
        demote_primary(world)

        with client:
            eventually(client.samples)

        assert session.close.called == reconnects
        assert client.stays_on_replica == (not reconnects)

    def test_read_their_own_table_after_each_write(self, database, ledger):
        database.client_sessions = lambda *_: [database.session("orders-0")]
        client = EndpointClient(database, SERVICE, "orders-1", TABLE, ledger)
        client.connect("orders-0")

        with client:
            eventually(lambda: client.reads)

        assert client.reads[0].values == as_bits([1, 2, 3])
        assert client.reads[0].invoked > ledger.attempts[3].settled

    def test_a_read_from_the_primary_is_recorded(self, database):
        reader = PrimaryReader(database, "orders-0", lambda: [TABLE])

        reader.look()

        assert len(reader.reads) == 1

    def test_a_read_during_a_demotion_is_discarded(self, world, database):
        def demote_and_list_tables():
            demote_primary(world)
            return [TABLE]

        reader = PrimaryReader(database, "orders-0", demote_and_list_tables)

        reader.look()

        assert len(reader.reads) == 0


KILLED_AT = Interval(10, 10.5)
RTO = 30
# The outcome of each write, by the second in which it was sent.
SHORT_OUTAGE = {9: WriteOutcome.OK, 11: WriteOutcome.FAIL, 15: WriteOutcome.OK}
LONG_OUTAGE = {
    9: WriteOutcome.OK,
    11: WriteOutcome.FAIL,
    50: WriteOutcome.FAIL,
    51: WriteOutcome.OK,
}
PARTITIONED = {"action": faults.FROM_REPLICAS, "resumed": SimpleNamespace(member="orders-0")}


def make_trial(
    database, outcomes=SHORT_OUTAGE, *, endpoint=SERVICE, reads=(), restarted=False, **fields
):
    """Returns a trial in which orders-1 replaced the killed primary. A read is (time, returned writes)."""
    attempts = {}
    for number, (sent, outcome) in enumerate(outcomes.items(), 1):
        attempts[number] = Attempt(number, "", "", sent, outcome, sent + 0.1)

    client = SimpleNamespace(
        endpoint=endpoint,
        table=TABLE,
        ledger=SimpleNamespace(attempts=attempts),
        pod="orders-1",
        error="refused",
        reads=[Read(endpoint.name, sent, sent + 0.1, as_bits(values)) for sent, values in reads],
        was_restarted=lambda: restarted,
        stays_on_replica=False,
    )
    writes = ConcurrentWrites(database, None, "orders-0")
    writes.clients = [client]
    writes.reader = SimpleNamespace(reads={"other": []})

    fields = {"action": faults.KILL, "resumed": SimpleNamespace(member="orders-1"), **fields}
    return Case(database, writes, guarded=False, **fields)


class TestEndpointOutage:
    @pytest.mark.parametrize(
        ("outcomes", "fields", "verdict", "codes"),
        [
            (SHORT_OUTAGE, {}, Verdict.PASSED, []),
            (LONG_OUTAGE, {}, Verdict.FAILED, ["objective-exceeded"]),
            (
                SHORT_OUTAGE,
                {"endpoints_down": [SERVICE.name]},
                Verdict.FAILED,
                ["endpoint-not-resumed"],
            ),
            (LONG_OUTAGE, {"restarted": True}, Verdict.INCONCLUSIVE, []),
            (LONG_OUTAGE, PARTITIONED, Verdict.NOT_EVALUATED, []),
        ],
        ids=["in time", "too slow", "still down", "client restarted", "partition without failover"],
    )
    def test_is_judged_by_the_rto_of_the_database(self, database, outcomes, fields, verdict, codes):
        trial = make_trial(database, outcomes, **fields)
        judge = Judge()

        judge_endpoints(judge, trial, "orders", KILLED_AT, RTO)

        assert judge.conclude()[0] is verdict
        assert detection.codes(judge) == codes

    @pytest.mark.parametrize(
        ("is_in_plan", "verdict"),
        [(True, Verdict.INCONCLUSIVE), (False, Verdict.PASSED)],
        ids=["in the plan", "discovered"],
    )
    def test_an_unusable_endpoint_is_reported(self, database, is_in_plan, verdict):
        trial = make_trial(database)
        trial.writing.unusable["Service pool:1"] = ("no login", is_in_plan)
        judge = Judge()

        judge_endpoints(judge, trial, "orders", KILLED_AT, RTO)

        assert judge.conclude()[0] is verdict
        assert any("pool:1" in finding.subject for finding in judge.findings)


ANOMALY = "own-write-missing"
PROXY = replace(SERVICE, is_proxy=True)


class TestReadAnomalies:
    @pytest.mark.parametrize(
        ("by_replication", "by_plan", "endpoint", "verdict", "codes"),
        [
            pytest.param([], [], SERVICE, Verdict.PASSED, [], id="allowed"),
            pytest.param([ANOMALY], [], SERVICE, Verdict.FAILED, [ANOMALY], id="by replication"),
            pytest.param([ANOMALY], [], PROXY, Verdict.PASSED, [], id="by replication, via proxy"),
            pytest.param([], [ANOMALY], PROXY, Verdict.FAILED, [ANOMALY], id="by plan, via proxy"),
        ],
    )
    def test_fail_only_if_ruled_out(
        self, world, database, by_replication, by_plan, endpoint, verdict, codes
    ):
        database.prevents = frozenset(by_plan)
        replication = replace(world.replication, prevents=frozenset(by_replication))
        reads = [(16, [1]), (17, [1, 3])]  # write 3 was acknowledged before both
        trial = make_trial(database, endpoint=endpoint, reads=reads, replication=replication)
        judge = Judge()

        summary = judge_reads(judge, trial, "orders")

        assert summary == f"1 {ANOMALY}"
        assert judge.conclude()[0] is verdict
        assert detection.codes(judge) == codes

    def test_the_plan_can_rule_out_reading_a_value_that_was_never_written(self, database):
        database.prevents = frozenset({"impossible-read"})
        judge = Judge()

        judge_reads(judge, make_trial(database, reads=[(17, [1, 3, 99])]), "orders")

        assert judge.conclude()[0] is Verdict.FAILED
        assert detection.codes(judge) == ["impossible-read"]

    def test_are_inconclusive_without_a_successful_read(self, database):
        trial = make_trial(database)
        trial.writing.reader.reads = {}
        judge = Judge()

        judge_reads(judge, trial, "orders")

        assert judge.conclude()[0] is Verdict.INCONCLUSIVE
