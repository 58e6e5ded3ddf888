"""The database checks, the dump restore and drills on real MongoDB servers."""

from __future__ import annotations

import json
import re
from collections.abc import Callable, Iterator
from contextlib import AbstractContextManager, closing, contextmanager
from dataclasses import replace
from pathlib import Path
from typing import Any

import pytest

from pytest_k8sha.api.cluster import Cluster
from pytest_k8sha.checks.availability.stateful import database_replication
from pytest_k8sha.checks.mutants import Mutant
from pytest_k8sha.clusters.kube import manifests
from pytest_k8sha.clusters.kube.streaming.execute import execute
from pytest_k8sha.core import clock
from pytest_k8sha.core.errors import Inconclusive
from pytest_k8sha.core.model import Verdict
from pytest_k8sha.core.verdicts.judge import Judge
from pytest_k8sha.core.wait import eventually
from pytest_k8sha.experiments.backups.plan import ApplicationPlan
from pytest_k8sha.experiments.databases import operators
from pytest_k8sha.experiments.databases.engine import Login
from pytest_k8sha.experiments.databases.pod_database import PodDatabase, drop_journalled_tables
from pytest_k8sha.experiments.writes.data_loss.stores import SqlRefused
from pytest_k8sha.experiments.writes.data_loss.writes import Record
from pytest_k8sha.systems.mongodb.session import SHARD_ROLES, MongoSession
from tests import detection
from tests.kind import kind_drills, serving_rig
from tests.kind.databases import database_trials, dump_trials, mongodb_setups
from tests.kind.databases.database_trials import CHECKS, Trials, figure
from tests.kind.databases.mongodb_setups import (
    CLIENTS,
    FIXTURES,
    MIXED,
    MUTANTS,
    PASSWORD,
    SHARDED,
    WITH_DRIVER,
    WITH_SHELL,
)
from tests.kind.kind_clusters import Images

Run = Callable[..., AbstractContextManager[Trials]]


@pytest.fixture(scope="module")
def image(three_nodes: Cluster) -> str:
    pytest.importorskip("pymongo", reason="the extra `mongodb` is not installed")
    return database_trials.image("mongodb")


@pytest.fixture(scope="module")
def run(three_nodes: Cluster, image: str, tmp_path_factory: pytest.TempPathFactory) -> Run:
    folder = tmp_path_factory.mktemp("ledgers")

    @contextmanager
    def running(*setups: Mutant) -> Iterator[Trials]:
        with database_trials.running(
            three_nodes, FIXTURES, setups, {"mongodb": image}, folder
        ) as trials:
            for setup in setups:
                mongodb_setups.await_configuration(three_nodes, str(setup.name))
            yield trials

    return running


def only_database(trials: Trials, setup: Mutant) -> PodDatabase:
    [database] = trials.databases(str(setup.name))
    assert isinstance(database, PodDatabase)
    return database


def command(database: PodDatabase, document: dict[str, Any], name: str = "admin") -> dict[str, Any]:
    """Runs a command on the primary."""
    with closing(database.session(operators.await_primary(database, 60))) as session:
        assert isinstance(session, MongoSession)
        return session.run(document, name)


def database_names(database: PodDatabase) -> set[str]:
    return {entry["name"] for entry in command(database, {"listDatabases": 1})["databases"]} - {
        "admin",
        "config",
        "local",
    }


class TestReplicaSet:
    """The good set-up, once through the shell of its image and once through PyMongo."""

    @pytest.fixture(scope="class")
    @classmethod
    def trials(cls, run: Run) -> Iterator[Trials]:
        with run(WITH_SHELL, WITH_DRIVER) as trials:
            yield trials

    @pytest.mark.parametrize(
        ("check", "namespace"), database_trials.pairs([WITH_SHELL, WITH_DRIVER])
    )
    def test_it_loses_nothing(self, trials: Trials, check: str, namespace: str) -> None:
        verdict, findings = trials.verdict(check, namespace)
        if check == "AVL-DBS-007":  # clients find the primary themselves
            assert (verdict, "for writes or for reads" in findings) == (
                Verdict.NOT_EVALUATED,
                True,
            ), findings
        else:
            assert verdict == Verdict.PASSED, findings

    def test_no_test_collection_remains(self, trials: Trials) -> None:
        assert [database_names(only_database(trials, setup)) for setup in trials.setups] == [
            set(),
            set(),
        ]


