"""The decisions of a PostgreSQL recovery that need no server: its plan, the end of the WAL, and the age of the data."""

from __future__ import annotations

from pathlib import Path
from types import SimpleNamespace

import pytest
from pydantic import ValidationError

from pytest_k8sha.core.model import Verdict
from pytest_k8sha.models.backups.objects import ClusterObjects
from pytest_k8sha.systems.postgres.recovery import data_directory, pgbackrest
from pytest_k8sha.systems.postgres.recovery.archive import WAL_OBJECT, BaseBackup
from pytest_k8sha.systems.postgres.recovery.diagnosis import WalReplay, find_defect
from pytest_k8sha.systems.postgres.recovery.plan import (
    PgBackRestPlan,
    PostgresBackupPlan,
    PostgresPlan,
)
from pytest_k8sha.systems.postgres.recovery.procedure import PostgresRecovery
from pytest_k8sha.systems.postgres.recovery.verdicts import PostgresBackup
from pytest_k8sha.systems.postgres.recovery.workspace import Workspace
from tests.detection import codes

STORE = {"destinationPath": "s3://backups", "serverName": "pg"}
SOURCE = {"namespace": "shop", "name": "pg"}
HAS_ORDERS = "SELECT count(*) > 0 FROM orders"


def segments(text):
    """Returns the names for words such as 1:254, a timeline and a position."""
    names = []
    for word in text.split():
        timeline, number = map(int, word.split(":"))
        names.append(f"{timeline:08X}{number // 256:08X}{number % 256:08X}")
    return names


@pytest.mark.parametrize(
    ("uploaded", "requested", "expected"),
    [
        ("1:254 1:255 1:256", "1:254 1:255 1:256 1:257", None),
        ("1:7 1:254", "1:254 1:255", None),
        ("1:254 1:255 1:257", "1:254 1:255 1:256", "wal-missing"),
        ("1:254 1:255", "1:254 1:255", "wal-damaged"),
        ("1:254 1:255 2:256", "2:254 1:254 2:255", "wal-missing"),
        ("1:254 1:255 1:256 1:257 2:255", "1:254 2:255 2:256", None),
        ("1:254 2:255 1:255 1:256 1:257", "1:254 2:255 2:256", "timeline-diverged"),
        ("1:254 1:255 1:256", "1:254 2:255", "timeline-diverged"),
    ],
    ids=[
        "complete",
        "gap before the backup",
        "gap",
        "stops inside a segment",
        "gap at a failover",
        "after an earlier recovery",
        "a copy archived too",
        "a copy archived its history",
    ],
)
def test_the_end_of_a_replay_is_compared_with_the_archive(uploaded, requested, expected):
    (first,) = segments("1:254")
    backup = BaseBackup("base", 15, 0.0, first, first, 0, 0)
    stored = {name: 3600.0 * hour for hour, name in enumerate(segments(uploaded))}
    replay = WalReplay(backup, stored, 2**24, requested=set(segments(requested)))

    error = find_defect(replay, is_promoted=True)

    assert (error and error.defect) == expected


@pytest.mark.parametrize(
    "suffix", [".partial", ".partial.gz", ".00000028.backup", ".00000028.backup.gz"]
)
def test_partial_segments_and_backup_labels_are_not_wal(suffix):
    assert not WAL_OBJECT.fullmatch(segments("1:1")[0] + suffix)


@pytest.mark.parametrize(
    "section",
    [
        {"backups": [{"name": "a", "barman": STORE}]},
        {"workdir": ".", "backups": [{"name": "a"}]},
        {"workdir": ".", "backups": [{"name": "a", "barman": STORE}] * 2},
        {
            "workdir": ".",
            "backups": [{"name": "a", "barman": STORE, "target_time": "2026-01-01 10:00"}],
        },
    ],
    ids=["no workdir", "no store", "same name", "time without a zone"],
)
def test_an_ambiguous_plan_is_rejected(section):
    with pytest.raises(ValidationError):
        PostgresPlan.model_validate(section)


@pytest.fixture
def recover(monkeypatch):
    """Judges a recovery of intact data that took a minute. Returns its findings, and the store that it used."""

    def judge(*, age=10, rto=3600, objects=(), **keys):
        stores = []

        def run(recovery, *_):
            stores.append(recovery.plan.barman)
            recovery.listed_at = 1e9
            recovery.recovered_to = 1e9 - age
            recovery.duration = 60

        monkeypatch.setattr(PostgresRecovery, "run", run)
        monkeypatch.setattr(
            ClusterObjects,
            "list",
            lambda _self, _group, kind: [obj for obj in objects if obj["kind"] == kind],
        )
        backup = PostgresBackup(PostgresBackupPlan(name="shop", **keys), Path(), rto)
        return backup.recover(SimpleNamespace(name="prod"), lambda: None).findings, stores

    return judge


@pytest.mark.parametrize(
    ("age", "never_idle", "verdict"),
    [
        (10, True, Verdict.PASSED),
        (7200, False, Verdict.INCONCLUSIVE),
        (7200, True, Verdict.FAILED),
        (-7200, False, Verdict.INCONCLUSIVE),
    ],
)
def test_old_data_never_passes_and_fails_only_for_a_busy_database(
    recover, age, never_idle, verdict
):
    (finding,), _ = recover(age=age, never_idle=never_idle, barman=STORE)

    assert finding.verdict is verdict


