"""RST-PGR-001 and the drill step `recover`, with the real PostgreSQL, barman-cloud, pgBackRest and MinIO.

Every recovery has credentials that can only read, while the primary still runs on this machine.
"""

from __future__ import annotations

import gzip
import json
import os
import secrets
import selectors
import shutil
import signal
import socket
import sys
from contextlib import closing
from datetime import datetime
from pathlib import Path
from types import SimpleNamespace

import psutil
import pytest

from pytest_k8sha.checks import mutants
from pytest_k8sha.core import clock
from pytest_k8sha.core.model import Verdict
from pytest_k8sha.core.runtime import processes
from pytest_k8sha.core.verdicts.judge import Judge
from pytest_k8sha.core.wait import eventually
from pytest_k8sha.experiments.backups import plan, real_restores
from pytest_k8sha.systems.postgres import SYSTEM
from pytest_k8sha.systems.postgres.recovery.checks import check_recovery
from tests import detection
from tests.integration.helpers.postgres_archive import (
    DENIED_WAL,
    READER_SECRET,
    SERVER,
    TOOLS,
    Primary,
    backup_store,
)
from tests.integration.helpers.s3 import use_credentials

CHECK = "RST-PGR-001"
MUTANTS = {
    mutant.name: mutant
    for mutant in mutants.load([SYSTEM.fixtures / "mutants" / "postgres-recovery"]).values()
}
# These need one tool or a plan of their own, so each has its own test.
SEPARATE_MUTANTS = {"pg-only-wal", "pg-order-lost", "pg-short-rto", "pg-value-changed"}
ALL_ORDERS = "SELECT count(*) = 4 FROM orders"
K8SHA = Path(sys.executable).with_name("k8sha")
PRODUCTION_SETTINGS = """
ssl = on
ssl_cert_file = '/controller/certificates/server.crt'
shared_preload_libraries = 'pgaudit'
unix_socket_directories = '/controller/run'
"""

both_tools = pytest.mark.parametrize("tool", TOOLS)


@pytest.fixture(scope="module")
def store():
    with backup_store() as running:
        yield running


@pytest.fixture(scope="module")
def peer():
    """A socket that the subscription and the foreign server of the database name."""
    with socket.create_server(("127.0.0.1", 0)) as listener:
        yield listener


@pytest.fixture(scope="module")
def production(store, peer):
    """A database with a tablespace, a linked pg_wal and a locale of its own. It fails over after its base backups."""
    port = peer.getsockname()[1]
    with closing(Primary(store, "live")) as primary:
        folder = primary.folder
        primary.run("localedef", "-f", "UTF-8", "-i", "en_US", folder / "en_US.UTF-8")
        primary.run("mkdir", folder / "space", folder / "late")
        primary.create("--data-checksums", "--wal-segsize=1", f"--waldir={folder}/wal")
        primary.sql(
            f"CREATE TABLESPACE space LOCATION '{folder}/space'",
            "CREATE TABLE orders (id int PRIMARY KEY) TABLESPACE space",
            "CREATE TABLE notes AS SELECT 'original note' AS note",
            "INSERT INTO orders VALUES (1)",
            "UPDATE pg_database SET datcollate = 'en_US.UTF-8' WHERE datname = 'template1'",
            "CREATE EXTENSION postgres_fdw",
            f"CREATE SERVER peer FOREIGN DATA WRAPPER postgres_fdw OPTIONS (host '127.0.0.1', port '{port}')",
            "CREATE USER MAPPING FOR postgres SERVER peer",
            "CREATE FOREIGN TABLE remote (id int) SERVER peer",
            f"CREATE SUBSCRIPTION s CONNECTION 'host=127.0.0.1 port={port}' PUBLICATION p WITH (connect = false)",
            "ALTER SUBSCRIPTION s ENABLE",
            "BEGIN; INSERT INTO notes VALUES ('prepared'); PREPARE TRANSACTION 'pending'",
        )
        primary.start_archiving()
        with (primary.data / "postgresql.auto.conf").open("a") as file:
            file.write(PRODUCTION_SETTINGS)
        primary.back_up()

        middle = primary.archive("INSERT INTO orders VALUES (2)")
        after_second_order = primary.sql("SELECT to_json(now()) #>> '{}'")
        primary.archive("INSERT INTO orders VALUES (3)")
        primary.fail_over()
        before_last_order = clock.epoch()
        last = primary.archive("INSERT INTO orders VALUES (4)")
        store.copy("live", "good")

        yield SimpleNamespace(
            primary=primary,
            middle=middle,
            last=last,
            after_second_order=after_second_order,
            before_last_order=before_last_order,
        )