class TestMutants:
    @pytest.fixture(scope="class")
    @classmethod
    def trials(cls, run: Run) -> Iterator[Trials]:
        with run(*MUTANTS.values()) as trials:
            yield trials

    @pytest.mark.parametrize(
        ("name", "code"),
        [
            ("mongodb-initiated-twice", "split-brain"),
            ("mongodb-left-locked", "replication-lag"),
            ("mongodb-w1", "writes-lost"),
        ],
    )
    def test_the_check_fails_with_the_cause(self, trials: Trials, name: str, code: str) -> None:
        [check] = MUTANTS[name].checks
        _, findings = trials.verdict(check, name)
        # With w: 1 the election may also end a moment before the old primary steps down.
        assert {code} <= trials.codes(check, name) <= {code, "split-brain"}, findings
        detection.assert_detected(
            MUTANTS[name], {check: trials.findings(check, name)}, {f" {name}/": " shop/"}
        )

    def test_the_remedy_for_lost_writes_works(self, trials: Trials) -> None:
        database = only_database(trials, MUTANTS["mongodb-w1"])
        operators.await_primary(database, 60)
        [remedy] = re.findall(r"run (db\..*) on the primary", database.replication().loss_remedy)
        script = 'HOME=/dev/null /opt/legacy/bin/mongo --quiet -u admin -p "$MONGO_INITDB_ROOT_PASSWORD" --eval "$1"'
        primary = operators.primary_of(database)
        execute(
            trials.cluster.client,
            primary,
            database.namespace,
            ["sh", "-c", script, "sh", remedy],
            timeout=60,
        )
        assert database.is_synchronous()


