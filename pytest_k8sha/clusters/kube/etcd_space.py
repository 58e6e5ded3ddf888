"""Fills etcd until it raises the NOSPACE alarm, and recovers it with the three steps of its manual."""

from __future__ import annotations

from typing import TYPE_CHECKING

from pytest_k8sha.core.errors import ApiError, K8shaError, UsageError
from pytest_k8sha.core.wait import eventually

if TYPE_CHECKING:
    from pytest_k8sha.clusters.kube.etcd import Etcd

KEY = "/k8sha/filling"
"""One key, written again and again: its old revisions are what fills the store, and a compaction frees them."""

LARGEST = 256 * 2**20
"""The largest quota, in bytes, that may be filled. This protects a store that is in real use."""

ALARM = "NOSPACE"
_CHUNK_BYTES = 2**20
_TIMEOUT = 15.0


def fill(etcd: Etcd, member: int = 0) -> int:
    """Writes until etcd exceeds its space quota, and returns the MiB written. Raises `UsageError` for a large quota."""
    quota = etcd.quota(member)
    if not 0 < quota <= LARGEST:
        problem = "etcd can be filled only if its quota is small"
        remedy = "create the cluster with etcd-args=quota-backend-bytes=33554432"
        raise UsageError(problem, value=f"{quota / 2**20:.0f} MiB", remedy=remedy)

    for written in range(2 * quota // _CHUNK_BYTES + 1):
        try:
            etcd.put(member, KEY, bytes(_CHUNK_BYTES), timeout=_TIMEOUT)
        except ApiError as error:
            if "space" in error.message:
                return written
            raise

    raise UsageError(
        f"etcd accepted twice its quota of {quota / 2**20:.0f} MiB and raised no alarm"
    )


def compact_and_defragment(etcd: Etcd, member: int = 0) -> None:
    """Compacts, defragments each member and disarms every alarm, as etcd's manual says
    (https://etcd.io/docs/v3.6/op-guide/maintenance/#space-quota). Idempotent."""
    try:
        etcd.compact(member, etcd.revision(member))
    except ApiError as error:
        if "compacted" not in error.message:  # it was, by an earlier try or by the API server
            raise

    for index in range(len(etcd)):
        etcd.defragment(index)

    def disarmed() -> bool:
        for member_id, alarm in etcd.alarms(member):
            etcd.disarm(member, member_id, alarm)
        return not etcd.alarms(member)

    eventually(disarmed, what="all etcd alarms are disarmed", timeout=30.0)


def nospace_alarms(etcd: Etcd) -> list[str]:
    """Returns the ids of the members that raise `ALARM`, according to the first member that responds."""
    for index in range(len(etcd)):
        try:
            return [member_id for member_id, alarm in etcd.alarms(index) if alarm == ALARM]
        except K8shaError:
            continue
    return []