class BackupCopy:
    """A copy of one tool's backups that a test may damage, and its restore plan."""

    def __init__(self, store, tool, production):
        self.store = store
        self.tool = tool
        self.production = production
        # The path is too long for a socket, and has characters that a shell would interpret.
        self.workdir = store.folder / f"it's 100% {secrets.token_hex(40)}"
        self.workdir.mkdir()
        self.copy("good", secrets.token_hex(4))

    def copy(self, source, prefix):
        self.prefix = prefix
        self.store.copy(f"{source}/{self.tool}", f"{prefix}/{self.tool}")
        self.entry = self.store.plan_entry(self.tool, prefix) | {"query": ALL_ORDERS}

    def keys(self, part):
        keys = [
            key
            for key in self.store.objects(self.prefix)
            if part in key and f"/{self.tool}/" in key
        ]
        assert keys
        return keys

    def delete(self, part):
        for key in self.keys(part):
            self.store.delete(key)

    def edit(self, part, change):
        key = self.keys(part)[0]
        content = change(gzip.decompress(self.store.get(key)))
        self.store.put(key, gzip.compress(content, 1))

    def write_plan(self, **sections):
        path = self.store.folder / f"{self.prefix}.yaml"
        path.write_text(
            json.dumps(
                {"postgres": {"workdir": str(self.workdir), "backups": [self.entry]}, **sections}
            )
        )
        return path

    def write_drill(self, folder):
        step = {"name": "recover", "recover": {"plan": str(self.write_plan()), "backup": SERVER}}
        drill = {
            "scenario": "The database is lost",
            "people": {"operator": "Ada", "approver": "Bo"},
            "steps": [step],
        }
        path = folder / "database.drill.yaml"
        path.write_text(json.dumps(drill))
        return path

    def check(self, **sections):
        judge = Judge()
        check_recovery(SimpleNamespace(name="prod"), plan.load(self.write_plan(**sections)), judge)

        assert list(self.workdir.iterdir()) == []
        assert self.processes() == []
        assert READER_SECRET not in str(judge.findings)
        return judge

    def processes(self):
        running = psutil.process_iter(["cwd", "cmdline"])
        return [
            process
            for process in running
            if (process.info["cwd"] or "").startswith(str(self.workdir))
        ]


@pytest.fixture
def tool():
    return "pgbackrest"


@pytest.fixture
def backup(store, production, tool, monkeypatch):
    use_credentials(monkeypatch, store.credentials())
    return BackupCopy(store, tool, production)


def assert_verdict(judge, expected):
    verdict, reason = judge.conclude()
    assert verdict is expected, reason


def assert_only_failure(judge, mutant):
    detection.assert_detected(MUTANTS[mutant], {CHECK: judge})
    assert len(detection.failures(judge)) == 1


def was_contacted(listener):
    with selectors.DefaultSelector() as selector:
        selector.register(listener, selectors.EVENT_READ)
        return bool(selector.select(0))


