"""The claims of which something takes CSI snapshots regularly. RST-VOL-001 checks that those are usable."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from dataclasses import replace
from itertools import pairwise
from typing import TYPE_CHECKING

from pytest_k8sha.checks.restore.coverage.creation import (
    awaiting_first_backup,
    is_recreated,
    taken_at,
)
from pytest_k8sha.checks.restore.coverage.recency import recency
from pytest_k8sha.checks.restore.coverage.stores import stores_of
from pytest_k8sha.core.durations import DAY, HOUR
from pytest_k8sha.core.grouping import grouped
from pytest_k8sha.extension import is_being_deleted, name_of, value_at
from pytest_k8sha.models.backups.tools import RECENT, BackupTool, Coverage, State

if TYPE_CHECKING:
    from pytest_k8sha.extension import Object
    from pytest_k8sha.models.backups.claims import Claim
    from pytest_k8sha.models.backups.objects import ClusterObjects


def _coverage(objects: ClusterObjects, claims: Sequence[Claim]) -> Iterator[Coverage]:
    snapshots = objects.list("snapshot.storage.k8s.io", "VolumeSnapshot")
    by_source = grouped((_source(s), s) for s in snapshots if _is_usable(s))
    restored = grouped((_snapshot_of(claim), claim) for claim in claims if claim.is_bound)
    stuck = {_source(s): s for s in snapshots if _is_stuck(objects, s)}

    for claim in claims:
        if (claim.namespace, claim.name) in stuck:
            yield _not_ready(objects, claim, stuck[claim.namespace, claim.name])

        own = by_source.get((claim.namespace, claim.name), [])
        # The classes of one driver may keep their snapshots in different places.
        by_class = grouped((value_at(s, "spec.volumeSnapshotClassName") or "", s) for s in own)
        for class_name, series in by_class.items():
            times = list(map(taken_at, series))
            if objects.age(max(times)) > RECENT:
                continue

            answer = replace(
                _answer(objects, claim, times),
                saved_by="VolumeSnapshots",
                last_success=max(times),
                store=stores_of(objects).of_snapshot(claim, class_name),
            )
            if is_recreated(objects, claim.obj, max(series, key=taken_at), max(times)):
                answer = awaiting_first_backup(answer)

            copies = [c for s in series for c in restored.get((claim.namespace, name_of(s)), ())]
            yield _with_restore(answer, copies)


def _answer(objects: ClusterObjects, claim: Claim, times: Sequence[str]) -> Coverage:
    # One snapshot, or several in a row, may have been taken by hand.
    ages = sorted(map(objects.age, times))
    if len(ages) < 3 or ages[-1] - ages[0] <= DAY:
        reason = "it has a recent VolumeSnapshot, which may have been taken by hand"
        return Coverage(claim, State.UNKNOWN, reason)

    # Older snapshots may have been thinned out, so only the newest ones show the interval.
    interval = max(DAY, *(older - newer for newer, older in pairwise(ages[:3])))
    result = recency(objects, f"@every {interval:.0f}s", last_success=max(times), since=min(times))

    reason = "it has VolumeSnapshots from several days"
    if result.problem:  # the real schedule may have longer gaps, such as weekends
        return Coverage(claim, State.UNKNOWN, f"{reason}, but {result.problem}")
    return Coverage(claim, State.COVERED, reason)


def _is_stuck(objects: ClusterObjects, snapshot: Object) -> bool:
    """Whether a recent snapshot has had the time to become ready, and has not."""
    if value_at(snapshot, "status.readyToUse") or is_being_deleted(snapshot):
        return False
    return HOUR < objects.age(taken_at(snapshot)) <= RECENT


def _not_ready(objects: ClusterObjects, claim: Claim, snapshot: Object) -> Coverage:
    """Returns the answer that counts if the claim has no other backup."""
    reason = "its recent VolumeSnapshots are not ready to use"
    remedy = "correct what status.error and the events of the VolumeSnapshots report, and take a new snapshot"
    class_name = value_at(snapshot, "spec.volumeSnapshotClassName") or ""
    store = stores_of(objects).of_snapshot(claim, class_name)
    return Coverage(claim, State.INACTIVE, reason, remedy, store=store)


def _snapshot_of(claim: Claim) -> tuple[str, str] | None:
    """Returns the namespace and name of the snapshot from which a claim was filled."""
    source = value_at(claim.obj, "spec.dataSource") or {}
    return (claim.namespace, source["name"]) if source.get("kind") == "VolumeSnapshot" else None


def _with_restore(answer: Coverage, copies: Sequence[Claim]) -> Coverage:
    if not copies:
        return answer

    created, name = max((copy.obj["metadata"]["creationTimestamp"], copy.name) for copy in copies)
    restored_by = f"PersistentVolumeClaim {answer.claim.namespace}/{name}"
    return replace(answer, last_restore=created, restored_by=restored_by)


def _source(snapshot: Object) -> tuple[str, str]:
    claim_name = value_at(snapshot, "spec.source.persistentVolumeClaimName")
    return snapshot["metadata"]["namespace"], claim_name


def _is_usable(snapshot: Object) -> bool:
    return bool(value_at(snapshot, "status.readyToUse")) and not is_being_deleted(snapshot)


BACKUP_TOOLS = [BackupTool("CSI snapshots", _coverage)]
