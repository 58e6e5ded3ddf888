"""Decides whether a claim or a pod was created after a backup, which then says nothing about it."""

from __future__ import annotations

from dataclasses import replace
from typing import TYPE_CHECKING

from pytest_k8sha.core.durations import MINUTE
from pytest_k8sha.core.kubernetes.objects import value_at
from pytest_k8sha.core.kubernetes.timestamps import seconds_or_zero
from pytest_k8sha.models.backups.tools import Coverage, State

if TYPE_CHECKING:
    from pytest_k8sha.core.kubernetes.objects import Object
    from pytest_k8sha.models.backups.objects import ClusterObjects

_IMPORT_DURATION = 5 * MINUTE


def is_newer(obj: Object, backup: Object, backup_time: str) -> bool:
    """Whether an object was created after ``backup_time``, which the object ``backup`` reports.

    Objects that are imported into a cluster together lose their creation times, so none of them counts as newer.
    """
    if is_imported(backup, backup_time):
        return created_at(obj) > created_at(backup) + _IMPORT_DURATION

    # The clock of the backup tool may be behind that of the API server.
    return created_at(obj) > max(seconds_or_zero(backup_time), created_at(backup))


def is_recreated(objects: ClusterObjects, obj: Object, backup: Object, backup_time: str) -> bool:
    """Like `is_newer`, but False without a backup time, and for an object that was created as part of a copy."""
    is_comparable = seconds_or_zero(backup_time) > 0 and created_at(obj) <= objects.observed_at
    return is_comparable and is_newer(obj, backup, backup_time)


def is_imported(backup: Object, backup_time: str) -> bool:
    """Whether an object reports a time from before its own creation."""
    return created_at(backup) > seconds_or_zero(backup_time) + MINUTE  # clocks differ


def awaiting_first_backup(answer: Coverage) -> Coverage:
    """Corrects the answer for a claim that is newer than the last backup."""
    return awaiting_next_backup(answer, "the claim is newer than the last backup")


def awaiting_next_backup(answer: Coverage, problem: str) -> Coverage:
    """Corrects an answer whose last backup does not count. ``problem`` says why."""
    if answer.state is not State.COVERED:
        return replace(answer, last_success="")

    reason = answer.reason_with(problem)
    return replace(answer, state=State.UNKNOWN, reason=reason, last_success="")


def taken_at(snapshot: Object) -> str:
    """Returns when the snapshot was taken according to the driver, or else when the object was created."""
    taken = value_at(snapshot, "status.creationTime")
    return str(taken or snapshot["metadata"]["creationTimestamp"])


def created_at(obj: Object) -> float:
    return seconds_or_zero(value_at(obj, "metadata.creationTimestamp"))
