"""Checks that CloudNativePG clusters archive their WAL, and that their backups succeed on schedule. Read-only.

The backup times in the status of a Cluster are not updated for plugins, so its Backup objects count
as well.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from dataclasses import replace
from typing import TYPE_CHECKING

from pytest_k8sha.checks.availability.stateful.storage import BACKUP_CONTROLS
from pytest_k8sha.checks.restore.schedules import allowed_age, describe
from pytest_k8sha.clusters.kube import changes
from pytest_k8sha.core.durations import DAY
from pytest_k8sha.extension import (
    ApiError,
    Cause,
    Finding,
    Fix,
    NotEvaluated,
    annotations_of,
    check,
    condition,
    redact_text,
    value_at,
)
from pytest_k8sha.models.workloads.inventory import is_judged
from pytest_k8sha.models.workloads.model import age
from pytest_k8sha.systems.cloudnativepg.archives import PLUGIN

if TYPE_CHECKING:
    from pytest_k8sha.extension import ConnectedCluster, Judge, Object

GROUP = "postgresql.cnpg.io"
ARCHIVING = "ContinuousArchiving"
LAST_BACKUP = "LastBackupSucceeded"
STARTED = "BackupStarted"
"""The reason with which `LAST_BACKUP` is False while a backup runs."""
FAILED_PHASES = ("failed", "walArchivingFailing", "invalid backup definition")
HIBERNATION = "cnpg.io/hibernation"
DEFAULT_METHOD = "barmanObjectStore"

MAX_UNSCHEDULED_AGE = 8 * DAY
"""The allowed age of the last backup, in seconds, if something other than a ScheduledBackup creates the Backups."""

RULE = "WAL archiving works, and base backups succeed on schedule"

BACKUPS_FAIL = "cloudnativepg-backups-fail"


@check(
    "AVL-DBS-004",
    "Every CloudNativePG cluster with backups archives its WAL, and its backups succeed on schedule",
    severity="critical",
    impact="observe",
    why="A cluster stays Ready while its backups fail. WAL that is not archived cannot be recovered, and it fills the "
    "disk of the primary.",
    remedy="Read the conditions of the Cluster and the status of its last Backup, and check the object store.",
    controls=BACKUP_CONTROLS,
    requires=["kind:clusters.postgresql.cnpg.io"],
    causes=[
        Cause(
            BACKUPS_FAIL,
            "loss",
            "{object} {has|have} failing WAL archiving or backups",
            absorbs=["no-backup"],
        )
    ],
    tags=["database-backup"],
)
def check_backups(cluster: ConnectedCluster, namespaces: list[str], judge: Judge) -> None:
    """The check passes if a CloudNativePG Cluster archives its WAL, its last backup succeeded and is
    not overdue, and it has an active ScheduledBackup with a method that the Cluster is configured
    for. A Cluster without a ScheduledBackup needs a Backup from the last 8 days. A Cluster that is
    hibernated, or has no backup configuration, is listed as skipped.

    A backup is *overdue* when it is older than the longest interval of its schedule plus half of
    that interval (at least 1 h, at most 12 h): 36 h for a daily schedule.
    """

    def by_database(kind: str) -> dict[tuple[str, str], list[Object]]:
        groups: dict[tuple[str, str], list[Object]] = {}
        for obj in cluster.snapshot.of_kind(GROUP, kind):
            meta = obj["metadata"]
            if is_judged(meta["namespace"], namespaces):
                name = meta["name"] if kind == "Cluster" else obj["spec"]["cluster"]["name"]
                groups.setdefault((meta["namespace"], name), []).append(obj)
        return groups

    databases = by_database("Cluster")
    try:
        schedules, backups = by_database("ScheduledBackup"), by_database("Backup")
    except ApiError as error:
        for (database,) in databases.values():
            judge.add(_archiving_failures(database))
            judge.inconclusive(database, f"cannot list its Backups and ScheduledBackups: {error}")
        schedules = {}
    else:
        for key, (database,) in databases.items():
            judge.add(results(database, schedules.get(key, []), backups.get(key, [])))

    if not databases and not schedules:
        raise NotEvaluated("there is no CloudNativePG Cluster")

    for namespace, name in sorted(schedules.keys() - databases.keys()):
        for schedule in schedules[namespace, name]:
            if not schedule["spec"].get("suspend"):
                remedy = "correct spec.cluster.name, or delete the ScheduledBackup"
                message = f"its Cluster {name} does not exist"
                judge.add([_failed(schedule, "missing-cluster", message, remedy)])


def results(
    database: Object, schedules: Sequence[Object], backups: Sequence[Object]
) -> list[Finding]:
    """Returns the findings for one Cluster, given its ScheduledBackups and Backups."""
    if annotations_of(database).get(HIBERNATION) == "on":
        return [Finding.skipped(database, "it is hibernated")]

    problems = [*_archiving_failures(database), *_last_backup_failures(database, backups)]
    last = last_success(database, backups)
    if not (schedules or last or configured_methods(database)):
        reason = "CloudNativePG is not configured to back it up; backups by other tools are not seen here"
        return problems or [Finding.skipped(database, reason)]

    problems += _scheduling_failures(database, schedules, backups)
    if problems:
        return problems
    if not last:
        return [
            Finding.inconclusive(database, "it has no backup yet, and the first is not overdue")
        ]

    return [Finding.passed(database, f"its last successful backup is from {last}", rule=RULE)]


def _failed(obj: Object, code: str, message: str, remedy: str, fix: Fix | None = None) -> Finding:
    return Finding.failed(obj, message, rule=RULE, remedy=remedy, code=code, fix=fix)


def _status(obj: Object) -> Object:
    return obj.get("status") or {}


def method_of(obj: Object) -> str:
    return str(obj["spec"].get("method") or DEFAULT_METHOD)


def configured_methods(database: Object) -> set[str]:
    """Returns the backup methods that a Cluster is configured for. A plugin counts only if it archives WAL."""
    methods = {DEFAULT_METHOD, "volumeSnapshot"} & set(database["spec"].get("backup") or {})
    if any(map(_archives_wal, _plugins(database))):
        methods.add("plugin")
    return methods


def _archives_wal(plugin: Object) -> bool:
    """The operator gives the WAL to each enabled plugin that can archive it, also without ``isWALArchiver``."""
    is_barman = plugin.get("name") == PLUGIN and value_at(plugin, "parameters.barmanObjectName")
    return bool(plugin.get("isWALArchiver") or is_barman)


def can_back_up(database: Object, schedule: Object) -> bool:
    """Whether a Cluster is configured for the method of a ScheduledBackup."""
    method = method_of(schedule)
    if method == "plugin":
        return bool(_plugins(database))
    return method in configured_methods(database)


def _plugins(database: Object) -> list[Object]:
    return [
        plugin for plugin in database["spec"].get("plugins") or [] if plugin.get("enabled", True)
    ]


def _archiving_failures(database: Object) -> Iterator[Finding]:
    reported = condition(database, ARCHIVING)
    if reported.get("status") == "False":
        message = f"WAL archiving fails ({ARCHIVING} is False): {redact_text(reported.get('message')) or 'no message'}"
        remedy = (
            "check the object store, its credentials and the log of the primary; do not delete files from pg_wal, "
            "which grows until archiving works again"
        )
        yield _failed(database, "wal-archiving-fails", message, remedy)


def _last_backup_failures(database: Object, backups: Sequence[Object]) -> Iterator[Finding]:
    """Yields a failure if a backup has failed since the last successful one."""
    failures = []
    for backup in backups:
        status = _status(backup)
        meta = backup["metadata"]
        if status.get("phase") in FAILED_PHASES:
            reason = redact_text(status.get("error")) or status["phase"]
            failures.append((meta["creationTimestamp"], f"Backup {meta['name']}: {reason}"))

    reported = condition(database, LAST_BACKUP)
    last = last_success(database, backups)
    if reported.get("status") == "False" and reported.get("reason") != STARTED:
        message = redact_text(reported.get("message")) or f"{LAST_BACKUP} is False"
        failures.append((reported.get("lastTransitionTime", last), message))

    if not failures:
        return

    failed_at, description = max(failures)
    if failed_at >= last:
        remedy = "read status.error of the Backup, correct the cause, and create a new Backup"
        yield _failed(
            database, "last-backup-failed", f"its last backup failed: {description}", remedy
        )


def last_success(database: Object, backups: Sequence[Object], method: str = "") -> str:
    """Returns the time of the last successful backup, by one method or by any; empty if there is none. API
    timestamps are in UTC, so they sort as text."""
    status = _status(database)
    reported = condition(database, LAST_BACKUP)
    times = [
        _status(backup).get("stoppedAt") or backup["metadata"]["creationTimestamp"]
        for backup in backups
        if _status(backup).get("phase") == "completed" and method in {"", method_of(backup)}
    ]
    if method:
        times.append((status.get("lastSuccessfulBackupByMethod") or {}).get(method, ""))
    else:
        times.append(status.get("lastSuccessfulBackup", ""))
        if reported.get("status") == "True" and not any(times):
            times.append(reported.get("lastTransitionTime", ""))
    return str(max(times))


def _scheduling_failures(
    database: Object, schedules: Sequence[Object], backups: Sequence[Object]
) -> Iterator[Finding]:
    """Checks each active schedule of a Cluster. One without any schedule needs a recent Backup."""
    active = [schedule for schedule in schedules if not schedule["spec"].get("suspend")]
    if schedules and not active:
        names = ", ".join(schedule["metadata"]["name"] for schedule in schedules)
        message = f"its ScheduledBackup {names} is suspended"
        fix = _resume_fix(database, schedules, backups)
        yield _failed(database, "schedule-suspended", message, "set suspend: false", fix)
    elif not schedules and (
        not (last := last_success(database, backups)) or age(last) > MAX_UNSCHEDULED_AGE
    ):
        state = (
            f"its last successful backup is from {last}"
            if last
            else "it has no base backup to replay WAL on"
        )
        remedy = "create a ScheduledBackup for it, with immediate: true"
        message = f"it has no ScheduledBackup, and {state}"
        missing = "no recent base backup" if last else "no base backup"
        title = f"{{object}} {{has|have}} {missing} and no ScheduledBackup"
        finding = _failed(database, "no-scheduled-backup", message, remedy)

        # If archiving fails too, the title of the cause says so.
        archiving_failures = list(_archiving_failures(database))
        yield finding if archiving_failures else replace(finding, title=title)

    # A backup by one method must not hide that the schedule of another is overdue.
    several_methods = len({method_of(schedule) for schedule in active}) > 1
    for schedule in active:
        last = last_success(database, backups, method_of(schedule) if several_methods else "")
        yield from _schedule_failures(database, schedule, last, backups)


def _resume_fix(
    database: Object, schedules: Sequence[Object], backups: Sequence[Object]
) -> Fix | None:
    """Returns a fix if there is only one schedule to resume, and it would work."""
    schedule = schedules[0]
    problems = _schedule_failures(database, schedule, last_success(database, backups), backups)
    if len(schedules) > 1 or any(
        not problem.code.startswith("backup-overdue") for problem in problems
    ):
        return None

    summary = f"Resume ScheduledBackup {schedule['metadata']['name']}; a backup that was missed may start at once."
    return Fix(summary, (changes.patch(schedule, {"spec": {"suspend": False}}, "merge"),))


def cron_expression(schedule: Object) -> str:
    """Returns the schedule of a ScheduledBackup with six fields."""
    expression = str(schedule["spec"]["schedule"])

    # The first field is always seconds; with only five fields, the day of the week is omitted.
    return f"{expression} *" if len(expression.split()) == 5 else expression


def _schedule_failures(
    database: Object, schedule: Object, last: str, backups: Sequence[Object]
) -> Iterator[Finding]:
    """Checks that a ScheduledBackup can run, and that the ``last`` successful backup is not overdue for it."""
    name = schedule["metadata"]["name"]
    method = method_of(schedule)
    expression = schedule["spec"]["schedule"]
    if not can_back_up(database, schedule):
        message = f"ScheduledBackup {name} uses the method {method}, which the Cluster is not configured for"
        remedy = "set spec.method of the ScheduledBackup to a configured method; a plugin needs pluginConfiguration too"
        yield _failed(database, f"method-not-configured:{name}", message, remedy)
        return

    limit = allowed_age(cron_expression(schedule))
    if limit is None:
        message = f"the schedule {expression!r} of ScheduledBackup {name} is invalid or never runs"
        yield _failed(
            database,
            f"invalid-schedule:{name}",
            message,
            "write six fields, beginning with the second",
        )
    elif (
        age(last or max(obj["metadata"]["creationTimestamp"] for obj in (database, schedule)))
        > limit
    ):
        ended = {"completed", *FAILED_PHASES}
        unfinished = sorted(
            b["metadata"]["name"] for b in backups if _status(b).get("phase") not in ended
        )
        message = describe(last, f"ScheduledBackup {name}", expression, limit)
        message += f"; Backup {unfinished[0]} has not finished" if unfinished else ""
        remedy = "read the status of its Backups and the operator's log: a Backup that is stuck blocks the next ones"
        yield _failed(database, f"backup-overdue:{name}", message, remedy)


CHECKS = [check_backups]
