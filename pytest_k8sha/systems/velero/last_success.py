"""When a Schedule last completed a Backup, and the check that this is recent."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace
from typing import TYPE_CHECKING

from pytest_k8sha.checks.restore.controls import BACKUP
from pytest_k8sha.checks.restore.coverage.recency import Recency, recency
from pytest_k8sha.clusters.kube import cron
from pytest_k8sha.core.commands import command
from pytest_k8sha.core.durations import HOUR
from pytest_k8sha.core.kubernetes.timestamps import seconds_or_zero
from pytest_k8sha.extension import Cause, Finding, NotEvaluated, check, name_of, value_at
from pytest_k8sha.models.backups.objects import ClusterObjects, is_redacted
from pytest_k8sha.systems.velero.completed_backups import (
    defect_of,
    doubt_about,
    has_expired,
    recovery_point,
)
from pytest_k8sha.systems.velero.installation import GROUP, Installation, started
from pytest_k8sha.systems.velero.schedules import template_of
from pytest_k8sha.systems.velero.template import includes

if TYPE_CHECKING:
    from pytest_k8sha.extension import ConnectedCluster, Judge, Object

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
def check_last_success(cluster: ConnectedCluster, judge: Judge) -> None:
    """The check needs no restore plan. A Schedule fails if its last `Completed` Backup is older
    than its longest interval plus half of that interval (at least 1 h, at most 12 h): 36 h for a
    daily one. The age counts from the start of the Backup. One that is `PartiallyFailed`, has
    expired or has 0 items does not count.

    A Schedule is skipped if it is paused, if its first Backup is not due yet, or if its last Backup
    failed and an earlier one is still recent. [AVL-RUN-002](#avl-run-002) reports that failure.
    It is also skipped if its last Backup includes none of the namespaces that it selects now.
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

    template = template_of(schedule)
    existing = map(name_of, velero.objects.cluster.snapshot.list("v1", "Namespace"))
    selected = [name for name in existing if includes(template, name)]

    result = for_namespaces(recency_of(velero, schedule), velero.last_backup(schedule), selected)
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
    successes = [recovery_point(b) for b in completed if not defect_of(velero.objects, b)]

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
        if not result.problem and _expires_early(schedule, velero.last_backup(schedule)):
            problem = "its last Backup may expire before the next one starts; raise the ttl of the Schedule"
            return replace(result, problem=problem)
        return result

    failure = f"its last Backup {name_of(failed)} {_failure_of(velero, failed)}"
    if not successes:
        # Waiting does not help a new Schedule whose Backups fail, are empty or expire.
        return Recency(f"it has no usable backup; {failure}", is_overdue=True)
    return replace(result, problem=f"{result.problem}; {failure}" if result.problem else failure)


def _expires_early(schedule: Object, backup: Object | None) -> bool:
    """Whether a Backup is kept for less than the longest interval of its Schedule, which must be valid."""
    expiration = seconds_or_zero(value_at(backup, "status.expiration"))
    if not backup or not expiration:
        return False

    # Velero deletes expired Backups once an hour.
    lifetime = expiration - seconds_or_zero(started(backup)) + HOUR
    return lifetime < (cron.longest_interval(schedule["spec"]["schedule"]) or 0)


def for_namespaces(
    result: Recency, last_backup: Object | None, namespaces: Sequence[str]
) -> Recency:
    """Leaves a good result open if the last Backup does not cover any of the namespaces.

    That is no failure, because the Schedule may have been corrected since.
    """
    if result.problem or not last_backup:
        return result

    doubt = doubt_about(last_backup, namespaces)
    return Recency(f"its last Backup {name_of(last_backup)} {doubt}") if doubt else result


def last_failure(velero: Installation, schedule: Object) -> Object | None:
    """Returns the last finished Backup of a Schedule, unless it counts as a success."""
    backup = velero.last_backup(schedule)
    return backup if backup and _failure_of(velero, backup) else None


def _failure_of(velero: Installation, backup: Object) -> str:
    phase = backup["status"]["phase"]
    return defect_of(velero.objects, backup) if phase == "Completed" else f"has the phase {phase}"


def remedy_for(velero: Installation, schedule: Object) -> str:
    """Says how to get a Schedule to complete its Backups again."""
    failed = last_failure(velero, schedule)
    if failed and failed["status"]["phase"] != "Completed":
        describe = command("velero -n {} backup describe {}", velero.namespace, name_of(failed))
        first_step = f"correct the errors that `{describe}` shows"
    elif failed and not has_expired(velero.objects, failed):
        first_step = "correct the namespaces, resources and labels that the Schedule selects"
    else:
        first_step = (
            "check that the Velero server runs, that no Backup stays New or InProgress, and that the "
            "ttl of the Schedule is longer than its interval"
        )

    return f"{first_step}; then run `{velero.backup_command(schedule)}`"
