"""Checks Velero backups: their content, status, storage location and schedules."""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from typing import TYPE_CHECKING, Any

from pytest_k8sha.checks.restore.controls import BACKUP
from pytest_k8sha.clusters.kube import normalize
from pytest_k8sha.core import commands
from pytest_k8sha.core.durations import DAY, HOUR
from pytest_k8sha.core.kubernetes.objects import with_default_spec
from pytest_k8sha.core.kubernetes.timestamps import seconds_of
from pytest_k8sha.core.plan_file import duration
from pytest_k8sha.core.verdicts.judge import about
from pytest_k8sha.experiments.backups.manifests import backup as backups
from pytest_k8sha.experiments.backups.manifests import completeness
from pytest_k8sha.experiments.probes.cluster_health import control_plane
from pytest_k8sha.experiments.probes.interval import Interval
from pytest_k8sha.experiments.probes.thresholds import check_age
from pytest_k8sha.extension import (
    Cause,
    ObjectRef,
    check,
    labels_of,
    name_of,
    redact_text,
    value_at,
)
from pytest_k8sha.systems.velero import expected
from pytest_k8sha.systems.velero.archive import API, Stored
from pytest_k8sha.systems.velero.schedules import inactive_reason, omissions_of, resume, template_of
from pytest_k8sha.systems.velero.template import LEFT_OUT, includes

if TYPE_CHECKING:
    from pytest_k8sha.core.kubernetes.object_keys import Key
    from pytest_k8sha.extension import ConnectedCluster, Judge
    from pytest_k8sha.systems.velero.restore_plan_sections import VeleroPlan

MAX_STATUS_AGE = HOUR
"""Seconds after which the status of a storage location is stale. By default Velero validates it every minute."""
MAX_UPDATE_DELAY = 10.0
"""The maximum seconds for a status update from Velero to reach the API server."""
SCHEDULE = "velero.io/schedule-name"
"""The label of a backup that a Schedule created."""


@check(
    "RST-VEL-001",
    "Velero's backup holds every object of the namespaces, unchanged",
    severity="critical",
    impact="observe",
    why="`Completed` says that Velero visited the objects it listed; it reports no error for an unknown kind.",
    remedy="Include the object in the backup, or exclude it in the restore plan.",
    controls=BACKUP,
    causes=[
        Cause(
            "velero-backup-incomplete",
            "loss",
            "The Velero backup lacks objects or volume data of {object}",
            object="namespace",
        ),
        Cause("velero-backup-unusable", code="unreadable-backup"),
    ],
)
def check_complete(
    cluster: ConnectedCluster, velero_backup: Stored, velero_plan: VeleroPlan, judge: Judge
) -> None:
    """The phase `Completed` is not enough. The archive is read object by object, with the same rules
    for paths and links as a manifest backup, and compared with the cluster. An object that changed
    after the backup started only has to be present. An unreadable archive fails.

    Unless `backup:` names a backup, the newest finished one is checked. A full backup is preferred
    to a newer backup of only a few kinds, such as an hourly backup of Secrets, as long as `max_age`
    allows it.
    """
    stored, plan = velero_backup, velero_plan
    for problem in stored.problems:
        remedy = "create a new backup, and read the log of this one"
        judge.failed(stored.ref, seen=str(problem), remedy=remedy, code="unreadable-backup")

    if stored.problems:
        return

    live, unlisted = backups.inventory(cluster)
    # The cluster is compared with a backup of the past, so changes since its start are not faults of the backup.
    began = stored.moment("startTimestamp")
    present = {
        key: obj
        for key, obj in live.items()
        if _is_required(key, plan) and not normalize.skipped(obj)
    }
    for name in plan.namespaces:
        judge.control(
            any(key.namespace == name for key in present), f"the namespace {name} holds objects"
        )

    for kind in plan.cluster_scoped:
        control = f"the cluster holds a {kind} that belongs in the backup"
        judge.control(any(key.kind == kind for key in present), control)

    expected_objects = {}
    for key, obj in sorted(present.items()):
        if key.kind in plan.excluded:
            judge.skipped(key, "the plan excludes its kind")
        elif not plan.labels.items() <= labels_of(obj).items():
            judge.skipped(key, "the plan excludes it by its labels")
        elif why := normalize.changed_after_backup(obj, began, in_backup=key in stored.objects):
            judge.skipped(key, why)
        elif plan.labels and normalize.changed_after_backup(obj, began, in_backup=True):
            judge.inconclusive(
                key,
                "it is not in the backup and has changed since; its labels at the time are unknown",
            )
        else:
            expected_objects[key] = expected.comparable(obj)

    judge.control(bool(expected_objects), "the backup is younger than the objects")
    for kind, reason in unlisted.items():
        judge.inconclusive(ObjectRef.for_name(f"kind {kind}"), f"it could not be read: {reason}")

    stored_objects = {
        key: expected.comparable(obj)
        for key, obj in stored.objects.items()
        if key in expected_objects
    }
    comparison = completeness.compare(expected_objects, stored_objects)
    remedy = "include the object in the backup, or exclude it in the plan"
    completeness.report(judge, comparison, remedy=remedy)


