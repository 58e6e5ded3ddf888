"""The claims of CloudNativePG clusters that have a ScheduledBackup. AVL-DBS-004 says why such a backup fails."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from typing import TYPE_CHECKING

from pytest_k8sha.core.grouping import grouped
from pytest_k8sha.disaster_recovery.backup.coverage.recency import recency
from pytest_k8sha.disaster_recovery.backup.coverage.tools import (
    RECENT,
    BackupTool,
    Coverage,
    State,
)
from pytest_k8sha.extension import labels_of, name_of, value_at
from pytest_k8sha.systems.cloudnativepg.checks import (
    BACKUPS_FAIL,
    FAILED_PHASES,
    GROUP,
    can_back_up,
    cron_expression,
    last_success,
)

if TYPE_CHECKING:
    from pytest_k8sha.disaster_recovery.backup.coverage.claims import Claim
    from pytest_k8sha.disaster_recovery.backup.coverage.objects import ClusterObjects
    from pytest_k8sha.extension import Object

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
    for claim in claims:
        key = (claim.namespace, labels_of(claim.obj)[CLUSTER])
        if key not in databases:
            continue

        own_schedules = schedules.get(key, [])
        own_backups = backups.get(key, [])
        active = [schedule for schedule in own_schedules if not schedule["spec"].get("suspend")]
        for schedule in active:
            yield _scheduled(objects, claim, databases[key], schedule, own_backups)
        if not active:
            yield _unscheduled(objects, claim, databases[key], own_schedules, own_backups)


def _scheduled(
    objects: ClusterObjects,
    claim: Claim,
    database: Object,
    schedule: Object,
    backups: Sequence[Object],
) -> Coverage:
    """Returns the answer of one active ScheduledBackup."""
    name = f"ScheduledBackup {name_of(schedule)}"
    if can_back_up(database, schedule):
        state = State.COVERED
        reason = f"{name} backs up the database"
    else:
        state = State.UNKNOWN
        reason = f"{name} selects the Cluster, which shows no configuration for its method"
    answer = Coverage(claim, state, reason, schedule=schedule, reported_as=(database, BACKUPS_FAIL))

    result = recency(
        objects,
        cron_expression(schedule),
        last_success=last_success(database, backups),
        since=max(obj["metadata"]["creationTimestamp"] for obj in (database, schedule)),
    )
    remedy = "correct what the status of the Cluster's Backups or the operator's log reports"
    return result.applied_to(answer, remedy)


def _unscheduled(
    objects: ClusterObjects,
    claim: Claim,
    database: Object,
    schedules: Sequence[Object],
    backups: Sequence[Object],
) -> Coverage:
    """Returns the answer for a Cluster without an active ScheduledBackup."""
    if schedules:
        name = f"ScheduledBackup {claim.namespace}/{name_of(schedules[0])}"
        remedy = f"set spec.suspend of {name} to false"
        return Coverage(claim, State.INACTIVE, f"{name} is suspended", remedy, schedules[0])

    usable = [b for b in backups if value_at(b, "status.phase") not in FAILED_PHASES]
    if any(objects.age(backup["metadata"]["creationTimestamp"]) < RECENT for backup in usable):
        reason = "it has a recent Backup, but no ScheduledBackup"
        return Coverage(claim, State.UNKNOWN, reason)
    if value_at(database, "spec.replica"):
        reason = "it is a replica cluster, whose source may have the backups"
        return Coverage(claim, State.UNKNOWN, reason)

    remedy = "configure an object store or volume snapshots for the Cluster, and create a ScheduledBackup"
    return Coverage(claim, State.NOT_SELECTED, "it has no ScheduledBackup", remedy)


BACKUP_TOOLS = [BackupTool("CloudNativePG", _coverage, _is_claim_of_cluster, GROUP)]