class TestClients:
    """Each client on a standalone server, and on a replica set with a hidden, a delayed and an arbiter member."""

    @pytest.fixture(scope="class")
    @classmethod
    def trials(cls, run: Run) -> Iterator[Trials]:
        with run(MIXED, mongodb_setups.standalone()) as trials:
            yield trials

    @pytest.fixture(scope="class")
    @classmethod
    def mixed(cls, trials: Trials) -> PodDatabase:
        return only_database(trials, MIXED)

    @pytest.fixture(scope="class", params=CLIENTS)
    @classmethod
    def client(cls, trials: Trials, request: pytest.FixtureRequest) -> Iterator[str]:
        for setup in trials.setups:
            mongodb_setups.install(trials.cluster, str(setup.name), request.param)
        trials.cluster.run.secrets.discard(PASSWORD)
        yield request.param
        for setup in trials.setups:
            mongodb_setups.install(trials.cluster, str(setup.name), "pymongo")

    def test_an_arbiter_is_no_member_and_a_delay_is_no_fault(
        self, trials: Trials, mixed: PodDatabase
    ) -> None:
        assert (mixed.members(), mixed.voters) == (
            ["orders-0", "orders-1", "orders-3"],
            {"orders-2"},
        )
        verdict, findings = trials.verdict("AVL-DBS-001", mixed.namespace)
        assert (verdict, "orders-3 is delayed on purpose" in findings) == (Verdict.PASSED, True), (
            findings
        )
        assert trials.verdict("AVL-DBS-006", mixed.namespace)[0] == Verdict.PASSED

    def test_the_undo_step_drops_the_collections(self, trials: Trials, mixed: PodDatabase) -> None:
        command(mixed, {"create": "k8sha_left"}, "k8sha")
        assert database_names(mixed) == {"k8sha"}
        for _ in range(2):
            drop_journalled_tables(
                trials.cluster, json.loads(json.dumps(mixed.drop_tables_undo(["k8sha_left"])))
            )
        assert database_names(mixed) == set()

    def test_a_session_writes_to_the_primary_and_leaves_no_file(
        self, mixed: PodDatabase, client: str
    ) -> None:
        cluster, payload = mixed.cluster, bytes(range(256)) * 20
        with (
            closing(mixed.session("orders-0")) as primary,
            closing(mixed.session("orders-1")) as hidden,
        ):
            started = clock.now()
            assert primary.status().primary
            figure(
                f"MongoDB: the first response through {client} took {clock.now() - started:.1f} s"
            )
            replication = primary.replication()
            assert (replication.synchronous, replication.failover, replication.detection) == (
                False,
                False,
                5,
            )
            assert replication.setting.startswith("the implicit defaultWriteConcern is w: 1")
            primary.create("k8sha_test")
            assert int(primary.write("k8sha_test", 7, payload)) >= 1
            eventually(
                lambda: hidden.read("k8sha_test"), what="the write is replicated", timeout=60
            )
            with pytest.raises(SqlRefused, match=r"not (master|primary)"):
                hidden.write("k8sha_test", 8, b"")
            assert hidden.read("k8sha_test") == primary.read("k8sha_test") == [Record(7, payload)]
            assert isinstance(primary, MongoSession)
            # It is applied all the same.
            with pytest.raises(Inconclusive, match="did not confirm a write"):
                primary.run(
                    {
                        "insert": "k8sha_test",
                        "documents": [{}],
                        "writeConcern": {"w": 3, "wtimeout": 1},
                    },
                    "k8sha",
                )
            primary.drop("k8sha_test")
        assert (PASSWORD in cluster.run.secrets) == (client == "pymongo"), (
            "the password left the container"
        )
        files = "find /data /tmp -path /data/db -prune -o -type f -print"
        listed = execute(
            cluster.client, "orders-0", mixed.namespace, ["sh", "-c", files], timeout=60
        ).stdout
        assert sorted(Path(path).name for path in listed.split()) == ["configured", "keyfile"]

    @pytest.mark.usefixtures("client")
    def test_members_without_current_data_respond(self, mixed: PodDatabase) -> None:
        with (
            closing(mixed.session("orders-2")) as arbiter,
            closing(mixed.session("orders-3")) as delayed,
        ):
            assert not arbiter.status().holds_data
            assert (delayed.status().delayed, delayed.replication_problem()) == (True, "")

    @pytest.mark.usefixtures("client")
    def test_a_wrong_password_is_inconclusive_and_not_shown(self, mixed: PodDatabase) -> None:
        judge, wrong = Judge(), Login(password_file="/etc/secret/keyfile")
        database_replication.check_replication(
            [replace(mixed, login=wrong, only=frozenset({"orders-0"}))], judge
        )
        findings = serving_rig.format_findings(judge.findings)
        assert judge.conclude()[0] is Verdict.INCONCLUSIVE
        assert "rejected the password of the user admin" in findings
        assert "AnExampleKey" not in findings

    @pytest.mark.usefixtures("client")
    def test_a_standalone_server_with_tls_on_another_port(self, trials: Trials) -> None:
        database = only_database(trials, trials.setups[1])
        with closing(database.session("orders-0")) as session:
            assert (session.replication().mode, session.replication().failover) == (
                "a standalone server",
                False,
            )
            assert session.write("k8sha_test", 1, b"a") == ""
            session.drop("k8sha_test")