@check(
    "RST-VEL-002",
    "Velero's backup succeeded, is recent and not expired, and its storage location is available",
    severity="high",
    impact="observe",
    why="A storage location that is unavailable, and a backup that failed in part or expired, raise no alert by "
    "themselves.",
    remedy="Read the backup's log and the status of the storage location.",
    controls=BACKUP,
    causes=[
        Cause(
            "velero-backup-unusable",
            "loss",
            "The Velero backup of {object} failed, is too old or cannot be reached",
            object="cluster",
        )
    ],
    tags=["backup"],
)
def check_status(
    cluster: ConnectedCluster, velero_backup: Stored, velero_plan: VeleroPlan, judge: Judge
) -> None:
    """The check reads the backup's phase, errors and expiration, and its age by Velero's clock, whose
    skew is measured. Velero must have validated the storage location within the last hour, or three
    validation intervals if that is longer. A VolumeSnapshotLocation has no status, so it is not
    checked.
    """
    stored, plan = velero_backup, velero_plan
    status = stored.status
    name = stored.ref.name
    phase = status.get("phase", "")
    errors = int(status.get("errors") or 0)
    why = redact_text(
        status.get("failureReason") or ", ".join(status.get("validationErrors") or [])
    )
    summary = f"{phase or 'no phase'}, {errors} errors, {int(status.get('warnings') or 0)} warnings"
    if why:
        summary += f": {why}"
    remedy = f"read `{commands.command('velero backup logs {}', stored.name)}`"
    is_sound = phase == "Completed" and not errors
    judge.that(is_sound, stored.ref, seen=summary, remedy=remedy, code="backup-not-completed")

    locations = cluster.resource(API, "BackupStorageLocation").list(plan.namespace)
    judge.control(bool(locations), "there is a storage location")
    now = clock(judge, cluster, plan)
    # The store has the location's name at backup time, and the Backup object has its current name.
    backup = cluster.resource(API, "Backup").find(stored.name, plan.namespace) or {}
    location_name = (backup.get("spec") or {}).get("storageLocation") or stored.location
    own_locations = [
        location for location in locations if location["metadata"]["name"] == location_name
    ]
    for location in own_locations:
        available(judge, location, now or control_plane.clock(cluster))

    if locations and not own_locations:
        remedy = "recreate it on the same bucket: without it no restore finds the backup"
        ref = ObjectRef("BackupStorageLocation", location_name, plan.namespace, API)
        subject = f"storage location {location_name}"
        judge.failed(
            subject,
            seen="it does not exist",
            remedy=remedy,
            code="missing-storage-location",
            about=ref,
        )
    if now is None:
        return

    # A backup spans an interval. Its age counts from its start, and timestamps have one-second resolution.
    start = stored.moment("startTimestamp")
    end = stored.moment("completionTimestamp")
    backup_time = Interval(start, max(start, end) + 1)
    remedy = "schedule backups more often"
    check_age(
        judge, f"{name}: age", backup_time, now, plan.max_age, remedy, name=name, about=stored
    )

    expires = stored.moment("expiration")
    subject = f"{name}: expiration"
    remedy = "keep it longer (spec.ttl)"
    left = f"in {expires - now.hi:.0f} s"
    judge.that(
        expires > now.hi,
        subject,
        seen=left,
        remedy=remedy,
        name=name,
        code="backup-expired",
        about=stored,
    )


