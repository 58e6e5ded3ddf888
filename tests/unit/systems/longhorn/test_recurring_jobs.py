"""Which volumes of Longhorn are saved by its recurring jobs. Its labels and tasks are those of
`systems/longhorn/assumptions.yaml`."""

from __future__ import annotations

from types import SimpleNamespace
from typing import Any

import pytest

from ci.generators import systems
from pytest_k8sha.core.model import Verdict
from pytest_k8sha.core.verdicts.judge import Judge
from pytest_k8sha.systems.longhorn import recurring_jobs as longhorn_jobs

LONGHORN = systems.load("longhorn")
JOB, GROUP = LONGHORN["job_label"].removesuffix("/"), LONGHORN["group_label"].removesuffix("/")
DEFAULT = LONGHORN["default_group"]


def job(name: str, task: str, *groups: str, space: str = "longhorn") -> dict[str, Any]:
    return {
        "metadata": {"name": name, "namespace": space},
        "spec": {"task": task, "groups": list(groups), "cron": "@daily"},
    }


JOBS = [
    job("nightly", "backup", DEFAULT),
    job("hourly", "snapshot-force-create", "busy"),
    job("trim", "filesystem-trim", "default", "tidy"),
    job("elsewhere", "backup", "tidy", space="other"),
]
TARGET = {
    "metadata": {"name": LONGHORN["default_target"], "namespace": "longhorn"},
    "spec": {"backupTargetURL": "s3://volumes@region/"},
    "status": {"available": True},
}


def judged(
    labels: dict[str, str],
    status: dict[str, Any] | None = None,
    settings: Any = (),
    jobs: Any = JOBS,
    **spec: Any,
) -> tuple[Verdict, str]:
    """The verdict on one volume, beside these jobs."""
    meta = {"name": "pvc-1", "namespace": "longhorn", "labels": labels}
    volume = {"kind": "Volume", "metadata": meta, "spec": spec, "status": status or {}}
    objects = {"RecurringJob": jobs, "Volume": [volume]}
    objects |= {"Setting": list(settings), "BackupTarget": [TARGET], "Backup": []}
    succeeded = {"lastSuccessfulTime": "2999-01-01T00:00:00Z"}
    objects["CronJob"] = [{"metadata": job["metadata"], "status": succeeded} for job in jobs]
    cluster: Any = SimpleNamespace(
        resource=lambda _, kind: SimpleNamespace(list=lambda *_: objects[kind])
    )
    judge = Judge()
    longhorn_jobs.judge_volumes(judge, cluster)
    return judge.conclude()


@pytest.mark.parametrize(
    ("labels", "verdict"),
    [
        ({}, Verdict.PASSED),
        ({"app": "web"}, Verdict.PASSED),
        ({f"{JOB}/hourly": "enabled"}, Verdict.PASSED),
        ({f"{GROUP}/busy": "enabled"}, Verdict.PASSED),
        ({f"{GROUP}/tidy": "enabled"}, Verdict.FAILED),
        ({f"{JOB}/trim": "enabled"}, Verdict.FAILED),
        ({f"{JOB}/trim": "enabled", f"{GROUP}/default": "enabled"}, Verdict.PASSED),
        ({f"{JOB}/nightly": "disabled"}, Verdict.FAILED),
        ({f"{JOB}/gone": "enabled"}, Verdict.FAILED),
    ],
)
def test_a_volume_belongs_to_jobs_by_its_labels(labels: dict[str, str], verdict: Verdict) -> None:
    """Without any it is in the group `default`; with one it is not, and a job that only tidies up saves nothing."""
    found, reason = judged(labels)
    assert found is verdict
    assert all(name in reason for name in labels if verdict is Verdict.FAILED)


@pytest.mark.parametrize(("other_jobs", "verdict"), [(JOBS, Verdict.PASSED), ([], Verdict.FAILED)])
def test_a_job_without_a_spec_neither_adds_nor_hides_a_backup(other_jobs, verdict):
    empty = {"metadata": {"name": "empty", "namespace": "longhorn"}}

    assert judged({}, jobs=[empty, *other_jobs])[0] is verdict


