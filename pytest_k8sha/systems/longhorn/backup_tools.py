"""The claims that Longhorn's recurring jobs back up. AVL-STO-005 says why such a backup fails."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from dataclasses import replace
from typing import TYPE_CHECKING

from pytest_k8sha.disaster_recovery.backup.coverage.objects import REDACTED, is_redacted
from pytest_k8sha.disaster_recovery.backup.coverage.recency import recency
from pytest_k8sha.disaster_recovery.backup.coverage.tools import BackupTool, Coverage, State
from pytest_k8sha.extension import name_of, value_at
from pytest_k8sha.systems.longhorn.recurring_jobs import (
    ENABLED,
    JOB,
    NOT_BACKED_UP,
    SYSTEM_BACKUP,
    copies_volumes,
    runs_for,
)

if TYPE_CHECKING:
    from pytest_k8sha.disaster_recovery.backup.coverage.claims import Claim
    from pytest_k8sha.disaster_recovery.backup.coverage.objects import ClusterObjects
    from pytest_k8sha.extension import Object

GROUP = "longhorn.io"
DRIVER = "driver.longhorn.io"


def _is_longhorn_claim(claim: Claim) -> bool:
    return bool(claim.volume and value_at(claim.volume, "spec.csi.driver") == DRIVER)


def _coverage(objects: ClusterObjects, claims: Sequence[Claim]) -> Iterator[Coverage]:
    all_jobs = objects.list(GROUP, "RecurringJob")
    if is_redacted([job["spec"].get("task") for job in all_jobs]):
        for claim in claims:
            yield Coverage(claim, State.UNKNOWN, f"the tasks of Longhorn's jobs {REDACTED}")
        return

    # A snapshot of Longhorn is stored in its volume, and is lost with it.
    jobs = [job for job in all_jobs if copies_volumes(job) and "backup" in job["spec"]["task"]]
    if not jobs:
        return

    volumes = {name_of(volume): volume for volume in objects.list(GROUP, "Volume")}
    targets = {name_of(target): target for target in objects.list(GROUP, "BackupTarget")}
    for claim in claims:
        volume = volumes.get(value_at(claim.volume or {}, "spec.csi.volumeHandle"))
        if volume is None:
            yield Coverage(claim, State.UNKNOWN, "its Longhorn Volume was not found")
        else:
            yield from _answers(objects, claim, volume, jobs, targets)


def _answers(
    objects: ClusterObjects,
    claim: Claim,
    volume: Object,
    jobs: Sequence[Object],
    targets: dict[str, Object],
) -> Iterator[Coverage]:
    own_jobs = [job for job in jobs if runs_for(job, volume)]
    if not own_jobs:
        reason = "no recurring backup job of Longhorn selects the volume"
        remedy = (
            f"give the Longhorn Volume of each claim the label {JOB}{name_of(jobs[0])}={ENABLED}"
        )
        yield Coverage(claim, State.NOT_SELECTED, reason, remedy)

    target = targets.get(volume["spec"].get("backupTargetName") or "default")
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
    if not result.problem and not value_at(target, "status.available"):
        result = replace(result, problem="its BackupTarget is not known to be available")

    reason = f"{name} backs up the volume"
    answer = Coverage(
        claim, State.COVERED, reason, schedule=job, reported_as=(volume, NOT_BACKED_UP)
    )
    remedy = f"correct what the BackupTarget, the volume's Backups or the pods of {name} report"
    return result.applied_to(answer, remedy)


BACKUP_TOOLS = [BackupTool("Longhorn", _coverage, _is_longhorn_claim)]
