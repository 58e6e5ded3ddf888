"""The objects that a change deletes."""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import replace
from typing import TYPE_CHECKING

from pytest_k8sha.core.finding import Finding
from pytest_k8sha.core.kubernetes.object_keys import Key
from pytest_k8sha.core.kubernetes.objects import value_at
from pytest_k8sha.core.kubernetes.owners import owner_of
from pytest_k8sha.core.kubernetes.pod_status import is_terminated
from pytest_k8sha.core.text import listed
from pytest_k8sha.whatif.change.effects import harmful, of_object

if TYPE_CHECKING:
    from pytest_k8sha.core.kubernetes.objects import Object
    from pytest_k8sha.whatif.change.states import Rehearsal

_IMPORTANT = frozenset(
    {"Namespace", "CustomResourceDefinition", "PersistentVolume", "Service", "Ingress", "CronJob"}
)
"""The kinds, besides workloads and claims, whose deletion fails the change."""
_WORKLOADS = frozenset({"Deployment", "StatefulSet", "DaemonSet"})
_LOST_WITH = {
    "CustomResourceDefinition": ", with all its objects",
    "Namespace": ", with all its objects",
    "PersistentVolume": ", which can delete its data",
    "Service": ", and loses its assigned addresses",
}
"""For each kind, what is lost when an object is deleted to be created again."""
_KEEP_OBJECT = (
    "keep the values of its immutable fields. Pause the deployment tool, remove the option that forces its replacement "
    "from both the manifest and the live object, and resume. If the deletion is intended, back up its data and record "
    "it with `k8sha accept`"
)
_KEEP_IN_RELEASE = (
    "leave it an ordinary template, or give the live object the annotation helm.sh/resource-policy=keep before the "
    "upgrade, for example with an earlier version of the chart"
)


def effects(rehearsal: Rehearsal) -> Iterator[Finding]:
    """Yields what pruning covers, and the objects that the change deletes or creates again."""
    rehearsal.require("persistentvolumeclaims", "services")
    plan = rehearsal.pruning
    yield Finding.passed("pruning", f"it covers {plan.scope}")
    for key in plan.kept:
        reason = rehearsal.departures.get(key, "it is not in the manifests")
        yield Finding.passed(key, f"{reason}, but is exempt from pruning")

    yield from _absent_releases(rehearsal)
    yield from _unread(rehearsal)

    pruned = set(plan.deleted)
    for key in sorted(rehearsal.before.objects.keys() - rehearsal.after.objects.keys()):
        finding = _judge_deletion(rehearsal, key, pruned)
        if finding is not None and key in rehearsal.departures:
            text = f"{rehearsal.departures[key]}, and so leaves the Helm release: {finding.seen}"
            yield replace(finding, seen=text, remedy=_KEEP_IN_RELEASE)
        elif finding is not None:
            yield finding

    yield from _recreated(rehearsal)


def _absent_releases(rehearsal: Rehearsal) -> Iterator[Finding]:
    """Names the live releases that the manifests lack altogether. Only a base shows whether the change removes them."""
    absent = rehearsal.pruning.absent
    doubtful = sorted(name for name in absent if absent[name])
    if doubtful:
        reason = f"the manifests lack all of {listed(doubtful)}; pass --base to show whether the change deletes that"
        yield Finding.inconclusive("pruning", reason)

    others = sorted(absent.keys() - doubtful)
    if others:
        yield Finding.skipped("pruning", f"it does not cover other namespaces: {listed(others)}")


def _unread(rehearsal: Rehearsal) -> Iterator[Finding]:
    """Yields the deletions that are unknown, because the user may not read their kind."""
    before = rehearsal.before
    unread = sorted(before.snapshot.unread)
    if unread:
        reason = f"it cannot cover what could not be read: {', '.join(unread)}"
        yield Finding.skipped("pruning", reason)

    for key in rehearsal.pruning.deleted:
        # Without its last letter, a kind is also the start of a plural such as networkpolicies.
        stem = key.kind.lower()[:-1]
        is_unread = any(
            name.startswith(stem) and name.partition(".")[2] == key.group for name in unread
        )
        if is_unread and key not in before.objects and key.kind not in {"Secret", "ConfigMap"}:
            reason = "it is deleted if it exists; its kind could not be read"
            yield Finding.inconclusive(key, reason)


def _judge_deletion(rehearsal: Rehearsal, key: Key, pruned: set[Key]) -> Finding | None:
    """Returns None for an object that only disappears with another one, such as the pod of a Deployment."""
    obj = rehearsal.before.objects[key]
    is_pruned = key in pruned
    if key.kind == "PersistentVolumeClaim":
        if owner_of(obj).get("kind") == "Pod":  # an ephemeral volume
            return None
        return harmful(key, f"it is deleted{_fate_of_volume(rehearsal, obj)}", "claim-deleted")

    if key.kind in _WORKLOADS or (key.kind in {"Pod", "ReplicaSet"} and is_pruned):
        if value_at(obj, "spec.replicas") == 0 or is_terminated(obj):
            return Finding.passed(key, "it is deleted, and has no running pod")
        return harmful(key, "it is deleted", "deleted")

    if key.kind in _IMPORTANT and (key.namespace or is_pruned):
        if key.kind in {"Namespace", "CustomResourceDefinition"}:
            return harmful(key, "it is deleted, with all its objects", "deleted")
        return harmful(key, "it is deleted", "deleted")

    if is_pruned:
        return of_object(key, "deleted", rehearsal.custom_groups)
    return None


def _recreated(rehearsal: Rehearsal) -> Iterator[Finding]:
    """Yields the objects that lose something because the deployment tool deletes them and creates them again."""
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
            loss = _fate_of_volume(rehearsal, obj)
        elif key.kind in _WORKLOADS and value_at(obj, "spec.replicas") != 0:
            loss = ", and all its pods stop at once"

        if loss:
            text = f"to create it again, it is deleted{loss}"
            yield harmful(key, text, "recreated", remedy=_KEEP_OBJECT)


def _fate_of_volume(rehearsal: Rehearsal, claim: Object) -> str:
    """Returns the end of a sentence that says what the deletion of a claim does to its data."""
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