def test_a_snapshot_job_without_a_schedule_does_not_pass():
    unscheduled = job("never", "snapshot", DEFAULT)
    del unscheduled["spec"]["cron"]

    assert judged({}, jobs=[unscheduled])[0] is Verdict.INCONCLUSIVE


def test_no_job_runs_for_a_volume_that_is_being_restored() -> None:
    """Such as one that follows the backups of another cluster."""
    assert (
        judged({f"{GROUP}/tidy": "enabled"}, {"restoreRequired": True})[0] is Verdict.NOT_EVALUATED
    )


def test_a_linked_clone_takes_no_backup() -> None:
    """Longhorn puts it into no group, not even the default one (longhorn-manager, datastore/longhorn.go); it was called
    saved by the jobs of that group."""
    assert judged({}, cloneMode=LONGHORN["linked_clone"])[0] is Verdict.NOT_EVALUATED


def test_no_job_saves_a_faulted_volume() -> None:
    """Longhorn passes over it."""
    assert judged({}, {"robustness": "faulted"})[0] is Verdict.FAILED


@pytest.mark.parametrize(
    ("value", "verdict"), [("true", Verdict.PASSED), ("false", Verdict.INCONCLUSIVE)]
)
def test_a_detached_volume_is_saved_where_longhorn_attaches_it(
    value: str, verdict: Verdict
) -> None:
    """Its jobs pass over it unless a setting says otherwise."""
    setting = {"metadata": {"name": LONGHORN["while_detached"]}, "value": value}
    assert judged({}, {"state": "detached"}, [setting])[0] is verdict


@pytest.mark.parametrize(("policy", "saves"), [(None, True), ("always", True), ("disabled", False)])
def test_a_system_backup_saves_all_volumes(policy: str | None, saves: bool) -> None:
    """Unless it is told to leave them out."""
    spec = {
        "task": LONGHORN["system_backup"],
        "parameters": {"volume-backup-policy": policy} if policy else {},
    }
    assert longhorn_jobs.copies_volumes({"spec": spec}) is saves


def backup(
    name: str, state: str, snapshot_time: str = "", namespace: str = "longhorn"
) -> dict[str, Any]:
    labels = {LONGHORN["backup_volume"]: "pvc-1"}
    metadata = {
        "name": name,
        "namespace": namespace,
        "labels": labels,
        "creationTimestamp": f"2026-01-0{name}T00:00:00Z",
    }
    return {"metadata": metadata, "status": {"state": state, "snapshotCreatedAt": snapshot_time}}


@pytest.mark.parametrize(
    ("objects", "code", "value"),
    [
        ({"Backup": [backup("1", "Error"), backup("2", "Completed")]}, "", ""),
        (
            {"Backup": [backup("2", "Error"), backup("3", "InProgress")]},
            "backup-failed",
            "Backup 2",
        ),
        (
            {"Backup": [backup("2", "Error"), backup("3", "Completed", "2025-01-01T00:00:00Z")]},
            "backup-failed",
            "",
        ),
        (
            {"Backup": [backup("2", "Error"), backup("3", "Completed", namespace="other")]},
            "backup-failed",
            "Backup 2",
        ),
        ({"BackupTarget": []}, "backup-target-unavailable", "BackupTarget default"),
        (
            {"BackupTarget": [{**TARGET, "status": {}}]},
            "backup-target-unavailable",
            "BackupTarget default",
        ),
    ],
)
def test_the_newest_backup_and_its_target(objects: dict[str, Any], code: str, value: str) -> None:
    """An old backup that Longhorn has just found in the target does not hide a failure."""
    volume = {"kind": "Volume", "metadata": {"name": "pvc-1", "namespace": "longhorn"}, "spec": {}}
    listed = {
        "RecurringJob": JOBS,
        "Volume": [volume],
        "BackupTarget": [TARGET],
        "Backup": [],
        **objects,
    }
    cluster: Any = SimpleNamespace(
        resource=lambda _, kind: SimpleNamespace(list=lambda: listed[kind])
    )
    judge = Judge()
    longhorn_jobs.judge_volumes(judge, cluster)
    verdict, reason = judge.conclude()
    assert (verdict, value in reason) == (Verdict.FAILED if code else Verdict.PASSED, True), reason
    assert judge.findings[0].code == code
