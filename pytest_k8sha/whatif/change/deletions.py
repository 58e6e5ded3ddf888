"""The objects that a change deletes."""

from __future__ import annotations

from collections.abc import Iterator
from typing import TYPE_CHECKING

from pytest_k8sha.clusters.kube.objects import is_terminated, owner_of, value_at
from pytest_k8sha.core.finding import Finding
from pytest_k8sha.whatif.change.effects import harmful, of_object
from pytest_k8sha.whatif.change.manifests import Key

if TYPE_CHECKING:
    from pytest_k8sha.clusters.kube.resources import Object
    from pytest_k8sha.whatif.change.states import Rehearsal

_IMPORTANT = frozenset(
    {"Namespace", "CustomResourceDefinition", "PersistentVolume", "Service", "Ingress", "CronJob"}
)
_WORKLOADS = frozenset({"Deployment", "StatefulSet", "DaemonSet"})
_LOST_WITH = {
    "CustomResourceDefinition": ", with all its objects",
    "Namespace": ", with all its objects",
    "PersistentVolume": ", which can delete its data",
    "Service": ", and loses its assigned addresses",
}
_KEEP_OBJECT = (
    "keep the values of its immutable fields. Pause the deployment tool, remove the option that forces its replacement "
    "from both the manifest and the live object, and resume. If the deletion is intended, back up its data and record "
    "it with `k8sha accept`"
)


def effects(rehearsal: Rehearsal) -> Iterator[Finding]:
    rehearsal.require("persistentvolumeclaims", "services")
    before = rehearsal.before
    plan = rehearsal.pruning
    yield Finding.passed("pruning", f"it covers {plan.scope}")
    yield from (
        Finding.passed(key, "it is not in the manifests, but is exempt from pruning")
        for key in plan.kept
    )
    unread = sorted(before.snapshot.unread)
    if unread:
        yield Finding.skipped(
            "pruning", f"it cannot cover what could not be read: {', '.join(unread)}"
        )

    for key in plan.deleted:
        is_unread = any(
            name.startswith(key.kind.lower()[:-1]) and name.partition(".")[2] == key.group
            for name in unread
        )
        if is_unread and key not in before.objects and key.kind not in {"Secret", "ConfigMap"}:
            yield Finding.inconclusive(
                key, "it is deleted if it exists; its kind could not be read"
            )

    for key in sorted(before.objects.keys() - rehearsal.after.objects.keys()):
        obj = before.objects[key]
        if key.kind == "PersistentVolumeClaim":
            if owner_of(obj).get("kind") != "Pod":  # else an ephemeral volume
                yield harmful(key, f"it is deleted{_volume(rehearsal, obj)}", "claim-deleted")
        elif key.kind in _WORKLOADS or (key.kind in {"Pod", "ReplicaSet"} and key in plan.deleted):
            if value_at(obj, "spec.replicas") == 0 or is_terminated(obj):
                yield Finding.passed(key, "it is deleted, and has no running pod")
            else:
                yield harmful(key, "it is deleted", "deleted")
        elif key.kind in _IMPORTANT and (key.namespace or key in plan.deleted):
            contents = (
                ", with all its objects"
                if key.kind in {"Namespace", "CustomResourceDefinition"}
                else ""
            )
            yield harmful(key, f"it is deleted{contents}", "deleted")
        elif key in plan.deleted:
            yield of_object(key, "deleted", rehearsal.custom_groups)

    yield from _recreated(rehearsal)


def _recreated(rehearsal: Rehearsal) -> Iterator[Finding]:
    for key in sorted(
        rehearsal.recreated & rehearsal.before.objects.keys() & rehearsal.after.objects.keys()
    ):
        obj = rehearsal.before.objects[key]
        loss = _LOST_WITH.get(key.kind, "")
        if key.group in rehearsal.custom_groups:
            yield Finding.inconclusive(
                key, "to create it again, it is deleted; its operator may delete its pods and data"
            )
            continue

        if key.kind == "PersistentVolumeClaim":
            loss = _volume(rehearsal, obj)
        elif key.kind in _WORKLOADS and value_at(obj, "spec.replicas") != 0:
            loss = ", and all its pods stop at once"

        if loss:
            text = f"to create it again, it is deleted{loss}"
            yield harmful(key, text, "recreated", remedy=_KEEP_OBJECT)


def _volume(rehearsal: Rehearsal, claim: Object) -> str:
    name = value_at(claim, "spec.volumeName")
    if not name:
        return "; it has no volume"

    key = Key("", "PersistentVolume", "", name)
    volume = rehearsal.after.objects.get(key) or rehearsal.before.objects.get(key)
    policy = value_at(volume, "spec.persistentVolumeReclaimPolicy")
    if not policy:
        return f"; the reclaim policy of volume {name} is unknown"
    if policy == "Retain":
        return f"; volume {name} retains the data"

    return f", and so is the data of volume {name}"
