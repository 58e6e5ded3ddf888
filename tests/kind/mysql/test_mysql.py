"""The database checks on real servers: MySQL with asynchronous replicas, Group Replication, and MariaDB Galera. The
restore of their dumps."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import closing
from dataclasses import replace

import pytest

from pytest_k8sha.api.cluster import Cluster
from pytest_k8sha.checks import mutants
from pytest_k8sha.checks.availability.stateful import database_replication
from pytest_k8sha.checks.mutants import Mutant
from pytest_k8sha.clusters.kube import manifests
from pytest_k8sha.core.verdicts.judge import Judge
from pytest_k8sha.core.wait import eventually
from pytest_k8sha.experiments.backups.plan import ApplicationPlan
from pytest_k8sha.experiments.databases.engine import Login, Server
from pytest_k8sha.experiments.databases.operators import await_primary
from pytest_k8sha.experiments.databases.pod_database import PodDatabase, drop_journalled_tables
from pytest_k8sha.experiments.writes.data_loss.stores import SqlRefused
from pytest_k8sha.experiments.writes.data_loss.writes import Record
from pytest_k8sha.systems.mysql import SYSTEM
from pytest_k8sha.systems.mysql.client import CONNECT, MysqlClient
from tests import detection
from tests.kind.databases import database_trials, dump_trials
from tests.kind.databases.database_trials import Trials
from tests.kind.serving_rig import format_findings, verdict
from tests.matrix import Matrix

REPLICAS = database_trials.good("mysql-replicas", "replicas")
GROUP = database_trials.good("mysql-group", "group-replication")
GALERA = database_trials.good("mysql-galera", "galera")
GOOD = [REPLICAS, GROUP, GALERA]
SETUPS = {
    setup.name: setup
    for setup in (*GOOD, *mutants.of_system(SYSTEM).values())
    if setup.suite in {"", "trials"}
}

CODES = {
    "mysql-skip-replica-start": {"replication-not-restarted"},
    "mysql-writable-replica": {"replica-writable"},
    "mariadb-unsynced-commits": {"writes-lost"},
    "galera-ignores-split-brain": {"split-brain", "writes-lost"},
}
NEED_FAILOVER = {"AVL-DBS-003", "AVL-DBS-008", "AVL-DBS-009", "AVL-DBS-010", "AVL-DBS-011"}

each_good_setup = pytest.mark.parametrize("setup", GOOD, ids=lambda setup: setup.name)


@pytest.fixture(scope="module")
def server_images() -> dict[str, str]:
    return {product: database_trials.image("mysql", product) for product in ("mysql", "mariadb")}


@pytest.fixture(scope="module")
def trials(
    three_nodes: Cluster, server_images: dict[str, str], tmp_path_factory: pytest.TempPathFactory
) -> Iterator[Trials]:
    folder, setups = tmp_path_factory.mktemp("mysql"), list(SETUPS.values())
    with database_trials.running(
        three_nodes, SYSTEM.fixtures, setups, server_images, folder
    ) as running:
        yield running


def database(trials: Trials, setup: Mutant) -> PodDatabase:
    [found] = trials.databases(setup.name)
    assert isinstance(found, PodDatabase)
    return found


def query(found: PodDatabase, member: str, *statements: str) -> list[str]:
    """Returns the first column of the last statement's rows."""
    server = Server(found.cluster, found.namespace, member, found.container(member))
    with MysqlClient.of(server, CONNECT, 60) as sql:
        results = [sql(statement) for statement in statements]
    return [row[0] for row in results[-1][1:]]


@pytest.mark.parametrize(("check", "name"), database_trials.pairs(list(SETUPS.values())))
def test_verdict(check: str, name: str, trials: Trials, matrix: Matrix) -> None:
    result, text = trials.verdict(check, name)
    if name in CODES:
        matrix.put(check, f"trials/{name}", result)
        assert trials.codes(check, name) == CODES[name], text
        detection.assert_detected(
            SETUPS[name], {check: trials.findings(check, name)}, {f" {name}/": " shop/"}
        )
    elif name == REPLICAS.name and check in NEED_FAILOVER:
        assert trials.codes(check, name) == {"no-failover"}, text
    elif name == GALERA.name and check == "AVL-DBS-006":
        assert (result, "every member is a primary" in text) == ("not evaluated", True), text
    else:
        matrix.put(check, "trials/good", result)
        assert result == "passed", text


