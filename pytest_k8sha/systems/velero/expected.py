"""Computes the objects that a restore must produce: those of the archive, after all of Velero's transformations."""

from __future__ import annotations

from collections.abc import Mapping
from typing import TYPE_CHECKING, Any

from pytest_k8sha.clusters.kube import normalize
from pytest_k8sha.core.kubernetes.objects import group_of
from pytest_k8sha.extension import annotations_of

if TYPE_CHECKING:
    from pytest_k8sha.extension import Judge, Object
    from pytest_k8sha.systems.velero.archive import Stored
    from pytest_k8sha.systems.velero.modifiers import Modifiers
    from pytest_k8sha.systems.velero.restore_plan_sections import VeleroPlan


WAITS = frozenset({"restore-wait", "restic-wait"})
"""The init containers that make a pod wait until Velero has restored its volumes."""
INIT = "init.hook.restore.velero.io/container-name"
"""The annotation that names the init container of a restore hook."""
_UNNAMED = "velero-restore-init-"
"""The start of that container's name if the pod gives none."""
OWN = frozenset({"Backup", "Restore", "BackupRepository", "ResticRepository"})
"""Velero's own kinds, which it never restores (``nonRestorableResources`` in its ``restore_controller.go``)."""


def modified(obj: Object, resource: str, modifiers: Modifiers | None) -> Object:
    """Returns an object of the archive after the resource modifiers. Velero applies them in the original namespace,
    and without the status."""
    if not modifiers:
        return obj

    without_status = {name: value for name, value in obj.items() if name != "status"}
    return {**modifiers.applied(without_status, resource), "status": obj.get("status") or {}}


def control_namespaces(judge: Judge, stored: Stored, plan: VeleroPlan) -> bool:
    """The positive control for checks that read only the archive: it must hold objects of every namespace in the plan.
    A namespace that the backup omitted would otherwise pass."""
    namespaces = {
        key.namespace for key, obj in stored.objects.items() if not normalize.skipped(obj)
    }
    controls = [
        judge.control(namespace in namespaces, f"backup {stored.name} holds objects of {namespace}")
        for namespace in plan.namespaces
    ]
    return all(controls)


def unrestored_reason(obj: Mapping[str, Any]) -> str:
    """Returns why Velero does not restore an object of an archive, or an empty string if it does."""
    status = obj.get("status") or {}
    group = group_of(obj)
    kind = normalize.built_in(obj)
    if obj["kind"] in OWN and group == "velero.io":
        return "Velero recreates it from the object store"
    if kind == "Job" and status.get("completionTime"):
        return "it has completed"
    if kind == "Pod" and "kubernetes.io/config.mirror" in annotations_of(obj):
        return "its kubelet creates it"
    if kind == "PersistentVolume":
        return "its claim gets a volume of its own"
    if (
        obj["kind"] in {"VolumeSnapshot", "VolumeSnapshotContent"}
        and group == "snapshot.storage.k8s.io"
    ):
        return "a restore with restorePVs: false skips snapshots"
    return normalize.skipped(obj)


def comparable(obj: Mapping[str, Any]) -> Object:
    """Returns the object without the fields that Velero adds or removes during a backup or a restore.

    Velero removes the data source and the selector of a claim once the volume exists
    (pkg/backup/actions/backup_pv_action.go). It keeps the selector of a claim that requests no storage class.
    """
    spec = obj.get("spec") or {}
    if normalize.built_in(obj) != "PersistentVolumeClaim" or not spec:
        return without_velero_containers(obj)
    omitted = {"dataSource", "dataSourceRef"}
    if spec.get("storageClassName") != "":
        omitted.add("selector")
    return {**obj, "spec": {key: value for key, value in spec.items() if key not in omitted}}


def without_velero_containers(obj: Mapping[str, Any]) -> Object:
    """Returns the object without the containers that Velero adds to a restored pod."""
    stripped = dict(obj)
    init_containers = normalize.built_in(obj) == "Pod" and (obj.get("spec") or {}).get(
        "initContainers"
    )
    if init_containers:
        names = {*WAITS, annotations_of(obj).get(INIT)}
        kept = [
            each
            for each in init_containers
            if each["name"] not in names and not each["name"].startswith(_UNNAMED)
        ]
        stripped["spec"] = {**obj["spec"], "initContainers": kept}
    return stripped
