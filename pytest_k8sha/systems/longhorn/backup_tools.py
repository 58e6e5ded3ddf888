"""The claims that Longhorn's recurring jobs back up. AVL-STO-005 says why such a backup fails."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence
from dataclasses import replace
from typing import TYPE_CHECKING
from urllib.parse import parse_qs

from pytest_k8sha.checks.restore.coverage.changes import BackupInput, change_since, data_inputs
from pytest_k8sha.checks.restore.coverage.obstacles import Obstacle, missing_secret
from pytest_k8sha.checks.restore.coverage.recency import recency
from pytest_k8sha.extension import ObjectRef, name_of, value_at
from pytest_k8sha.models.backups.objects import REDACTED, is_redacted
from pytest_k8sha.models.backups.tools import OUTSIDE, BackupTool, Coverage, State
from pytest_k8sha.systems.longhorn.backup_targets import (
    SNAPSHOTS,
    Targets,
    snapshot_store,
    store_of,
)
from pytest_k8sha.systems.longhorn.recurring_jobs import (
    ENABLED,
    JOB,
    NOT_BACKED_UP,
    SYSTEM_BACKUP,
    copies_volumes,
    runs_for,
)

if TYPE_CHECKING:
    from pytest_k8sha.extension import Object
    from pytest_k8sha.models.backups.claims import Claim
    from pytest_k8sha.models.backups.objects import ClusterObjects

GROUP = "longhorn.io"
DRIVER = "driver.longhorn.io"
_MANAGER = "longhorn-manager"
"""It writes to a BackupTarget at each poll. When it changes the store, it clears the last backup of a Volume."""
_HARMLESS_IN_TARGET = ("pollInterval", "syncRequestedAt")


def _is_longhorn_claim(claim: Claim) -> bool:
    return bool(claim.volume and value_at(claim.volume, "spec.csi.driver") == DRIVER)


def _coverage(objects: ClusterObjects, claims: Sequence[Claim]) -> Iterator[Coverage]:
    all_jobs = objects.list(GROUP, "RecurringJob")
    if is_redacted([job["spec"].get("task") for job in all_jobs]):
        for claim in claims:
            yield Coverage(claim, State.UNKNOWN, f"the tasks of Longhorn's jobs {REDACTED}")
        return

    saving_jobs = list(filter(copies_volumes, all_jobs))
    jobs = list(filter(_makes_backups, saving_jobs))
    if len(jobs) < len(saving_jobs):
        yield from _with_only_snapshots(objects, claims, saving_jobs)
    if not jobs:
        return

    targets = objects.shared(Targets)
    restores = _last_restores(targets.volumes.values())
    for claim in claims:
        volume = targets.volume_of(claim)
        if volume is None:
            yield Coverage(claim, State.UNKNOWN, "its Longhorn Volume was not found")
            continue

        target = targets.of(volume)
        store = store_of(objects, target)
        last_restore, restored_by = restores.get(name_of(volume), ("", ""))
        for answer in _answers(objects, claim, volume, jobs, target):
            yield replace(answer, store=store, last_restore=last_restore, restored_by=restored_by)


def _makes_backups(job: Object) -> bool:
    return "backup" in job["spec"]["task"]


def _with_only_snapshots(
    objects: ClusterObjects, claims: Sequence[Claim], jobs: Sequence[Object]
) -> Iterator[Coverage]:
    """Yields an answer for each claim whose jobs make no backups. It fails because of its store."""
    for claim in claims:
        volume = objects.shared(Targets).volume_of(claim)
        own_jobs = [job for job in jobs if volume and runs_for(job, volume)]
        if own_jobs and not any(map(_makes_backups, own_jobs)):
            name = f"Longhorn RecurringJob {name_of(own_jobs[0])}"
            reason = (
                f"{name} only takes snapshots, and no job with the task backup selects the volume"
            )
            yield Coverage(claim, State.UNKNOWN, reason, saved_by=name, store=SNAPSHOTS)


def _last_restores(volumes: Iterable[Object]) -> dict[str, tuple[str, str]]:
    """Returns when, and into which Volume, a backup was last restored, by the name of the Volume that it saved."""
    restores: dict[str, tuple[str, str]] = {}
    for volume in volumes:
        status = volume.get("status") or {}
        is_complete = status.get("restoreInitiated") and not status.get("restoreRequired")
        if not is_complete or status.get("robustness") == "faulted":
            continue

        _, _, query = volume["spec"].get("fromBackup", "").partition("?")
        restore = volume["metadata"]["creationTimestamp"], f"Longhorn Volume {name_of(volume)}"
        for source in parse_qs(query).get("volume", ()):
            restores[source] = max(restore, restores.get(source, restore))
    return restores


def _answers(
    objects: ClusterObjects,
    claim: Claim,
    volume: Object,
    jobs: Sequence[Object],
    target: Object | None,
) -> Iterator[Coverage]:
    own_jobs = [job for job in jobs if runs_for(job, volume)]
    if not own_jobs:
        reason = "no recurring backup job of Longhorn selects the volume"
        remedy = (
            f"give the Longhorn Volume of each claim the label {JOB}{name_of(jobs[0])}={ENABLED}"
        )
        yield Coverage(claim, State.NOT_SELECTED, reason, remedy)

    for job in own_jobs:
        yield _answer(objects, claim, volume, job, target)


def _answer(
    objects: ClusterObjects, claim: Claim, volume: Object, job: Object, target: Object | None
) -> Coverage:
    name = f"RecurringJob {name_of(job)} of Longhorn"
    policy = value_at(job, "spec.parameters.volume-backup-policy")
    if job["spec"]["task"] == SYSTEM_BACKUP and policy != "always":
        return Coverage(claim, State.UNKNOWN, f"{name} may keep an old backup of the volume")

    last_success = value_at(volume, "status.lastBackupAt") or ""
    since = max(obj["metadata"]["creationTimestamp"] for obj in (volume, job))
    result = recency(objects, job["spec"].get("cron", ""), last_success=last_success, since=since)

    # The jobs skip a detached volume, whose data does not change: an old backup may be current.
    if last_success and value_at(volume, "status.state") == "detached":
        result = replace(result, is_overdue=False)
    if not result.problem and value_at(target, "status.available") is None:
        result = replace(result, problem="its BackupTarget is not known to be available")

    reason = f"{name} backs up the volume"
    answer = Coverage(
        claim,
        State.COVERED,
        reason,
        schedule=job,
        reported_as=(volume, NOT_BACKED_UP),
        saved_by=f"Longhorn RecurringJob {name_of(job)}",
    )
    remedy = f"correct what the BackupTarget, the volume's Backups or the pods of {name} report"
    answer = result.applied_to(answer, remedy)
    change = change_since(objects, volume, last_success, _inputs(objects, volume, target))
    answer = replace(answer, outdated_by=change)

    obstacle = _obstacle(objects, volume, target) if target and not answer.is_overdue else None
    return obstacle.applied_to(answer) if obstacle else answer


def _inputs(
    objects: ClusterObjects, volume: Object, target: Object | None
) -> Iterator[BackupInput]:
    """A backup has the whole volume, so only its store can change."""
    yield BackupInput(volume, "spec.backupTargetName", controller=_MANAGER)
    if target is None:
        return

    yield BackupInput(target, harmless=_HARMLESS_IN_TARGET, controller=_MANAGER)
    secret = value_at(target, "spec.credentialSecret")
    if secret:
        yield from data_inputs(objects, "Secret", target["metadata"]["namespace"], secret)


def _obstacle(objects: ClusterObjects, volume: Object, target: Object) -> Obstacle | None:
    name = f"BackupTarget {name_of(target)}"
    reported_as = ObjectRef.of(volume), NOT_BACKED_UP
    if value_at(target, "status.available") is False:
        remedy = f"give {name} the URL and the credentials of {OUTSIDE}, or correct what its conditions report"
        return Obstacle(f"{name} is not available", remedy, reported_as)

    namespace = target["metadata"]["namespace"]
    secret = value_at(target, "spec.credentialSecret")
    if secret and not is_redacted(secret) and missing_secret(objects, namespace, secret):
        remedy = f"create Secret {namespace}/{secret} with the credentials of the store"
        return Obstacle(f"the Secret {secret} of {name} does not exist", remedy, reported_as)
    return None


BACKUP_TOOLS = [
    BackupTool("Longhorn", _coverage, _is_longhorn_claim, snapshot_store=snapshot_store)
]