def test_each_shard_and_the_config_servers_are_a_database_and_mongos_is_none(run: Run) -> None:
    with run(SHARDED) as trials:
        databases = trials.databases(str(SHARDED.name))
        assert {str(database): database.members() for database in databases} == {
            f"MongoDB {SHARDED.name}/orders, shard orders-{number}": [f"orders-{number}"]
            for number in range(3)
        }
        config, shard, _ = (database for database in databases if isinstance(database, PodDatabase))
        for database in (config, shard):
            assert (database.lagging(5), database.replication().failover) == ({}, False)
        command(
            shard,
            {
                "createUser": "trials",
                "pwd": PASSWORD,
                "roles": ["clusterMonitor", "readWriteAnyDatabase"],
            },
        )
        with closing(replace(shard, login=Login("trials")).session("orders-1")) as session:
            with pytest.raises(
                SqlRefused, match=f"create a user on each shard with the roles {SHARD_ROLES}"
            ):
                session.create("k8sha_test")
            command(shard, {"updateUser": "trials", "roles": re.split(r", | and ", SHARD_ROLES)})
            session.create("k8sha_test")


DUMP = 'mongodump --quiet --host "$HOST" --username admin --password "$PASSWORD" --authenticationDatabase admin'
GOOD_DUMPS = {
    "archive-gzip": "",
    "archive": f"{DUMP} --archive=/dumps/1.archive",
    "directory": f"{DUMP} --oplog --out /dumps/1",
    "directory-gzip": f"{DUMP} --gzip --db shop --out /dumps/1",
    "tar-gzip": f"{DUMP} --out /tmp/backup-1; tar -czf /dumps/1.tar.gz -C /tmp backup-1",
}
BAD_DUMPS = {
    "empty": (f"{DUMP} --password wrong --archive | gzip > /dumps/1.archive.gz", "dump-empty"),
    "truncated": (
        f"{DUMP} --archive | head -c 100000 | gzip > /dumps/1.archive.gz",
        "dump-truncated",
    ),
    "truncated-file": (
        f"{DUMP} --out /dumps/1; truncate -s 50001 /dumps/1/shop/orders.bson",
        "restore-errors",
    ),
    "collection-missing": (
        f"{DUMP} --db shop --excludeCollection prices --out /dumps/1",
        "table-missing",
    ),
    "documents-missing": (f"{DUMP} --out /dumps/1; : > /dumps/1/shop/orders.bson", "rows-differ"),
}

DRILL = """
scenario: The primary of the replica set fails.
people: {operator: Ada, approver: Carla}
clusters: {east: {provider: kind, restore: ../restore.yaml}}
impact: disrupt
"""
PLAN = "databases: [{engine: MongoDB, namespace: mongodb-shop, name: checkout, selector: {app: orders}}]"


