"""Each Longhorn volume belongs to a recurring job that makes backups or snapshots, and its backups are on schedule.

A job runs for the volumes of its namespace with the label of its name, or of one of its groups
(``app/recurringjob/volume.go`` of longhorn-manager). Read-only.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from functools import cache, partial
from typing import TYPE_CHECKING

from pytest_k8sha.checks.availability.stateful.storage import BACKUP_CONTROLS
from pytest_k8sha.checks.restore.schedules import allowed_age, describe
from pytest_k8sha.core.kubernetes.objects import name_of, namespace_of, with_default_spec
from pytest_k8sha.extension import (
    ApiError,
    Cause,
    Finding,
    K8shaError,
    NotEvaluated,
    check,
    labels_of,
    redact_text,
    value_at,
)
from pytest_k8sha.models.workloads.model import age

if TYPE_CHECKING:
    from pytest_k8sha.extension import ConnectedCluster, Judge, Object


API_VERSION = "longhorn.io/v1beta2"

BACKUP_TASKS = frozenset(["backup", "backup-force-create", "snapshot", "snapshot-force-create"])
"""The tasks that create a backup or snapshot. The others clean up, or do not apply to single volumes
(``k8s/pkg/apis/longhorn/v1beta2/recurringjob.go``)."""

SYSTEM_BACKUP = "system-backup"
"""The task that saves Longhorn's own objects and, unless its parameter says ``disabled``, all volumes."""

RULE = "a recurring job makes backups or snapshots of every volume"

WHILE_DETACHED = "allow-recurring-job-while-volume-detached"
"""The setting that makes Longhorn attach a detached volume for its jobs. Without it, the jobs skip the volume."""

LINKED_CLONE = "linked-clone"
"""The ``cloneMode`` of a volume that shares its data with another one. It takes neither snapshots nor backups
(``FixupRecurringJob`` in ``datastore/longhorn.go``)."""

BACKUP_VOLUME = "backup-volume"
"""The label of a Backup that names its volume."""

JOB = "recurring-job.longhorn.io/"
GROUP = "recurring-job-group.longhorn.io/"
ENABLED = "enabled"
NOT_BACKED_UP = "longhorn-volume-not-backed-up"


@check(
    "AVL-STO-005",
    "A Longhorn recurring job backs up or snapshots every volume, and backups are on schedule",
    severity="high",
    impact="observe",
    why="Replicas are not a backup: deleted data is gone from all of them. A volume with its own job leaves the "
    "default job group without a warning.",
    remedy="Give the volume the label of a job, or of a group, that makes backups.",
    controls=BACKUP_CONTROLS,
    requires=["kind:recurringjobs.longhorn.io"],
    causes=[Cause(NOT_BACKED_UP, "loss", "{object} {is|are} not backed up on schedule")],
    reads=["cronjobs.batch"],
)
def judge_volumes(judge: Judge, cluster: ConnectedCluster) -> None:
    """Each volume needs a recurring job that creates backups or snapshots. Backups also need an
    available BackupTarget, a newest Backup that did not fail, and a `lastBackupAt` that is not
    overdue. With only snapshots, the CronJob of one job must have succeeded on schedule.

    A backup is *overdue* when it is older than the longest interval of its schedule plus half of
    that interval (at least 1 h, at most 12 h): 36 h for a daily schedule.

    A faulted volume fails. A detached one is inconclusive, unless the setting
    `allow-recurring-job-while-volume-detached` is on. A volume that is being restored is skipped,
    and a linked clone needs no job. The check is not evaluated without a Longhorn volume.
    """
    jobs = with_default_spec(cluster.resource(API_VERSION, "RecurringJob").list())
    volumes = with_default_spec(cluster.resource(API_VERSION, "Volume").list())
    if not volumes:
        raise NotEvaluated("there is no Volume")

    saving_jobs = [job for job in jobs if copies_volumes(job)]
    has_detached = any(value_at(volume, "status.state") == "detached" for volume in volumes)
    attaches = has_detached and _runs_while_detached(cluster)

    targets = _list_or_error(cluster, "BackupTarget")
    attempts = _list_or_error(cluster, "Backup")
    newest = {} if isinstance(attempts, K8shaError) else _newest_by_volume(attempts)

    backup_jobs = [job for job in saving_jobs if "backup" in job["spec"]["task"]]
    last_runs = cache(partial(_last_successful_runs, cluster))
    for volume in volumes:
        coverage = _job_coverage(volume, saving_jobs, attaches=attaches)
        own_jobs = [job for job in backup_jobs if runs_for(job, volume)]
        problems: list[Finding] = []
        if own_jobs and (coverage.is_passed or coverage.is_inconclusive):
            problems.extend(_backup_target_problems(volume, targets))
            # The jobs skip a detached volume, whose data does not change: an old backup may be current.
            if coverage.is_passed:
                problems.extend(_overdue_backup(volume, own_jobs))
            if not problems:
                key = (volume["metadata"]["namespace"], volume["metadata"]["name"])
                problems.extend(_failed_backup(volume, newest.get(key)))
            if coverage.is_passed and isinstance(attempts, K8shaError):
                reason = f"the result of its newest Backup is unknown: {attempts}"
                coverage = Finding.skipped(volume, reason)
        elif coverage.is_passed:
            snapshot_jobs = [job for job in saving_jobs if runs_for(job, volume)]
            runs = last_runs(namespace_of(volume))
            coverage = _snapshots_on_schedule(volume, snapshot_jobs, runs)
        judge.add(problems or [coverage])