@each_good_setup
def test_no_schema_is_left(setup: Mutant, trials: Trials) -> None:
    """The trials have dropped theirs, and the journal's undo step drops those of a killed run."""
    found = database(trials, setup)
    primary, schemas = await_primary(found), "SHOW DATABASES LIKE 'k8sha%'"
    assert query(found, primary, schemas) == []
    with closing(found.session(primary)) as session:
        session.create("k8sha_left")
        for _ in range(2):
            session.write("k8sha_left", 7, b"\x00'\n")
        assert session.read("k8sha_left") == 2 * [Record(7, b"\x00'\n")]  # a duplicate is stored
    assert query(found, primary, schemas) == ["k8sha_left"]
    step = found.drop_tables_undo(["k8sha_left"])
    drop_journalled_tables(trials.cluster, step)
    assert query(found, primary, schemas) == []


@pytest.mark.parametrize("name", [REPLICAS.name, "mysql-writable-replica"])
def test_root_leaves_no_errant_transaction(name: str, trials: Trials) -> None:
    """Without super_read_only, both replicas would accept a write of root. Neither has one from the trials either."""
    found, table = database(trials, SETUPS[name]), "k8sha_errant"
    query(found, "orders-1", "SET GLOBAL super_read_only = OFF")
    with found.temporary_tables([table]), closing(found.session("orders-1")) as session:
        with pytest.raises(
            SqlRefused, match="error 1048" if name == REPLICAS.name else "is not a primary"
        ):
            session.write(table, 0, b"k8sha")
        with pytest.raises(SqlRefused, match="is not a primary"):
            session.drop(table)
        assert session.read(table) == []
    assert query(found, "orders-1", "SELECT LOCATE(@@server_uuid, @@gtid_executed)") == ["0"]


def test_a_trial_leaves_no_errant_transaction_on_a_mariadb_replica(trials: Trials) -> None:
    """MariaDB has no super_read_only. The replica logs only its own transactions."""
    setup = SETUPS["mariadb-unsynced-commits"]
    assert trials.findings("AVL-DBS-002", setup.name)
    assert query(database(trials, setup), "orders-1", "SELECT @@gtid_binlog_pos") == [""]


def test_root_cannot_write_to_a_read_only_galera_member(trials: Trials) -> None:
    found, table = database(trials, GALERA), "k8sha_read_only"
    with found.temporary_tables([table]), closing(found.session("orders-2")) as session:
        query(found, "orders-2", "SET GLOBAL read_only = ON")
        with pytest.raises(SqlRefused, match="error 1048"):
            session.write(table, 0, b"k8sha")
        query(found, "orders-2", "SET GLOBAL read_only = OFF")
        session.write(table, 1, b"k8sha")
        assert session.read(table) == [Record(1, b"k8sha")]


def test_a_named_channel_makes_mariadb_a_replica(trials: Trials) -> None:
    found = database(trials, GALERA)
    query(found, "orders-2", "CHANGE MASTER 'other' TO MASTER_HOST = 'orders-write'")
    status = found.statuses()[0]["orders-2"]
    query(found, "orders-2", "RESET SLAVE 'other' ALL")
    assert not status.primary
    assert (
        "it is a replica of orders-write, and read_only is OFF; run SET GLOBAL read_only=ON"
        in status.writable_replica
    )


def test_a_delayed_replica_is_no_fault(trials: Trials) -> None:
    found, judge = database(trials, REPLICAS), Judge(rule="AVL-DBS-001")

    def delay(seconds: int) -> None:
        query(
            found,
            "orders-2",
            "STOP REPLICA",
            f"CHANGE REPLICATION SOURCE TO SOURCE_DELAY={seconds}",
            "START REPLICA",
        )

    delay(3600)
    database_replication.check_replication([database(trials, REPLICAS)], judge)
    delay(0)
    assert verdict(judge.findings) == "passed", format_findings(judge.findings)
    assert "orders-2 is delayed on purpose" in format_findings(judge.findings)


def test_the_remedy_for_lost_writes_makes_replication_semi_synchronous(trials: Trials) -> None:
    found = database(trials, REPLICAS)
    assert (found.replication().mode, found.is_synchronous()) == ("asynchronous replication", False)
    for replica in ("orders-1", "orders-2"):
        query(
            found,
            replica,
            "SET GLOBAL rpl_semi_sync_replica_enabled=ON",
            "STOP REPLICA",
            "START REPLICA",
        )
    settings = ("enabled=ON", "wait_point=AFTER_SYNC", "timeout=600000")
    query(
        found, "orders-0", *(f"SET GLOBAL rpl_semi_sync_source_{setting}" for setting in settings)
    )
    assert not any(found.lagging(30).values())
    replication = found.replication()
    assert replication.synchronous
    assert replication.mode == "semi-synchronous replication that turns asynchronous after 600 s"
    assert "rpl_semi_sync_source_timeout=600000" in replication.setting