class TestDumpsAndDrills:
    SETUP = mongodb_setups.variant("mongodb-shop", list(CHECKS), path="/opt/legacy/bin")

    @pytest.fixture(scope="class")
    @classmethod
    def database(cls, run: Run) -> Iterator[PodDatabase]:
        with run(cls.SETUP) as trials:
            yield only_database(trials, cls.SETUP)

    @pytest.fixture(scope="class")
    @classmethod
    def plans(cls, database: PodDatabase, image: str) -> dict[str, ApplicationPlan]:
        """Runs the jobs, and then changes the source, as an application does after the night's dump."""
        orders = [
            {"_id": number, "item": f"item {number}", "total": number / 7} for number in range(5000)
        ]
        command(database, {"insert": "orders", "documents": orders}, "shop")
        command(database, {"insert": "prices", "documents": [{"price": 2.5}]}, "shop")
        clock.pause(dump_trials.PROVABLE_AFTER)
        jobs = dump_trials.DumpTrials(database.cluster, database.namespace)
        *_, cronjob = manifests.load([FIXTURES / "backup.yaml"], {"mongodb": image})
        scripts = GOOD_DUMPS | {name: script for name, (script, _) in BAD_DUMPS.items()}
        plans = {name: jobs.add(cronjob, name, script) for name, script in scripts.items()}
        jobs.run(*plans.values())
        updates = [{"q": {"_id": {"$lt": 500}}, "u": {"$set": {"paid": True}}, "multi": True}]
        command(database, {"update": "orders", "updates": updates}, "shop")
        command(database, {"insert": "reviews", "documents": [{"stars": 5}]}, "shop")
        return plans

    @pytest.fixture(scope="class")
    @classmethod
    def restores(cls, database, plans):
        jobs = dump_trials.DumpTrials(database.cluster, database.namespace)
        return dump_trials.concurrently(lambda name: jobs.restore(plans[name]), plans)

    @pytest.mark.parametrize("name", [*GOOD_DUMPS, *BAD_DUMPS])
    def test_only_a_whole_dump_restores(self, restores, name):
        judge = restores[name].result()
        findings = serving_rig.format_findings(judge.findings)
        assert dump_trials.codes(judge) == ({BAD_DUMPS[name][1]} if name in BAD_DUMPS else set()), (
            findings
        )
        if name in GOOD_DUMPS:
            assert re.search(
                r"all \d+ sampled rows from before the dump were restored", findings
            ), findings

    def test_a_drill_step_runs_the_trials_on_the_database_of_the_plan(
        self, database: PodDatabase, images: Images, tmp_path: Path
    ) -> None:
        (tmp_path / "restore.yaml").write_text(PLAN)
        step = (
            "steps: [{name: Trials, namespace: mongodb-shop, verify: [AVL-DBS-001, AVL-DBS-009]}]"
        )
        completed, _ = kind_drills.run(database.cluster, images, DRILL + step, tmp_path)
        assert (completed.code, "2 of 2 tests passed" in completed.stderr) == (0, True)
        [record] = tmp_path.glob("work/k8sha-out/drills/*/record.jsonl")
        lines = map(json.loads, record.read_text().splitlines())
        finding = [line["data"] for line in lines if line["kind"] == "result"][-1]["findings"][0]
        assert finding["subject"] == "MongoDB mongodb-shop/checkout"
        assert "was partitioned from its replicas" in finding["seen"]

    def test_a_drill_ledger_follows_the_failover(
        self, database: PodDatabase, images: Images, tmp_path: Path
    ) -> None:
        (tmp_path / "restore.yaml").write_text(PLAN)
        rest = f"""
objectives: {{rto: 2m, rpo: 0s}}
ledger: {{database: true, namespace: mongodb-shop, name: checkout}}
steps:
- name: Freeze the primary
  experiment:
    action: freeze
    pods: {{namespaces: [mongodb-shop], names: [{operators.await_primary(database, 60)}]}}
    accept: [foreign]
"""
        completed, _ = kind_drills.run(database.cluster, images, DRILL + rest, tmp_path)
        assert (completed.code, "service back" in completed.stderr) == (0, True)
        assert "RPO <= 0 s, measured [0, 0] s" in completed.stdout

    def test_a_drill_names_the_database_that_has_no_primary(
        self, database: PodDatabase, images: Images, tmp_path: Path
    ) -> None:
        """When both replicas are lost, the primary steps down."""
        (tmp_path / "restore.yaml").write_text(PLAN)
        replicas = sorted(set(database.members()) - {operators.await_primary(database, 60)})
        rest = f"""
objectives: {{rto: 25s, rpo: excluded}}
ledger: {{database: true, namespace: mongodb-shop}}
steps:
- name: Freeze both replicas
  experiment:
    action: freeze
    pods: {{namespaces: [mongodb-shop], names: {replicas}}}
    blastRadius: 100%
    accept: [budget, foreign]
"""
        completed, result = kind_drills.run(database.cluster, images, DRILL + rest, tmp_path)
        assert completed.code == 1
        assert result.end.diagnosis
        cause = result.end.diagnosis.causes[0]
        assert (cause.reason, cause.subject) == ("NoPrimary", "MongoDB mongodb-shop/checkout")
        assert "k8sha" not in database_names(database)