def clock(judge: Judge, cluster: ConnectedCluster, plan: VeleroPlan) -> Interval | None:
    """Returns the current time on Velero's clock, which dates its backups, in seconds since the epoch. This is the API
    server's time plus the clock skew in Velero's last status update of a storage location. Returns None, with an
    inconclusive finding, if there is no such update or the skew exceeds the maximum backup age."""
    locations = cluster.resource(API, "BackupStorageLocation").list(plan.namespace)
    subject = ObjectRef.for_name("Velero's clock")
    newest_skew = max(
        filter(None, map(_skew, locations)), key=lambda sample: sample[0], default=None
    )
    if newest_skew is None:
        judge.inconclusive(
            subject, "no storage location reports it, so the age of backups cannot be determined"
        )
        return None

    _, skew = newest_skew
    # Report the value of the interval that is closest to zero.
    least = max(skew.lo, min(0.0, skew.hi))
    judge.measure("Velero's clock less the API server's", least, "s", skew.lo, skew.hi)
    if skew.min_magnitude > plan.max_age:
        problem = (
            f"it and the API server's are {skew.min_magnitude:.0f} s apart, more than the objective"
        )
        judge.inconclusive(subject, f"{problem}: the age cannot be determined")
        return None

    return control_plane.clock(cluster) + skew


def _skew(location: Mapping[str, Any]) -> tuple[float, Interval] | None:
    """Returns when the API server last received Velero's status update of a storage location, by the server's clock,
    and how far ahead the time in that update is. Both have one-second resolution. None if there is no such update."""
    status = location.get("status") or {}
    status_times = [
        seconds_of(status[key])
        for key in ("lastValidationTime", "lastSyncedTime")
        if status.get(key)
    ]
    entries = location["metadata"].get("managedFields") or []
    update_times = [
        seconds_of(e["time"])
        for e in entries
        if e.get("time") and "f:status" in (e.get("fieldsV1") or {})
    ]
    if not status_times or not update_times:
        return None

    ahead = max(status_times) - max(update_times)
    return max(update_times), Interval(ahead - 1, ahead + 1 + MAX_UPDATE_DELAY)


def available(judge: Judge, location: Mapping[str, Any], now: Interval) -> None:
    """Checks that a storage location is available. The status must be recent, because it persists after Velero
    stops."""
    judge = about(judge, location)
    status = location.get("status") or {}
    subject = f"storage location {location['metadata']['name']}"
    phase = status.get("phase", "no phase")
    validated_at = status.get("lastValidationTime")
    validation_interval = float(
        duration((location.get("spec") or {}).get("validationFrequency") or "0s")
    )
    if phase != "Available":
        problem = " ".join(filter(None, [phase, redact_text(status.get("message", ""))]))
        remedy = "check that the bucket exists and that its credentials are valid"
        judge.failed(subject, seen=problem, remedy=remedy, code="storage-location-unavailable")
    elif not validated_at:
        judge.inconclusive(subject, "its phase is Available, but it has no lastValidationTime")
    elif abs(now.lo - seconds_of(validated_at)) > max(MAX_STATUS_AGE, 3 * validation_interval):
        judge.inconclusive(
            subject,
            f"it was available at {validated_at}, and not validated since: check that Velero runs",
        )
    else:
        judge.passed(subject, phase)


@check(
    "RST-VEL-004",
    "A Velero schedule backs up each namespace often enough, and keeps the backups long enough",
    severity="high",
    impact="observe",
    why="A schedule that was paused for an hour stays paused; a backup that is kept for a day is gone when it is "
    "needed.",
    remedy="Resume the schedule, run it more often, and give its template a longer ttl.",
    controls=BACKUP,
    causes=[
        Cause(
            "velero-schedule-insufficient",
            "loss",
            "{object} {is|are} not backed up often enough, or the backups expire too soon",
        )
    ],
)
def check_schedules(cluster: ConnectedCluster, velero_plan: VeleroPlan, judge: Judge) -> None:
    """A schedule must not exclude anything that must be restored: directly, through its resource
    policy, or through the global volume policy of the Velero server.
    """
    schedules = with_default_spec(cluster.resource(API, "Schedule").list(velero_plan.namespace))
    completed = _local_backups(cluster, velero_plan)
    omissions = omissions_of(judge, cluster, schedules, velero_plan)
    has_unknown_omissions = any(f.is_inconclusive and f.object for f in judge.findings)
    namespaces = cluster.resource("v1", "Namespace").list()
    excluded = {name_of(obj) for obj in namespaces if labels_of(obj).get(LEFT_OUT) == "true"}

    last_starts: dict[str, float] = {}
    for namespace in velero_plan.namespaces:
        is_excluded = namespace in excluded
        exclusion = f"excludes it because of its label {LEFT_OUT}" if is_excluded else ""
        problems = {}
        for schedule in schedules:
            if includes(template_of(schedule), namespace):
                name = name_of(schedule)
                omission = omissions.get((name, namespace), "")
                problems[name] = inactive_reason(schedule) or exclusion or omission
        active = {name for name, problem in problems.items() if not problem}

        fix = None
        if not active and not is_excluded:
            fix = resume(cluster, schedules, velero_plan, namespace)

        is_scheduled = judge.that(
            bool(active),
            f"namespace {namespace}: schedule",
            seen=_describe_schedules(active, problems, len(schedules)),
            remedy="create a Schedule that includes the whole namespace, or resume the existing one",
            name=f"namespace {namespace}",
            code="no-schedule",
            fix=fix,
            about=ObjectRef.for_namespace(namespace),
        )
        if not is_scheduled:
            continue

        if has_unknown_omissions:
            reason = "it is not known whether the schedules include all its objects and volumes"
            ref = ObjectRef.for_namespace(namespace)
            judge.inconclusive(f"namespace {namespace}: content", reason, about=ref)

        newest = _newest_backups(completed, active, namespace)
        _judge_retention(judge, velero_plan, namespace, newest)
        if newest:
            last_starts[namespace] = max(_start_of(backup) for backup in newest)

    if last_starts:
        _judge_ages(judge, cluster, velero_plan, last_starts)