def test_a_recovery_longer_than_the_rto_fails(recover):
    findings, _ = recover(rto=30, barman=STORE)

    assert codes(findings) == ["recovery-too-slow"]


def test_the_archiving_condition_of_the_cluster_is_evidence(recover):
    status = {"conditions": [{"type": "ContinuousArchiving", "status": "False"}]}
    database = {
        "kind": "Cluster",
        "metadata": SOURCE,
        "spec": {"backup": {"barmanObjectStore": STORE}},
        "status": status,
    }

    findings, _ = recover(age=7200, source=SOURCE, objects=[database])

    assert codes(findings) == ["archiving-stopped"]
    # If WAL was lost, repaired archiving alone leaves a gap.
    assert "base backup" in findings[0].remedy


def test_the_plan_overrides_the_endpoint_of_the_plugin(recover):
    plugin = {"name": "barman-cloud.cloudnative-pg.io", "parameters": {"barmanObjectName": "pg"}}
    configuration = {"destinationPath": "s3://plugin/", "endpointURL": "http://minio:9000"}
    objects = [
        {"kind": "Cluster", "metadata": SOURCE, "spec": {"plugins": [plugin]}},
        {"kind": "ObjectStore", "metadata": SOURCE, "spec": {"configuration": configuration}},
    ]

    _, (store,) = recover(
        source=SOURCE, objects=objects, barman={"endpointURL": "http://localhost"}
    )

    assert (store.endpoint_url, store.destination_path, store.server_name) == (
        "http://localhost",
        "s3://plugin",
        "pg",
    )


def test_a_store_in_the_plan_is_recovered_after_the_loss_of_its_cluster(recover):
    findings, _ = recover(source=SOURCE, barman=STORE, query=HAS_ORDERS)

    assert [finding.verdict for finding in findings] == [Verdict.PASSED, Verdict.NOT_EVALUATED]


@pytest.mark.parametrize(
    ("status", "keys", "verdict"),
    [
        ({}, {}, Verdict.PASSED),
        ({}, {"barman": {"serverName": "other"}}, Verdict.INCONCLUSIVE),
        ({}, {"barman": STORE}, Verdict.INCONCLUSIVE),
        ({}, {"pgbackrest": {"stanza": "db", "config": "."}}, Verdict.INCONCLUSIVE),
        ({}, {"barman": STORE, "query": HAS_ORDERS}, Verdict.PASSED),
        ({"systemID": "7001"}, {"barman": STORE}, Verdict.PASSED),
    ],
)
def test_a_store_in_the_plan_needs_an_identifier_or_a_query(recover, status, keys, verdict):
    """Otherwise, the archive of any database would prove that `source` restores."""
    spec = {"backup": {"barmanObjectStore": STORE}}
    database = {"kind": "Cluster", "metadata": SOURCE, "spec": spec, "status": status}

    (finding,), _ = recover(source=SOURCE, objects=[database], **keys)

    assert finding.verdict is verdict


def test_pgbackrest_gets_no_host_or_folder_of_production(tmp_path, monkeypatch):
    config = tmp_path / "pgbackrest.conf"
    config.write_text(
        "[global]\nrepo1-path = /repo\n  spool-path=/production\n[db]\npg1-host=production\n"
    )
    monkeypatch.setenv("PGBACKREST_LINK_MAP", "pg_wal=/production")

    env = pgbackrest._environment(
        PgBackRestPlan(stanza="db", config=config), Workspace(tmp_path, 60, lambda: None)
    )

    assert env["PGBACKREST_REPO1_PATH"] == "/repo"
    assert env["PGBACKREST_SPOOL_PATH"] == str(tmp_path / "spool")
    assert not {"PGBACKREST_PG1_HOST", "PGBACKREST_LINK_MAP"} & env.keys()


def test_a_link_out_of_the_workspace_is_removed(tmp_path):
    workspace = Workspace(tmp_path, 60, lambda: None)
    (workspace.data / "global").mkdir()
    for name in data_directory._REQUIRED:
        (workspace.data / name).touch()
    (workspace.data / "pg_wal").symlink_to(tmp_path.parent)

    data_directory.isolate(workspace)

    assert (workspace.data / "pg_wal").resolve(strict=True).parent == workspace.data


@pytest.mark.parametrize(
    ("target", "verdict"),
    [({}, Verdict.FAILED), ({"target_time": "2026-03-01T00:00:00Z"}, Verdict.INCONCLUSIVE)],
)
def test_the_backup_of_a_postgrescluster_must_have_its_system_identifier(
    monkeypatch, target, verdict
):
    database = {"metadata": SOURCE, "status": {"patroni": {"systemIdentifier": "7001"}}}
    monkeypatch.setattr(ClusterObjects, "list", lambda *_: [database])
    monkeypatch.setattr(
        PostgresRecovery, "run", lambda recovery, *_: recovery._require_same_database("7002")
    )
    plan = PostgresBackupPlan(
        name="shop", source={**SOURCE, "kind": "PostgresCluster"}, barman=STORE, **target
    )

    result = PostgresBackup(plan, Path(), 3600).recover(SimpleNamespace(name="prod"), lambda: None)

    assert result.restore.verdict is verdict
