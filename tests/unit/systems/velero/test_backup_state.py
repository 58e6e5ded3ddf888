"""Backups of CloudNativePG, Longhorn and Velero that have stopped or cannot be judged."""

from __future__ import annotations

import json
import tarfile
from dataclasses import replace
from datetime import timedelta
from pathlib import Path
from types import SimpleNamespace
from typing import Any

import pytest

from ci.generators import systems
from pytest_k8sha.checks.restore.schedules import allowed_age
from pytest_k8sha.core import clock
from pytest_k8sha.core.kubernetes.objects import Object
from pytest_k8sha.core.model import Verdict
from pytest_k8sha.core.verdicts.judge import Judge
from pytest_k8sha.systems.cloudnativepg import checks as cnpg_backups
from pytest_k8sha.systems.longhorn import recurring_jobs as longhorn_jobs
from pytest_k8sha.systems.velero import archive, volumes
from pytest_k8sha.systems.velero.restore_plan_sections import VeleroPlan
from tests.unit.velero_backups import stored, wanted

CNPG = systems.load("cloudnativepg")
ARCHIVING, LAST_BACKUP = CNPG.each("conditions")


def ago(hours: float) -> str:
    return f"{clock.wall() - timedelta(hours=hours):%Y-%m-%dT%H:%M:%SZ}"


def obj(
    kind: str, name: str, hours: float = 999, status: Object | None = None, **spec: Any
) -> Object:
    meta = {"name": name, "namespace": "shop", "creationTimestamp": ago(hours)}
    api_version = "postgresql.cnpg.io/v1" if kind == "ScheduledBackup" else "v1"
    return {
        "apiVersion": api_version,
        "kind": kind,
        "metadata": meta,
        "spec": spec,
        "status": status or {},
    }


@pytest.mark.parametrize(
    ("schedule", "hours"),
    [
        ("0 2 * * *", 36),
        ("*/30 * * * *", 1.5),
        ("0 9-17 * * *", 24),
        ("0 2 * * mon-fri", 84),
        ("0 0 2 1 * *", 31 * 24 + 12),
        ("0 2 1 * sun", 7 * 24 + 12),
        ("0 2 */1 * sun", 7 * 24 + 12),
        ("@weekly", 7 * 24 + 12),
        ("0 2 30 2 *", None),
        ("nightly", None),
    ],
)
def test_the_longest_interval_counts(schedule: str, hours: float | None) -> None:
    """A job for weekdays is not overdue on Monday morning."""
    assert allowed_age(schedule) == (hours and hours * 3600)


def database(*conditions: Object, **status: Any) -> Object:
    plugins = [{"name": "barman-cloud.cloudnative-pg.io", "isWALArchiver": True}]
    return obj("Cluster", "db", status={"conditions": list(conditions), **status}, plugins=plugins)


def schedule(hours: float = 999, **spec: Any) -> Object:
    return obj(
        "ScheduledBackup", "daily", hours, **{"schedule": "0 0 2 * * *", "method": "plugin", **spec}
    )


def backup(hours: float, phase: str = "completed") -> Object:
    return obj("Backup", "b", hours, {"phase": phase}, method="plugin")


RUNNING = {
    "type": LAST_BACKUP,
    "status": "False",
    "reason": CNPG["backup_started"],
    "lastTransitionTime": ago(0),
}