@both_tools
def test_a_good_archive_is_recovered_to_its_last_commit(backup, production, peer):
    backup.entry["source"] = {"kind": "StatefulSet", "namespace": "shop", "name": "db"}
    backup.entry["query"] += """ WHERE current_setting('archive_mode') = 'off'
        AND current_setting('listen_addresses') = ''
        AND (SELECT pg_tablespace_location(oid) FROM pg_tablespace WHERE spcname = 'space') LIKE '%/tablespaces/%'"""

    judge = backup.check()

    assert_verdict(judge, Verdict.PASSED)
    (row,) = judge.tables[real_restores.TABLE]
    assert (row["cluster"], row["kind"], row["name"], row["verdict"]) == (
        "prod",
        "StatefulSet",
        "db",
        "passed",
    )
    assert datetime.fromisoformat(row["recovered_to"]).timestamp() >= int(
        production.before_last_order
    )
    assert 0 < row["rpo"] < clock.epoch() - production.before_last_order
    assert row["duration"] > 0
    assert not was_contacted(peer)


def damage(backup, mutant):
    production = backup.production
    store = backup.store
    match mutant:
        case "pg-wal-segment-missing":
            backup.delete(production.middle)
        case "pg-timeline-history-missing":
            backup.delete("00000002.history")
        case "pg-last-segment-damaged":
            backup.edit(production.last, lambda wal: wal[:200] + b"\xff" * 16 + wal[216:])
        case "pg-base-backup-truncated":
            sizes = store.objects(backup.prefix)
            largest = max(sizes, key=sizes.get)
            store.put(largest, store.get(largest)[: sizes[largest] // 2])
        case "pg-archiving-stopped":
            backup.delete("/00000002")
            backup.entry |= {
                "never_idle": True,
                "max_age": int(clock.epoch() - production.before_last_order),
            }
        case "pg-wal-never-archived":
            backup.delete("/0000000")
        case "pg-wrong-server-name":
            backup.entry = store.plan_entry(backup.tool, backup.prefix, server="shop-restored")
        case "pg-stale-timeline":
            folder = backup.keys("00000002.history")[0].rpartition("/")[0]
            store.put(f"{folder}/00000003.history", b"1\t0/1000A0\tno recovery target specified\n")
        case "pg-target-after-last-commit":
            backup.entry["target_time"] = clock.wall().isoformat()


@both_tools
@pytest.mark.parametrize("name", sorted(MUTANTS.keys() - SEPARATE_MUTANTS))
def test_a_defect_fails_with_its_cause(backup, name):
    """The plan has no query that could reveal the defect."""
    del backup.entry["query"]
    damage(backup, name)

    judge = backup.check()

    detection.assert_detected(MUTANTS[name], {CHECK: judge})
    assert [row["verdict"] for row in judge.tables[real_restores.TABLE]] == ["failed"]


@pytest.mark.parametrize("tool", ["barman"])
def test_a_changed_value_in_a_valid_tar_file_fails(backup, production):
    """The command in the remedy works on a primary without the extension amcheck."""
    backup.edit("data.tar", lambda tar: tar.replace(b"original note", b"modified note"))

    judge = backup.check()

    assert_only_failure(judge, "pg-value-changed")
    command = judge.findings[0].remedy.split("`")[1]
    production.primary.run(*command.split())


@pytest.mark.parametrize("tool", ["barman"])
def test_wal_without_a_base_backup_fails(backup):
    backup.delete("/base/")

    assert_only_failure(backup.check(), "pg-only-wal")


@pytest.mark.parametrize(
    ("deleted", "code"), [("/backup.info", "no-base-backup"), ("/backup/", "wrong-server-name")]
)
def test_a_stanza_without_backup_info_must_be_created_again(backup, deleted, code):
    """pgBackRest takes no backup into such a stanza."""
    backup.delete(deleted)

    (finding,) = backup.check().findings

    assert finding.code == code
    assert "stanza-create" in finding.remedy


@both_tools
def test_a_target_time_needs_no_later_wal(backup, production):
    backup.store.put(backup.keys(production.last)[0], b"not gzip")
    backup.entry |= {
        "target_time": production.after_second_order,
        "query": "SELECT max(id) = 2 FROM orders",
    }

    assert_verdict(backup.check(), Verdict.PASSED)


@both_tools
def test_a_denied_download_is_not_the_end_of_the_archive(backup):
    backup.copy("good", DENIED_WAL)

    judge = backup.check()

    assert_verdict(judge, Verdict.INCONCLUSIVE)
    assert backup.production.last in judge.findings[0].seen


@both_tools
def test_wrong_credentials_are_not_a_failed_backup(backup, store, monkeypatch):
    use_credentials(monkeypatch, store.credentials(secret="outdated"))

    assert_verdict(backup.check(), Verdict.INCONCLUSIVE)


@both_tools
def test_a_truncated_wal_file_is_not_an_error_of_the_store(backup, store, production):
    (key,) = backup.keys(production.middle)
    store.put(key, store.get(key)[:100])

    assert detection.codes(backup.check()) == ["wal-damaged"]


@pytest.fixture(scope="module")
def idle_since(store):
    """Backs up a database with the defaults of initdb, to which nothing is written afterwards."""
    with closing(Primary(store, "idle")) as primary:
        primary.create()
        primary.sql("CREATE TABLE notes AS SELECT 'original note' AS note")
        primary.start_archiving()
        primary.back_up()
        return clock.wall()


@pytest.fixture
def idle_backup(backup, idle_since):
    backup.copy("idle", secrets.token_hex(4))
    del backup.entry["query"]
    return backup


def test_an_idle_database_passes_with_a_recent_base_backup(idle_backup):
    assert_verdict(idle_backup.check(), Verdict.PASSED)


@pytest.mark.parametrize("tool", ["barman"])
def test_an_idle_database_cannot_be_recovered_to_the_end_of_its_backup(idle_backup, idle_since):
    """https://github.com/cloudnative-pg/cloudnative-pg/issues/5571"""
    idle_backup.entry["target_time"] = idle_since.isoformat()

    assert detection.codes(idle_backup.check()) == ["target-not-reached"]


@pytest.mark.parametrize("tool", ["barman"])
def test_a_changed_value_fails_without_data_checksums(idle_backup, store):
    """Barman ignores the CRC of the gzip file, and pg_amcheck accepts the row."""
    (key,) = idle_backup.keys("data.tar")
    trailer = store.get(key)[-8:]
    idle_backup.edit("data.tar", lambda tar: tar.replace(b"original note", b"modified note"))
    store.put(key, store.get(key)[:-8] + trailer)

    assert detection.codes(idle_backup.check()) == ["base-backup-damaged"]


def test_a_source_without_a_system_identifier_passes_only_with_a_query_of_its_data(backup):
    backup.entry["source"] = {"kind": "StatefulSet", "namespace": "shop", "name": "db"}
    del backup.entry["query"]
    assert backup.check().conclude()[0] is Verdict.INCONCLUSIVE

    backup.entry["query"] = "SELECT count(*) > 0 FROM pg_class"
    assert backup.check().conclude()[0] is Verdict.INCONCLUSIVE

    backup.entry["query"] = ALL_ORDERS
    assert backup.check().conclude()[0] is Verdict.PASSED


def test_a_false_query_fails(backup):
    backup.entry["query"] = "SELECT count(*) = 5 FROM orders"

    assert_only_failure(backup.check(), "pg-order-lost")


def test_a_recovery_that_exceeds_the_rto_fails(idle_backup):
    assert_only_failure(idle_backup.check(objectives={"rto": 0.01}), "pg-short-rto")


def test_a_foreign_table_reaches_no_server(backup, peer):
    backup.entry["query"] = "SELECT count(*) > 0 FROM remote"

    judge = backup.check()

    assert_verdict(judge, Verdict.INCONCLUSIVE)
    assert "08001" in judge.findings[0].seen
    assert not was_contacted(peer)


def test_a_tablespace_in_the_wal_is_not_written_outside_the_folder(backup, production):
    late = production.primary.folder / "late"
    segment = production.primary.archive(
        f"CREATE TABLESPACE late LOCATION '{late}'", "DROP TABLESPACE late"
    )
    backup.copy("live", "late")
    modified = late.stat().st_mtime_ns

    judge = backup.check()

    assert_verdict(judge, Verdict.INCONCLUSIVE)
    assert segment in judge.findings[0].seen
    assert late.stat().st_mtime_ns == modified


def test_a_missing_major_version_is_not_evaluated(backup, tmp_path):
    backup.entry["bindir"] = str(tmp_path)

    assert_verdict(backup.check(), Verdict.NOT_EVALUATED)


@both_tools
def test_a_backup_that_fits_only_compressed_is_refused_before_the_download(backup, monkeypatch):
    unpacked = []

    def disk_usage(_):
        unpacked.extend(backup.workdir.glob("*/data/*"))
        return SimpleNamespace(free=(256 + 15) * 2**20)

    monkeypatch.setattr(shutil, "disk_usage", disk_usage)

    assert_verdict(backup.check(), Verdict.INCONCLUSIVE)
    assert unpacked == []


def run_command(plan_file, folder):
    command = [
        K8SHA,
        "run",
        CHECK,
        "--cluster=lab=local,nodes=1",
        "--",
        "--k8sha-restore",
        plan_file,
    ]
    env = {**os.environ, "K8SHA_STATE": str(folder / "state")}
    return processes.run(command, cwd=folder, env=env, timeout=600, check=False)


@pytest.mark.parametrize("tool", ["barman"])
def test_a_backup_without_any_checksum_is_inconclusive(backup, store, tmp_path):
    with closing(Primary(store, "unchecked")) as primary:
        primary.create()
        primary.start_archiving()
        primary.back_up(gzip=False)
    backup.copy("unchecked", secrets.token_hex(4))
    del backup.entry["query"]

    result = run_command(backup.write_plan(), tmp_path)

    assert result.code == 1, result.stdout + result.stderr
    assert "inconclusive" in result.stdout
    assert "checksums" in result.stdout


def test_a_listed_backup_that_is_not_recovered_prevents_a_pass(backup, tmp_path):
    unsupported = {"destinationPath": "gs://ledgers/pg", "serverName": "ledger"}
    entries = [backup.entry, {"name": "ledger", "barman": unsupported}]
    plan_file = backup.write_plan(postgres={"workdir": str(backup.workdir), "backups": entries})

    result = run_command(plan_file, tmp_path)

    assert result.code == 1, result.stdout + result.stderr
    assert "inconclusive" in result.stdout
    assert "ledger" in result.stdout


def test_a_drill_without_a_cluster_records_the_restore(backup, tmp_path):
    command = [K8SHA, "drill", "run", backup.write_drill(tmp_path), "--out", tmp_path / "out"]

    result = processes.run(command, cwd=tmp_path, timeout=600, check=False)

    assert result.code == 0, result.stdout + result.stderr
    (record,) = tmp_path.glob("out/**/record.jsonl")
    restores = []
    for line in record.read_text().splitlines():
        restores += json.loads(line)["data"].get(real_restores.STEP_FIELD, [])
    assert [(row["name"], row["verdict"]) for row in restores] == [(SERVER, "passed")]


@both_tools
@pytest.mark.parametrize("running", ["restore_command.sh", "pg_sleep"])
def test_no_server_and_no_data_survive_sigkill_and_recover(backup, tmp_path, running):
    backup.entry["query"] = "SELECT pg_sleep(600) IS NULL"
    env = {**os.environ, "K8SHA_STATE": str(tmp_path / "state")}
    log = tmp_path / "log"
    drill = processes.start(
        [K8SHA, "drill", "run", backup.write_drill(tmp_path)],
        cwd=tmp_path,
        env=env,
        log=log,
        die_with_parent=True,
    )

    def is_running():
        if drill.code is not None:
            pytest.fail(log.read_text())
        return any(running in str(process.info["cmdline"]) for process in backup.processes())

    try:
        eventually(is_running, what=f"{running} runs", timeout=300, interval=0.05, growth=1.0)
    finally:
        drill.signal(signal.SIGKILL)
        drill.wait(30)
    eventually(lambda: not backup.processes(), what="the server has exited", timeout=60)
    assert list(backup.workdir.iterdir())

    processes.run([K8SHA, "recover"], env=env, timeout=300)

    assert list(backup.workdir.iterdir()) == []
