"""The claims of CloudNativePG clusters that have a ScheduledBackup. AVL-DBS-004 says why such a backup fails."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from dataclasses import replace
from typing import TYPE_CHECKING

from pytest_k8sha.core.errors import K8shaError
from pytest_k8sha.core.grouping import grouped
from pytest_k8sha.extension import labels_of, name_of, value_at
from pytest_k8sha.models.backups.tools import OUTSIDE, RECENT, BackupTool, Coverage, State
from pytest_k8sha.systems.cloudnativepg.archives import archive_of
from pytest_k8sha.systems.cloudnativepg.checks import (
    FAILED_PHASES,
    GROUP,
    last_success,
)
from pytest_k8sha.systems.cloudnativepg.recovery_points import ScheduledBackup
from pytest_k8sha.systems.cloudnativepg.replicas import is_replica

if TYPE_CHECKING:
    from pytest_k8sha.extension import Object
    from pytest_k8sha.models.backups.claims import Claim
    from pytest_k8sha.models.backups.objects import ClusterObjects

CLUSTER = "cnpg.io/cluster"
"""The label of a claim that names its Cluster."""


def _is_claim_of_cluster(claim: Claim) -> bool:
    return CLUSTER in labels_of(claim.obj)


def _coverage(objects: ClusterObjects, claims: Sequence[Claim]) -> Iterator[Coverage]:
    def by_cluster(kind: str) -> dict[tuple[str, str], list[Object]]:
        return grouped(
            ((obj["metadata"]["namespace"], value_at(obj, "spec.cluster.name")), obj)
            for obj in objects.list(GROUP, kind)
        )

    databases = {
        (c["metadata"]["namespace"], name_of(c)): c for c in objects.list(GROUP, "Cluster")
    }
    schedules = by_cluster("ScheduledBackup")
    backups = by_cluster("Backup")
    by_database = grouped(
        ((claim.namespace, labels_of(claim.obj)[CLUSTER]), claim) for claim in claims
    )
    for key, own_claims in by_database.items():
        if key not in databases:
            continue

        own_backups = backups.get(key, [])
        own_schedules = [
            ScheduledBackup(objects, obj, databases[key], own_backups)
            for obj in schedules.get(key, [])
        ]
        for claim in own_claims:
            for schedule in own_schedules:
                yield schedule.coverage(claim)
            if not own_schedules:
                yield _unscheduled(objects, claim, databases[key], own_backups)


def _unscheduled(
    objects: ClusterObjects, claim: Claim, database: Object, backups: Sequence[Object]
) -> Coverage:
    """Returns the answer for a Cluster without a ScheduledBackup."""
    try:
        archive = archive_of(objects, database)
    except K8shaError:  # only the place is unknown then
        archive = None

    last = last_success(database, backups)
    answer = Coverage(
        claim,
        State.NOT_SELECTED,
        "it has no ScheduledBackup",
        saved_by="CloudNativePG Backups without a schedule" if last else "",
        last_success=last,
        store=archive.store(objects) if archive else None,
    )

    usable = [b for b in backups if value_at(b, "status.phase") not in FAILED_PHASES]
    if any(objects.age(backup["metadata"]["creationTimestamp"]) < RECENT for backup in usable):
        reason = "it has a recent Backup, but no ScheduledBackup"
        return replace(answer, state=State.UNKNOWN, reason=reason)
    if is_replica(database):
        reason = "it is a replica cluster, whose source may have the backups"
        return Coverage(claim, State.UNKNOWN, reason)

    remedy = (
        "create a ScheduledBackup with immediate: true, and the method of the Cluster's archive"
    )
    if archive is None:
        remedy = f"configure {OUTSIDE} for the Cluster, and create a ScheduledBackup"
    elif not (last or archive.last_base_backup):
        answer = replace(
            answer, reason=f"{answer.reason}, and no base backup to replay its archived WAL on"
        )
    return replace(answer, remedy=remedy)


BACKUP_TOOLS = [BackupTool("CloudNativePG", _coverage, _is_claim_of_cluster, GROUP)]