@pytest.mark.parametrize(
    ("cluster", "schedules", "backups", "expected"),
    [
        (
            database(lastSuccessfulBackup=ago(900)),
            [schedule()],
            [backup(30, "failed"), backup(5)],
            ["passed"],
        ),
        (database(RUNNING), [schedule()], [backup(24), backup(0, "started")], ["passed"]),
        (
            database({"type": ARCHIVING, "status": "False"}),
            [schedule()],
            [backup(5)],
            ["wal-archiving-fails"],
        ),
        (
            database({"type": LAST_BACKUP, "status": "False"}),
            [schedule()],
            [backup(5)],
            ["last-backup-failed"],
        ),
        (database(), [schedule()], [backup(25), backup(1, "failed")], ["last-backup-failed"]),
        (
            database(RUNNING),
            [schedule()],
            [backup(99), backup(75, "started")],
            ["backup-overdue:daily"],
        ),
        (database(), [schedule()], [], ["backup-overdue:daily"]),
        (database(), [schedule(1)], [], ["inconclusive"]),
        (database(), [schedule(schedule="0 2 * * *")], [backup(5)], ["backup-overdue:daily"]),
        (database(), [schedule(suspend=True)], [backup(5)], ["schedule-suspended"]),
        (database(), [schedule(method=None)], [backup(5)], ["method-not-configured:daily"]),
        (database(), [], [], ["no-scheduled-backup"]),
        (database(), [], [backup(5)], ["passed"]),
        (obj("Cluster", "db"), [], [], ["skipped"]),
    ],
)
def test_cloudnativepg(
    cluster: Object, schedules: list[Object], backups: list[Object], expected: list[str]
) -> None:
    """A plugin leaves the times in the Cluster's status stale, and a running backup sets its condition to False."""
    results = cnpg_backups.results(cluster, schedules, backups)
    words = {
        Verdict.PASSED: "passed",
        Verdict.INCONCLUSIVE: "inconclusive",
        Verdict.NOT_EVALUATED: "skipped",
    }
    assert [r.code if r.is_failed else words[r.verdict] for r in results] == expected


@pytest.mark.parametrize(
    ("task", "last", "created", "available", "expected"),
    [
        ("backup", 30, 999, True, []),
        ("backup", 40, 999, True, ["backup-overdue"]),
        ("backup", None, 999, True, ["backup-overdue"]),
        ("backup", None, 2, True, []),
        ("backup", 2, 999, False, ["backup-target-unavailable"]),
        ("snapshot", 40, 999, False, []),
        ("system-backup", 40, 999, True, []),
    ],
)
def test_longhorn(
    task: str, last: int | None, created: int, available: bool, expected: list[str]
) -> None:
    """A daily job must have produced a backup, unless the volume is new or the job does not create one on each run."""
    objects = {
        "RecurringJob": [
            obj("RecurringJob", "daily", task=task, cron="0 2 * * *", groups=["default"])
        ],
        "Volume": [
            obj(
                "Volume",
                "data",
                created,
                {"state": "attached", "lastBackupAt": ago(last) if last else ""},
            )
        ],
        "CronJob": [obj("CronJob", "daily", status={"lastSuccessfulTime": ago(2)})],
        "Backup": [],
        "BackupTarget": [
            obj(
                "BackupTarget",
                "default",
                status={"available": available},
                backupTargetURL="s3://b@r/",
            )
        ],
    }
    cluster: Any = SimpleNamespace(
        resource=lambda _, kind: SimpleNamespace(list=lambda *_: objects[kind])
    )
    judge = Judge()
    longhorn_jobs.judge_volumes(judge, cluster)
    assert [
        finding.code for finding in judge.findings if finding.verdict is not Verdict.PASSED
    ] == expected


def test_a_velero_backup_without_volume_info_is_inconclusive(tmp_path: Path) -> None:
    """Velero before 1.13 writes no such file. A file that omits the claim still fails."""
    folder = tmp_path / "backups" / "b"
    folder.mkdir(parents=True)
    tarfile.open(folder / "b.tar.gz", "w:gz").close()
    (folder / "velero-backup.json").write_text(json.dumps({"status": {"phase": "Completed"}}))
    plan = VeleroPlan.model_validate(
        {"store": {"name": "s", "folder": tmp_path}, "namespaces": ["shop"]}
    )
    assert not archive.read(plan, tmp_path).has_volume_info
    claim = {"apiVersion": "v1", **obj("PersistentVolumeClaim", "data", volumeName="disk")}
    for has_file, verdict in ((False, Verdict.INCONCLUSIVE), (True, Verdict.FAILED)):
        judge = Judge()
        volumes.check_volume_data(replace(stored(claim), has_volume_info=has_file), wanted(), judge)
        assert judge.conclude()[0] is verdict


def test_a_missing_base_backup_does_not_blame_wal_archiving() -> None:
    (healthy,) = cnpg_backups.results(database(), [], [])
    failing = cnpg_backups.results(database({"type": ARCHIVING, "status": "False"}), [], [])

    assert "base backup" in healthy.title
    assert [finding.title for finding in failing] == ["", ""]
