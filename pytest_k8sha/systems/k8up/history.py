"""What the Backups, Snapshots and Restores of one namespace show."""

from __future__ import annotations

from functools import cached_property
from typing import TYPE_CHECKING

from pytest_k8sha.core.errors import K8shaError
from pytest_k8sha.core.grouping import grouped
from pytest_k8sha.extension import condition, labels_of, owner_of, value_at
from pytest_k8sha.systems.k8up import GROUP

if TYPE_CHECKING:
    from pytest_k8sha.extension import Object
    from pytest_k8sha.models.backups.objects import ClusterObjects

_PRE_BACKUP_WITHOUT_ERROR = {"Succeeded", "Waiting", "NoPreBackupPodsFound", "Ready"}


class _Index:
    """K8up's objects by kind and namespace."""

    def __init__(self, objects: ClusterObjects) -> None:
        self._objects = objects
        self._kinds: dict[str, dict[str, list[Object]]] = {}

    def get(self, kind: str, namespace: str) -> list[Object]:
        if kind not in self._kinds:
            everywhere = self._objects.list(GROUP, kind)
            self._kinds[kind] = grouped((obj["metadata"]["namespace"], obj) for obj in everywhere)
        return self._kinds[kind].get(namespace, [])


class History:
    """K8up's objects in one namespace. Each kind is listed on first use."""

    def __init__(self, objects: ClusterObjects, namespace: str) -> None:
        self._index = objects.shared(_Index)
        self._namespace = namespace

    def own(self, kind: str) -> list[Object]:
        return self._index.get(kind, self._namespace)

    def finished_backups(self, schedule_name: str) -> list[Object]:
        """Returns those of a Schedule, oldest first. An empty name stands for those without a Schedule."""
        backups = [obj for obj in self.own("Backup") if _schedule_of(obj) == schedule_name]
        return sorted(
            (obj for obj in backups if has_succeeded(obj) or has_failed(obj)), key=time_of
        )

    @cached_property
    def snapshots(self) -> dict[str, list[Object]]:
        """The Snapshots of each path."""
        return grouped(
            (path, obj)
            for obj in self.own("Snapshot")
            for path in value_at(obj, "spec.paths") or []
        )

    def last_restore(self, path: str) -> Object | None:
        """Returns the last Restore that wrote a whole snapshot of this path to a claim."""
        try:
            restores = self.own("Restore")
        except K8shaError:  # the backups count without them
            return None

        completed = [
            obj
            for obj in restores
            if has_succeeded(obj) and self._restores(obj.get("spec") or {}, path)
        ]
        return max(completed, key=time_of, default=None)

    def _restores(self, spec: Object, path: str) -> bool:
        if spec.get("restoreFilter") or not value_at(spec, "restoreMethod.folder"):
            return False
        if spec.get("snapshot"):
            ids = [obj["spec"].get("id", "") for obj in self.snapshots.get(path, [])]
            return any(snapshot_id.startswith(spec["snapshot"]) for snapshot_id in ids)

        # Without either, K8up takes the newest snapshot of the repository, whatever it holds.
        return spec.get("paths") == [path]


def has_succeeded(job: Object) -> bool:
    return condition(job, "Completed").get("status") == "True" and not has_failed(job)


def has_failed(job: Object) -> bool:
    preparation = condition(job, "PreBackupPodReady")
    if (
        preparation.get("status") == "False"
        and preparation.get("reason") not in _PRE_BACKUP_WITHOUT_ERROR
    ):
        return True

    completed = condition(job, "Completed")
    return completed.get("status") == "True" and completed.get("reason") != "Succeeded"


def time_of(job: Object) -> str:
    """Returns when a Backup or Restore started. If the object was created again later, returns its end."""
    created: str = job["metadata"]["creationTimestamp"]
    return min(created, str(condition(job, "Completed").get("lastTransitionTime") or created))


def _schedule_of(backup: Object) -> str:
    owner = owner_of(backup)
    if owner.get("kind") == "Schedule":
        return str(owner["name"])
    return labels_of(backup).get("k8up.io/schedule-name", "")