def test_several_primaries_of_one_group_are_no_split_brain(trials: Trials) -> None:
    found = database(trials, GROUP)
    query(found, await_primary(found), "SELECT group_replication_switch_to_multi_primary_mode()")
    eventually(
        lambda: sum(s.primary for s in found.statuses()[0].values()) == 3,
        what="three primaries",
        timeout=60,
    )
    again = Trials(trials.cluster, [GROUP], trials.folder, trials.within)
    for check in ("AVL-DBS-001", "AVL-DBS-009"):
        result, text = again.verdict(check, GROUP.name)
        assert result == "passed", text
    assert "by one group of primaries at a time" in text


@pytest.mark.parametrize("setup", [REPLICAS, GALERA], ids=lambda setup: setup.name)
def test_a_wrong_password_is_inconclusive(setup: Mutant, trials: Trials) -> None:
    judge = Judge(rule="AVL-DBS-001")
    database_replication.check_replication(
        [replace(database(trials, setup), login=Login(password_env="DOMAIN"))], judge
    )
    text = format_findings(judge.findings)
    assert verdict(judge.findings) == "inconclusive"
    assert "Access denied for user 'root'@'localhost'" in text
    assert "password_env" in text
    assert "svc.cluster.local" not in text
    assert "only-for-this-example" not in text


SHOP = (
    "CREATE DATABASE shop",
    "USE shop",
    (
        "CREATE TABLE items (id INT PRIMARY KEY, name TEXT, price DECIMAL(8, 2), weight FLOAT, picture BLOB, "
        "tags JSON, added TIMESTAMP(3) NULL)"
    ),
    (
        "INSERT INTO items WITH RECURSIVE n (i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < 75) "
        "SELECT a.i * 100 + b.i, CONCAT('caf', _utf8mb4 X'c3a9', a.i), a.i / 7, b.i / 7e0, X'00ff0a27', "
        "JSON_ARRAY(a.i), IF(b.i % 2, NOW(3), NULL) FROM n AS a, n AS b"
    ),
    "CREATE TABLE `it's a``name` (`a;b` INT PRIMARY KEY)",
    "INSERT INTO `it's a``name` VALUES (1)",
    "CREATE VIEW cheap AS SELECT id FROM items WHERE price < 1",
)
"""More rows than are sampled."""

MYSQLDUMP = "mysqldump --host=orders-primary --user=root --single-transaction"
MARIADB_DUMP = "mariadb-dump --host=orders-write --user=root --single-transaction"
JOBS = {
    "mysql": (REPLICAS, "", set()),
    "empty": (
        REPLICAS,
        f"{MYSQLDUMP} --password=wrong -A | gzip > /dumps/all.sql.gz",
        {"dump-empty"},
    ),
    "truncated": (
        REPLICAS,
        f"{MYSQLDUMP} shop | head -n -12 | gzip > /dumps/shop.sql.gz",
        {"dump-truncated"},
    ),
    "mariadb": (
        GALERA,
        f"{MARIADB_DUMP} --all-databases --flush-privileges > /dumps/all.sql",
        set(),
    ),
    "tar": (
        GALERA,
        f"cd /tmp; {MARIADB_DUMP} shop > shop.sql; tar -czf /dumps/shop.tgz shop.sql",
        set(),
    ),
    "rejected": (
        GALERA,
        f"{MARIADB_DUMP} shop | sed 's/^(102,/(101,/' > /dumps/shop.sql",
        {"restore-errors"},
    ),
}
"""The set-up and the script of each job, and the cause codes."""


@pytest.fixture(scope="module")
def plans(trials: Trials, server_images: dict[str, str]) -> dict[str, ApplicationPlan]:
    plans: dict[str, ApplicationPlan] = {}
    for setup, product in ((REPLICAS, "mysql"), (GALERA, "mariadb")):
        query(database(trials, setup), "orders-0", *SHOP)
        [cronjob] = manifests.load(
            [SYSTEM.fixtures / "backup.yaml"], {"mysql": server_images[product]}
        )
        jobs = dump_trials.DumpTrials(trials.cluster, setup.name)
        added = {
            name: jobs.add(cronjob, name, script)
            for name, (of, script, _) in JOBS.items()
            if of is setup
        }
        jobs.run(*added.values())
        plans |= added
    return plans


@pytest.fixture(scope="module")
def restores(plans, trials):
    def restore(job):
        return dump_trials.DumpTrials(trials.cluster, plans[job].namespace).restore(plans[job])

    return dump_trials.concurrently(restore, plans)


@pytest.mark.parametrize("job", JOBS)
def test_stored_dump(job, restores):
    codes, judge = JOBS[job][2], restores[job].result()
    text = format_findings(judge.findings)
    assert dump_trials.codes(judge) == codes, text
    assert ("all 5625 rows are equal" in text and "all 1 rows are equal" in text) is (not codes), (
        text
    )
    assert "Duplicate entry" not in text
