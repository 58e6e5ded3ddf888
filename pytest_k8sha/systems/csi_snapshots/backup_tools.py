"""The claims of which something takes CSI snapshots regularly. RST-VOL-001 checks that those are usable."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from itertools import pairwise
from typing import TYPE_CHECKING

from pytest_k8sha.core.durations import DAY
from pytest_k8sha.core.grouping import grouped
from pytest_k8sha.disaster_recovery.backup.coverage.recency import recency
from pytest_k8sha.disaster_recovery.backup.coverage.tools import (
    RECENT,
    BackupTool,
    Coverage,
    State,
)
from pytest_k8sha.extension import is_being_deleted, value_at

if TYPE_CHECKING:
    from pytest_k8sha.disaster_recovery.backup.coverage.claims import Claim
    from pytest_k8sha.disaster_recovery.backup.coverage.objects import ClusterObjects
    from pytest_k8sha.extension import Object


def _coverage(objects: ClusterObjects, claims: Sequence[Claim]) -> Iterator[Coverage]:
    snapshots = objects.list("snapshot.storage.k8s.io", "VolumeSnapshot")
    times = grouped((_source(s), _taken(s)) for s in snapshots if _is_usable(s))

    for claim in claims:
        own_times = times.get((claim.namespace, claim.name), [])
        ages = sorted(map(objects.age, own_times))
        if not ages or ages[0] > RECENT:
            continue

        # One snapshot, or several in a row, may have been taken by hand.
        if len(ages) < 3 or ages[-1] - ages[0] <= DAY:
            reason = "it has a recent VolumeSnapshot, which may have been taken by hand"
            yield Coverage(claim, State.UNKNOWN, reason)
            continue

        # Older snapshots may have been thinned out, so only the newest ones show the interval.
        interval = max(DAY, *(older - newer for newer, older in pairwise(ages[:3])))
        schedule = f"@every {interval:.0f}s"
        result = recency(objects, schedule, last_success=max(own_times), since=min(own_times))

        reason = "it has VolumeSnapshots from several days"
        if result.problem:  # the real schedule may have longer gaps, such as weekends
            yield Coverage(claim, State.UNKNOWN, f"{reason}, but {result.problem}")
        else:
            yield Coverage(claim, State.COVERED, reason)


def _source(snapshot: Object) -> tuple[str, str]:
    claim_name = value_at(snapshot, "spec.source.persistentVolumeClaimName")
    return snapshot["metadata"]["namespace"], claim_name


def _taken(snapshot: Object) -> str:
    taken = value_at(snapshot, "status.creationTime")
    return str(taken or snapshot["metadata"]["creationTimestamp"])


def _is_usable(snapshot: Object) -> bool:
    return bool(value_at(snapshot, "status.readyToUse")) and not is_being_deleted(snapshot)


BACKUP_TOOLS = [BackupTool("CSI snapshots", _coverage)]
