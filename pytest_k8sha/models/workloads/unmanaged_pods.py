"""Pods that belong to no workload, and workloads without pods: the subjects that rules about replicas skip."""

from __future__ import annotations

from collections.abc import Iterator
from typing import TYPE_CHECKING

from pytest_k8sha.core.finding import Finding
from pytest_k8sha.core.kubernetes.objects import is_being_deleted
from pytest_k8sha.core.kubernetes.owners import owner_of, workload_reference
from pytest_k8sha.core.kubernetes.pod_status import is_terminated
from pytest_k8sha.core.model import ObjectRef
from pytest_k8sha.models.workloads import scale_to_zero

if TYPE_CHECKING:
    from pytest_k8sha.core.kubernetes.objects import Object
    from pytest_k8sha.models.workloads.model import Inventory

NO_SERVICE = frozenset({"Job", "Node"})
"""Controllers whose pods serve no requests: a Job's pods run to completion, and a static pod belongs to its node."""


def runs_to_completion(pod: Object) -> bool:
    """Whether a pod is expected to terminate, such as a step of a workflow."""
    return (pod.get("spec") or {}).get("restartPolicy") in {"Never", "OnFailure"}


def by_owner(inventory: Inventory) -> dict[ObjectRef, list[Object]]:
    """The running and pending pods of no workload, by their owner; a pod without one stands for itself."""
    workloads = inventory.readable_workloads
    managed = {id(pod) for workload in workloads for pod in inventory.pods_of(workload)}
    replica_sets = {obj["metadata"].get("uid"): obj for obj in inventory.replica_sets}
    pods_by_owner: dict[ObjectRef, list[Object]] = {}
    # Pods may refer to one owner by several API versions. The first one stands for all.
    versions: dict[tuple[str, str, str], str] = {}
    for pod in inventory.pods:
        if id(pod) in managed:
            continue

        meta = pod["metadata"]
        owner = workload_reference(pod, replica_sets)
        if is_being_deleted(pod) or is_terminated(pod) or owner.get("kind") in NO_SERVICE:
            continue

        key = (owner.get("kind", "Pod"), owner.get("name", meta["name"]), meta.get("namespace", ""))
        api_version = versions.setdefault(key, owner.get("apiVersion", "v1"))
        ref = ObjectRef(*key, api_version=api_version)
        pods_by_owner.setdefault(ref, []).append(pod)
    return pods_by_owner


def unjudged(inventory: Inventory) -> Iterator[Finding]:
    """Skips the pods of no workload, and gives the reason."""
    for owner, pods in by_owner(inventory).items():
        if owner.kind in inventory.unread.refusals:
            continue  # the result names the kind, if the check is about it
        if all(map(runs_to_completion, pods)):
            yield Finding.not_applicable(
                owner, "its pods run to completion, so it is not a service"
            )
        elif not owner_of(pods[0]):
            yield Finding.skipped(
                owner, "a pod without a controller has no replicas and no template"
            )
        else:
            yield Finding.skipped(
                owner, f"its {len(pods)} pods belong to no workload that is checked"
            )


def left_out(inventory: Inventory) -> Iterator[Finding]:
    """Skips what `Inventory.scalable` omits, except DaemonSets: the pods of no workload, and workloads at 0."""
    yield from unjudged(inventory)
    for workload in inventory.replicated:
        if not inventory.wanted(workload):
            scaler = inventory.indexes.autoscaler_of(workload)
            hint = " although it has an autoscaler (see AVL-HPA-001)" if scaler else ""
            reason = scale_to_zero.intended(inventory.indexes, workload)
            if reason:
                yield Finding.skipped(workload, reason)
            else:
                yield Finding.skipped(workload, f"it is scaled to 0{hint}", code="scaled-to-zero")