def _describe_schedules(active: set[str], problems: Mapping[str, str], total: int) -> str:
    """Names the schedules that back up a namespace, or says why none does."""
    if active:
        return ", ".join(sorted(active))
    if problems:
        return "; ".join(f"{name} {problem}" for name, problem in problems.items())
    return f"none of {total} includes it"


def _start_of(backup: Mapping[str, Any]) -> float:
    return seconds_of(backup["status"]["startTimestamp"])


def _newest_backups(
    backups: Iterable[Mapping[str, Any]], schedules: set[str], namespace: str
) -> list[Mapping[str, Any]]:
    """Returns the newest backup of each schedule: one may provide the frequency, and another the retention."""
    newest = {}
    for backup in sorted(backups, key=_start_of):
        schedule = labels_of(backup).get(SCHEDULE, "")
        # The namespace may have been added to the schedule after this backup.
        if schedule in schedules and includes(backup["spec"], namespace):
            newest[schedule] = backup
    return list(newest.values())


def _judge_retention(
    judge: Judge, plan: VeleroPlan, namespace: str, newest: list[Mapping[str, Any]]
) -> None:
    """Judges whether a namespace has a completed backup that is retained for long enough."""
    subject = f"namespace {namespace}"
    about = ObjectRef.for_namespace(namespace)
    if not newest:
        judge.failed(
            f"{subject}: backups",
            seen="the schedule has no completed backup",
            remedy="read Velero's log",
            name=subject,
            code="no-completed-backup",
            about=about,
        )
        return

    ttl = max(float(duration(backup["spec"].get("ttl") or "0s")) for backup in newest)
    judge.that(
        ttl >= plan.store.retention,
        f"{subject}: kept",
        seen=f"{ttl / DAY:.1f} days, {plan.store.retention / DAY:g} days are required",
        remedy="give the template of the schedule a longer ttl",
        name=subject,
        code="short-retention",
        about=about,
    )


def _judge_ages(
    judge: Judge, cluster: ConnectedCluster, plan: VeleroPlan, last_starts: Mapping[str, float]
) -> None:
    """Judges the age of the newest backup of each namespace."""
    now = clock(judge, cluster, plan)
    if not now:
        return

    remedy = "run the schedule more often"
    for namespace, start in last_starts.items():
        subject = f"namespace {namespace}"
        about = ObjectRef.for_namespace(namespace)
        begun = Interval(start, start + 1)  # the timestamp has whole seconds
        title = f"{subject}: age"
        check_age(judge, title, begun, now, plan.max_age, remedy, name=subject, about=about)


def _local_backups(cluster: ConnectedCluster, plan: VeleroPlan) -> list[dict[str, Any]]:
    """Returns the completed backups of this cluster. Velero also lists the backups of other clusters from read-only
    storage locations, and their schedules may have the same names."""
    locations = cluster.resource(API, "BackupStorageLocation").list(plan.namespace)
    read_only = {
        name_of(location)
        for location in locations
        if value_at(location, "spec.accessMode") == "ReadOnly"
    }
    listed = with_default_spec(cluster.resource(API, "Backup").list(plan.namespace))
    completed = [backup for backup in listed if value_at(backup, "status.phase") == "Completed"]
    return [
        backup for backup in completed if backup["spec"].get("storageLocation") not in read_only
    ]


def _is_required(key: Key, plan: VeleroPlan) -> bool:
    """Whether an object of the cluster has to be in the backup."""
    if key.namespace:
        return key.namespace in plan.namespaces
    return key.kind in plan.cluster_scoped or (
        key.kind == "Namespace" and key.name in plan.namespaces
    )