def _last_successful_runs(cluster: ConnectedCluster, namespace: str) -> dict[str, str | None]:
    """Returns when each CronJob last succeeded. That of a recurring job has the job's name."""
    cron_jobs = cluster.resource("batch/v1", "CronJob").list(namespace)
    return {name_of(each): value_at(each, "status.lastSuccessfulTime") for each in cron_jobs}


def _snapshots_on_schedule(
    volume: Object, jobs: Sequence[Object], last_runs: Mapping[str, str | None]
) -> Finding:
    """Judges a volume by the runs of its snapshot jobs, of which one must succeed. The snapshots themselves may be
    old, because a job takes none of a volume that has not changed."""
    findings = [_last_snapshot_run(volume, job, last_runs.get(name_of(job))) for job in jobs]
    return max(findings, key=lambda finding: (finding.is_passed, finding.is_failed))


def _last_snapshot_run(volume: Object, job: Object, last: str | None) -> Finding:
    """``last`` is when the job last succeeded. A new job has until its first run."""
    name = name_of(job)
    schedule = job["spec"].get("cron", "")
    limit = allowed_age(schedule)
    if limit is None:
        reason = f"the schedule {schedule!r} of job {name} is invalid or never runs"
        return Finding.inconclusive(volume, reason)

    since = last or job["metadata"].get("creationTimestamp")
    if since and age(since) > limit:
        return Finding.failed(
            volume,
            describe(last, f"snapshot job {name}", schedule, limit),
            rule="the snapshot job of a volume succeeds as often as its schedule implies",
            remedy=f"read the events of CronJob {name}, and the logs of its pods",
            code="backup-overdue",
        )
    if last:
        return Finding.passed(volume, f"its snapshot job {name} succeeded at {last}")
    return Finding.skipped(volume, f"the first run of its snapshot job {name} is not due yet")


def _runs_while_detached(cluster: ConnectedCluster) -> bool:
    for setting in cluster.resource(API_VERSION, "Setting").list():
        if setting["metadata"]["name"] == WHILE_DETACHED and setting.get("value") == "true":
            return True
    return False


def _list_or_error(cluster: ConnectedCluster, kind: str) -> Sequence[Object] | K8shaError:
    """Returns the objects of a kind, or the error if they cannot be listed."""
    try:
        return cluster.resource(API_VERSION, kind).list()
    except (ApiError, NotEvaluated) as error:
        return error


def _newest_by_volume(backups: Sequence[Object]) -> dict[tuple[str, str], Object]:
    """Returns the Backup that ended last, by the namespace and name of its volume. Those that Longhorn finds in the
    target get a new object, so the time of the snapshot counts where it is known."""
    ended = [
        backup for backup in backups if value_at(backup, "status.state") in {"Completed", "Error"}
    ]
    ended.sort(
        key=lambda b: (
            b["status"].get("snapshotCreatedAt") or b["metadata"].get("creationTimestamp", "")
        )
    )
    return {
        (backup["metadata"]["namespace"], labels_of(backup).get(BACKUP_VOLUME, "")): backup
        for backup in ended
    }


def _failed_backup(volume: Object, backup: Object | None) -> Iterator[Finding]:
    if backup and backup["status"]["state"] == "Error":
        name = backup["metadata"]["name"]
        error = redact_text(backup["status"].get("error", "no reason is given"))[:200]
        observation = f"its newest Backup {name} failed: {error}"
        rule = "the newest backup of a volume succeeded"
        remedy = f"resolve the error in the status of Backup {name}, and create a new backup"
        yield Finding.failed(volume, observation, rule=rule, remedy=remedy, code="backup-failed")


def _backup_target_problems(
    volume: Object, targets: Sequence[Object] | K8shaError
) -> Iterator[Finding]:
    """Yields a result if the BackupTarget of a volume is missing, not configured, unavailable or unreadable."""
    if isinstance(targets, K8shaError):
        yield Finding.inconclusive(volume, f"cannot list the kind BackupTarget: {targets}")
        return

    name = volume["spec"].get("backupTargetName") or "default"
    namespace = volume["metadata"]["namespace"]
    by_name = {t["metadata"]["name"]: t for t in targets if t["metadata"]["namespace"] == namespace}
    if name not in by_name:
        problem = "does not exist"
    elif not (by_name[name].get("spec") or {}).get("backupTargetURL"):
        problem = "has no backupTargetURL"
    else:
        problem = "" if value_at(by_name[name], "status.available") else "is unavailable"

    if problem:
        observation = f"its BackupTarget {name} {problem}, so its backups fail"
        rule = "the BackupTarget of a volume with a backup job is available"
        remedy = f"check the URL, the credentials and the conditions of BackupTarget {name}"
        yield Finding.failed(
            volume, observation, rule=rule, remedy=remedy, code="backup-target-unavailable"
        )


