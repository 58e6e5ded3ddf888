"""When a Schedule last completed a Backup, and the check that this is recent."""

from __future__ import annotations

from dataclasses import replace
from typing import TYPE_CHECKING

from pytest_k8sha.core.commands import command
from pytest_k8sha.disaster_recovery.backup.coverage.objects import ClusterObjects, is_redacted
from pytest_k8sha.disaster_recovery.backup.coverage.recency import Recency, recency
from pytest_k8sha.extension import Cause, Finding, NotEvaluated, check, name_of, value_at
from pytest_k8sha.suites.restore.controls import BACKUP
from pytest_k8sha.systems.velero.installation import GROUP, Installation, started

if TYPE_CHECKING:
    from pytest_k8sha.extension import Cluster, Judge, Object

OVERDUE = "velero-schedule-overdue"


@check(
    "RST-VEL-009",
    "Every Velero schedule has recently completed a backup",
    severity="high",
    impact="observe",
    why="A Schedule stays Enabled while its backups fail or no longer start, and the earlier ones expire.",
    remedy="Correct the error that the last Backup or the log of the Velero server reports, and create a backup.",
    controls=BACKUP,
    requires=["kind:schedules.velero.io"],
    causes=[
        Cause(
            OVERDUE,
            "broken",
            "{object} {has|have} not completed a recent Velero backup",
            absorbs=["last-run-failed"],
        )
    ],
    on_copy="configuration",
    needs_cluster="the status of Backups",
)
def check_last_success(cluster: Cluster, judge: Judge) -> None:
    """The check needs no restore plan. A Schedule fails if its last `Completed` Backup is older
    than its longest interval plus half of that interval (at least 1 h, at most 12 h): 36 h for a
    daily one. A `PartiallyFailed` Backup does not count.

    A Schedule is skipped if it is paused, if its first Backup is not due yet, or if its last Backup
    failed and an earlier one is still recent. [AVL-RUN-002](#avl-run-002) reports that failure.
    """
    objects = ClusterObjects(cluster)
    schedules = objects.list(GROUP, "Schedule")
    if not schedules:
        raise NotEvaluated("there is no Velero Schedule")

    installations: dict[str, Installation] = {}
    for schedule in schedules:
        namespace = schedule["metadata"]["namespace"]
        velero = installations.setdefault(namespace, Installation(objects, namespace))
        judge.add([_finding(velero, schedule)])


def _finding(velero: Installation, schedule: Object) -> Finding:
    if schedule["spec"].get("paused"):
        return Finding.skipped(schedule, "it is paused")

    result = recency_of(velero, schedule)
    if result.is_overdue:
        remedy = remedy_for(velero, schedule)
        return Finding.failed(schedule, result.problem, remedy=remedy, code="backup-overdue")
    if result.problem:
        return Finding.skipped(schedule, result.problem)
    return Finding.passed(schedule, "its last Backup completed, and the next one is not overdue")


def recency_of(velero: Installation, schedule: Object) -> Recency:
    """Judges the Backups of a Schedule. Its own ``status.lastBackup`` says only when it created one."""
    backups = velero.finished_backups(schedule)
    completed = [backup for backup in backups if backup["status"]["phase"] == "Completed"]
    successes = [b["status"].get("completionTimestamp") or started(b) for b in completed]

    # A Schedule that was created again is younger than its Backups.
    times = [schedule["metadata"]["creationTimestamp"], *map(started, backups)]
    last_attempt = value_at(schedule, "status.lastBackup")
    if last_attempt and not is_redacted(last_attempt):
        times.append(last_attempt)

    result = recency(
        velero.objects,
        schedule["spec"].get("schedule", ""),
        last_success=max(successes, default=""),
        since=min(times),
    )
    failed = last_failure(velero, schedule)
    if not failed:
        return result

    failure = f"its last Backup {name_of(failed)} has the phase {failed['status']['phase']}"
    return replace(result, problem=f"{result.problem}; {failure}" if result.problem else failure)


def last_failure(velero: Installation, schedule: Object) -> Object | None:
    """Returns the last finished Backup of a Schedule, unless it completed."""
    backup = velero.last_backup(schedule)
    return backup if backup and backup["status"]["phase"] != "Completed" else None


def remedy_for(velero: Installation, schedule: Object) -> str:
    """Says how to get a Schedule to complete its Backups again."""
    failed = last_failure(velero, schedule)
    if failed:
        describe = command("velero -n {} backup describe {}", velero.namespace, name_of(failed))
        first_step = f"correct the errors that `{describe}` shows"
    else:
        first_step = (
            "check that the Velero server runs, that no Backup stays New or InProgress, and that the "
            "ttl of the Schedule is longer than its interval"
        )

    create = command(
        "velero -n {} backup create --from-schedule {}", velero.namespace, name_of(schedule)
    )
    return f"{first_step}; then run `{create}`"
