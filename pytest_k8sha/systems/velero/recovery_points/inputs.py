"""What decides the Backups of a Schedule: its template, its resource policies and its locations."""

from __future__ import annotations

from collections.abc import Iterator
from typing import TYPE_CHECKING

from pytest_k8sha.checks.restore.coverage.changes import BackupInput, data_inputs
from pytest_k8sha.extension import name_of, value_at

if TYPE_CHECKING:
    from pytest_k8sha.extension import Object
    from pytest_k8sha.systems.velero.installation import Installation

_HARMLESS = ("ttl", "metadata", "*Timeout", "orderedResources", "uploaderConfig")
_FILTERS = ("include*", "exclude*", "labelSelector", "orLabelSelectors")
"""These are harmless for a claim that the Backup's own filters select, which is judged for each claim."""
_DEFAULTED = (
    "storageLocation", "volumeSnapshotLocations", "defaultVolumesTo*", "snapshotMoveData",
    "volumeGroupSnapshotLabelKey", "backupType",
)  # fmt: skip
_HARMLESS_IN_LOCATION = (
    "accessMode", "backupSyncPeriod", "credential", "default", "objectStorage.caCert*", "validationFrequency",
)  # fmt: skip


def inputs_of(velero: Installation, schedule: Object, backup: Object) -> Iterator[BackupInput]:
    """Yields the inputs of a Backup that a Schedule created."""
    spec = backup.get("spec") or {}
    yield BackupInput(schedule, "spec.template", (*_HARMLESS, *_FILTERS), spec, _DEFAULTED)

    for policy in filter(None, [value_at(spec, "resourcePolicy.name"), velero.global_policy]):
        yield from data_inputs(velero.objects, "ConfigMap", velero.namespace, policy)

    location = velero.location(spec)
    if location:
        yield BackupInput(location, harmless=_HARMLESS_IN_LOCATION)

    if value_at(backup, "status.volumeSnapshotsCompleted"):
        names = spec.get("volumeSnapshotLocations")
        for location in velero.snapshot_locations:
            if not names or name_of(location) in names:
                yield BackupInput(location, harmless=["credential"])
