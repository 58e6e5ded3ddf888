"""Unhealthy nodes, claims without a volume, and autoscalers that cannot add replicas."""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import replace
from typing import TYPE_CHECKING

from pytest_k8sha.core.kubernetes.autoscalers import min_replicas
from pytest_k8sha.core.kubernetes.conditions import condition, conditions_of, is_ready
from pytest_k8sha.core.kubernetes.node_status import is_cordoned
from pytest_k8sha.core.kubernetes.objects import annotations_of, value_at
from pytest_k8sha.core.kubernetes.storage import storage_class_of
from pytest_k8sha.core.kubernetes.timestamps import seconds_or_zero
from pytest_k8sha.models.diagnosis import conditions, node_conditions, polarity
from pytest_k8sha.models.diagnosis.state import IN_PROGRESS, PROVEN, ClusterState, created
from pytest_k8sha.models.diagnosis.symptom import NEVER, Symptom, describe_command
from pytest_k8sha.models.nodes import node_lifecycle
from pytest_k8sha.models.workloads import remedies

if TYPE_CHECKING:
    from pytest_k8sha.core.kubernetes.objects import Object

_NEAR_MAXIMUM = 0.6
"""The share of its maximum above which an autoscaler's finding stays open, because the load varies."""
_SHORTAGES = {
    "MemoryPressure": "node-memory-nearly-full",
    "DiskPressure": "node-disk-nearly-full",
    "StoragePressureRootFileSystem": "node-disk-nearly-full",
}
_CLASS = ("storage.k8s.io", "StorageClass")


def of_nodes(state: ClusterState) -> Iterator[Symptom]:
    """Yields the nodes that are not ready, are under pressure, or have a condition of a problem detector."""
    for node in state.of_kind("", "Node"):
        if is_ready(node):
            failed = node_conditions.failed(node["status"]["conditions"])
            code = "node-unhealthy"
        else:
            failed = [condition(node, "Ready") or {"type": "Ready", "status": "Unknown"}]
            code = "node-not-ready"

        for item in failed:
            remedy = (
                f"{describe_command(node)} shows its conditions and pods; free the resource or repair "
                "the component that they name, or drain and replace the node"
            )
            since = seconds_or_zero(item.get("lastTransitionTime")) or created(node)
            grace = _grace_of_node(state, node)
            yield Symptom(
                node,
                code,
                conditions.describe(item),
                since=since,
                grace=grace,
                remedy=remedy,
                symptom_of=_SHORTAGES.get(item["type"], ""),
                may_be_overload=item["type"] == "MemoryPressure",
            )


def _grace_of_node(state: ClusterState, node: Object) -> float:
    """A node may take long while it joins, is removed, or is cordoned for maintenance."""
    if is_cordoned(node) or node_lifecycle.transition(node):
        return IN_PROGRESS
    if state.age(node, created(node)) < IN_PROGRESS:
        return state.infrastructure_grace
    return state.grace


def of_claims(state: ClusterState) -> Iterator[Symptom]:
    for claim in state.of_kind("", "PersistentVolumeClaim"):
        symptom = of_claim(state, claim)
        if symptom:
            yield symptom


def of_claim(state: ClusterState, claim: Object) -> Symptom | None:
    """Returns the symptom of a Pending claim. None for one that is bound, or waits for its first pod."""
    if value_at(claim, "status.phase") != "Pending":
        return None

    users = state.users_of(claim)
    symptom = Symptom(
        claim,
        "claim-pending",
        "no volume was bound or provisioned",
        since=created(claim),
        grace=state.infrastructure_grace,
        causes=users,
    )
    volume = claim["spec"].get("volumeName")
    class_name = storage_class_of(claim)

    # A class need not exist for volumes that an administrator has created.
    missing = ""
    if volume and state.is_missing("", "PersistentVolume", volume):
        missing = f"PersistentVolume {volume}"
    elif not volume and class_name and state.is_missing(*_CLASS, class_name):
        missing = f"StorageClass {class_name}"

    if missing:
        text = f"the claim needs {missing}, which does not exist"
        remedy = f"create {missing}, or create the claim again with one that exists"
        # The controller looks for a matching volume every 15 seconds.
        grace = state.grace if class_name in state.classes_with_free_volumes else PROVEN
        return replace(symptom, text=text, remedy=remedy, grace=grace, is_explained=True)

    if state.began_on_copy(symptom.since):  # a copy binds no claims
        return None
    if volume:
        return replace(symptom, text=f"it cannot bind PersistentVolume {volume}")
    if not class_name:
        return replace(symptom, text="it has no StorageClass, and no PersistentVolume matches it")
    if value_at(state.find(*_CLASS, class_name), "volumeBindingMode") == "Immediate":
        return symptom

    # With WaitForFirstConsumer, provisioning starts when the scheduler has chosen a node.
    if users and "volume.kubernetes.io/selected-node" in annotations_of(claim):
        return replace(symptom, since=max(symptom.since, min(map(created, users))))
    return None


def of_autoscalers(state: ClusterState) -> Iterator[Symptom]:
    for autoscaler in state.of_kind("autoscaling", "HorizontalPodAutoscaler"):
        yield from _at_maximum(state, autoscaler)

        for item in polarity.failed(conditions_of(autoscaler)):
            # Simulated pods have no metrics.
            if item["type"] != "ScalingActive" or not state.is_simulated:
                since = seconds_or_zero(item.get("lastTransitionTime"))
                text = conditions.describe(item)
                yield Symptom(autoscaler, conditions.CODE, text, since=since, grace=IN_PROGRESS)


def _at_maximum(state: ClusterState, autoscaler: Object) -> Iterator[Symptom]:
    minimum = min_replicas(autoscaler)
    maximum = autoscaler["spec"]["maxReplicas"]
    if minimum >= maximum:  # the number is fixed on purpose
        return

    limited = condition(autoscaler, "ScalingLimited")
    replicas = value_at(autoscaler, "status.currentReplicas") or 0
    if limited.get("status") == "True" and limited.get("reason") == "TooManyReplicas":
        text = f"the load needs more than its {maximum} replicas (ScalingLimited=True: TooManyReplicas)"
        grace = state.infrastructure_grace
    elif replicas > max(minimum, _NEAR_MAXIMUM * maximum):
        text = f"it has {replicas} of at most {maximum} replicas"
        grace = NEVER
    else:
        return

    # The condition keeps its time when only its reason changes.
    times = (limited.get("lastTransitionTime"), value_at(autoscaler, "status.lastScaleTime"))
    step = "raise maxReplicas if the nodes and what the pods call can take more, or reduce the load"
    remedy = remedies.for_autoscaler(autoscaler, step)
    since = max(map(seconds_or_zero, times))
    yield Symptom(autoscaler, "at-maximum", text, since=since, grace=grace, remedy=remedy)