def _overdue_backup(volume: Object, jobs: Sequence[Object]) -> Iterator[Finding]:
    """Yields a result if a backup is overdue by the schedule of a job. A new volume or job has until its first run."""
    last = (volume.get("status") or {}).get("lastBackupAt")
    for job in jobs:
        spec = job["spec"]
        name = job["metadata"]["name"]
        if (
            spec["task"] == SYSTEM_BACKUP
            and (spec.get("parameters") or {}).get("volume-backup-policy") != "always"
        ):
            continue  # it may keep an existing backup

        since = last or max(obj["metadata"].get("creationTimestamp", "") for obj in (volume, job))
        if not since:
            continue

        limit = allowed_age(spec.get("cron", ""))
        if limit is None:
            message = (
                f"the schedule {spec.get('cron', '')!r} of job {name} is invalid or never runs"
            )
            yield Finding.inconclusive(volume, message)
        elif age(since) > limit:
            observation = describe(last, f"job {name}", spec["cron"], limit)
            rule = "the last backup of a volume is as recent as the schedule of its job implies"
            remedy = f"read the logs of the pods of CronJob {name}, and the status of the volume's Backups"
            yield Finding.failed(
                volume, observation, rule=rule, remedy=remedy, code="backup-overdue"
            )
            return


def copies_volumes(job: Object) -> bool:
    """Whether a job copies volumes: one of `BACKUP_TASKS`, or a system backup that includes them."""
    spec = job["spec"]
    if spec.get("task") == SYSTEM_BACKUP:
        return (spec.get("parameters") or {}).get("volume-backup-policy") != "disabled"
    return spec.get("task") in BACKUP_TASKS


def _job_coverage(volume: Object, backup_jobs: Sequence[Object], *, attaches: bool) -> Finding:
    """Returns whether a job covers the volume. ``attaches`` is the value of the setting `WHILE_DETACHED`."""
    status = volume.get("status") or {}
    if (volume.get("spec") or {}).get("cloneMode") == LINKED_CLONE:
        return Finding.not_applicable(
            volume, "it is a linked clone, which takes no snapshot and no backup"
        )
    if status.get("restoreRequired"):
        return Finding.skipped(volume, "it is being restored from a backup, and no job runs for it")
    if status.get("robustness") == "faulted":
        remedy = "salvage a replica, or restore the volume from its last backup"
        return Finding.failed(
            volume,
            "it is faulted, and no job runs for it",
            rule=RULE,
            remedy=remedy,
            code="faulted",
        )

    jobs = [job for job in backup_jobs if runs_for(job, volume)]
    tasks = ", ".join(f"{job['spec']['task']} by {job['metadata']['name']}" for job in jobs)
    if jobs and not any(job["spec"].get("cron") for job in jobs):
        return Finding.inconclusive(volume, f"{tasks}, but spec.cron is not set")
    if jobs and status.get("state") == "detached" and not attaches:
        reason = f"{tasks}; it is detached, and Longhorn's jobs skip it: check the date of its last backup"
        return Finding.inconclusive(volume, reason)

    listed = ", ".join(f"{name}={value}" for name, value in sorted(_labels(volume).items()))
    return Finding.that(
        bool(jobs),
        volume,
        tasks or f"no backup or snapshot job matches {listed}",
        rule=RULE,
        remedy="create a RecurringJob with task: backup and groups: [default]; a volume with labels of other jobs or "
        f"groups is not in that group automatically, and needs {GROUP}default={ENABLED} too",
        code="no-recurring-job",
    )


def _labels(volume: Object) -> dict[str, str]:
    """Returns the labels that assign jobs to a volume. Longhorn puts a volume without any into the group ``default``
    (``FixupRecurringJob`` in ``datastore/longhorn.go``)."""
    labels = {
        key: value for key, value in labels_of(volume).items() if key.startswith((JOB, GROUP))
    }
    return labels or {f"{GROUP}default": ENABLED}


def runs_for(job: Object, volume: Object) -> bool:
    """Whether a job selects a volume, by its name or one of its groups. A system backup needs no label."""
    if job["metadata"]["namespace"] != volume["metadata"]["namespace"]:
        return False
    names = [
        JOB + job["metadata"]["name"],
        *(GROUP + group for group in job["spec"].get("groups") or []),
    ]
    return job["spec"].get("task") == SYSTEM_BACKUP or any(
        _labels(volume).get(name) == ENABLED for name in names
    )
