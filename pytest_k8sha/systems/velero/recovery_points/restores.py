"""The last Restore that brought back the data of a claim.

A Restore also completes if it skips a claim that exists, or creates an empty one. So it counts only with a record of
the volume's data.
"""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import replace
from functools import cached_property
from typing import TYPE_CHECKING

from pytest_k8sha.core.errors import K8shaError
from pytest_k8sha.core.grouping import grouped
from pytest_k8sha.extension import labels_of, value_at
from pytest_k8sha.systems.velero.installation import GROUP
from pytest_k8sha.systems.velero.recovery_points.copies import (
    CLAIM_UID,
    VolumeCopies,
    key_of,
    parent_of,
)

if TYPE_CHECKING:
    from pytest_k8sha.extension import Object
    from pytest_k8sha.models.backups.claims import Claim
    from pytest_k8sha.models.backups.objects import ClusterObjects
    from pytest_k8sha.models.backups.tools import Coverage

_RESTORE_NAME = "velero.io/restore-name"


class CompletedRestores:
    """The Restores of a whole cluster. If they cannot be read, the backups count without them."""

    def __init__(self, objects: ClusterObjects) -> None:
        self._objects = objects

    def added_to(self, answer: Coverage) -> Coverage:
        try:
            keys = self._times.keys() & self._restores_of(answer.claim) if self._times else set()
        except K8shaError:
            return answer
        if not keys:
            return answer

        time, (namespace, name) = max((self._times[key], key) for key in keys)
        return replace(answer, last_restore=time, restored_by=f"Velero Restore {namespace}/{name}")

    def _restores_of(self, claim: Claim) -> Iterator[tuple[str, str]]:
        references = [claim.obj["metadata"].get("uid"), (claim.namespace, claim.name)]
        references += [
            value_at(copy, "status.snapshotID")
            for copy in self._objects.shared(VolumeCopies).of(claim)
        ]
        for reference in filter(None, references):
            yield from self._by_reference.get(reference, [])

        # A claim that Velero created from a CSI snapshot.
        snapshot = labels_of(claim.obj).get("velero.io/volume-snapshot-name")
        if (
            snapshot
            and claim.is_bound
            and value_at(claim.obj, "spec.dataSource.kind") == "VolumeSnapshot"
        ):
            yield from (
                key for key in self._times if key[1] == labels_of(claim.obj).get(_RESTORE_NAME)
            )

    @cached_property
    def _times(self) -> dict[tuple[str, str], str]:
        restores = self._completed("Restore")
        times = {key_of(obj): obj["status"].get("completionTimestamp") for obj in restores}
        return {key: time for key, time in times.items() if time}

    @cached_property
    def _by_reference(self) -> dict[object, list[tuple[str, str]]]:
        """The Restores by the UID of a claim that they filled, by a snapshot ID, and by the claim that was saved."""
        pairs: list[tuple[object, Object]] = []
        for obj in self._completed("PodVolumeRestore"):
            pairs += [(labels_of(obj).get(CLAIM_UID), obj), (value_at(obj, "spec.snapshotID"), obj)]
        for obj in self._completed("DataDownload"):
            source = value_at(obj, "spec.sourceNamespace"), value_at(obj, "spec.targetVolume.pvc")
            pairs.append((source, obj))
        return grouped((reference, parent_of(obj, _RESTORE_NAME)) for reference, obj in pairs)

    def _completed(self, kind: str) -> list[Object]:
        try:
            listed = self._objects.list(GROUP, kind)
        except K8shaError:
            return []
        return [obj for obj in listed if value_at(obj, "status.phase") == "Completed"]
