"""The PodVolumeBackups and DataUploads, each of which records that one Backup copied one volume."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Sequence
from typing import TYPE_CHECKING, NamedTuple

from pytest_k8sha.extension import annotations_of, labels_of, name_of, owner_of, value_at
from pytest_k8sha.systems.velero.installation import GROUP

if TYPE_CHECKING:
    from pytest_k8sha.extension import Object
    from pytest_k8sha.models.backups.claims import Claim
    from pytest_k8sha.models.backups.objects import ClusterObjects

CLAIM_UID = "velero.io/pvc-uid"


class _Copy(NamedTuple):
    """The Backup of a copy, and its place in a list. A cluster has too many to keep them parsed."""

    backup: tuple[str, str]
    objects: Sequence[Object]
    position: int


class VolumeCopies:
    """The copies of a whole cluster. Get it with `ClusterObjects.shared`."""

    def __init__(self, objects: ClusterObjects) -> None:
        self._completed: dict[tuple[str, ...], list[_Copy]] = defaultdict(list)
        self._backups: set[tuple[str, str]] = set()

        for kind in ("PodVolumeBackup", "DataUpload"):
            self._add(objects.compressed(GROUP, kind))

    def _add(self, objects: Sequence[Object]) -> None:
        for position, obj in enumerate(objects):
            copy = _Copy(parent_of(obj, "velero.io/backup-name"), objects, position)
            self._backups.add(copy.backup)
            if value_at(obj, "status.phase") == "Completed":
                self._completed[_source_of(obj)].append(copy)
                if CLAIM_UID in labels_of(obj):
                    self._completed[(labels_of(obj)[CLAIM_UID],)].append(copy)

    def of(self, claim: Claim) -> list[Object]:
        """Returns the completed copies of a claim, or of an earlier one with its name. One may occur twice."""
        return [copy.objects[copy.position] for copy in self._of(claim)]

    def _of(self, claim: Claim) -> list[_Copy]:
        keys: list[tuple[str, ...]] = [
            (claim.obj["metadata"].get("uid", ""),),
            (claim.namespace, claim.name),
        ]
        keys += [(claim.namespace, name_of(pod), claim.volume_name_in(pod)) for pod in claim.pods]
        return [copy for key in keys for copy in self._completed.get(key, [])]

    def backups_of(self, claim: Claim) -> set[tuple[str, str]]:
        """Returns the `key_of` each Backup that copied a claim."""
        return {copy.backup for copy in self._of(claim)}

    def has_any(self, backup: Object) -> bool:
        return key_of(backup) in self._backups


def key_of(obj: Object) -> tuple[str, str]:
    return obj["metadata"]["namespace"], name_of(obj)


def parent_of(copy: Object, label: str) -> tuple[str, str]:
    """Returns the `key_of` the Backup or Restore of a copy. Its label has only the start of a long name."""
    return copy["metadata"]["namespace"], owner_of(copy).get("name") or labels_of(copy).get(
        label, ""
    )


def _source_of(copy: Object) -> tuple[str, ...]:
    """Returns the namespace, followed by the claim, or else by the pod and its volume."""
    spec = copy.get("spec") or {}
    if "sourcePVC" in spec:
        return spec.get("sourceNamespace", ""), spec["sourcePVC"]

    pod = spec.get("pod") or {}
    claim_name = annotations_of(copy).get("velero.io/pvc-name")
    if claim_name:
        return pod.get("namespace", ""), claim_name
    return pod.get("namespace", ""), pod.get("name", ""), spec.get("volume", "")
