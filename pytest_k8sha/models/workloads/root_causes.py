"""The root causes that several checks of workloads name. Findings with the same one become one problem."""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from typing import TYPE_CHECKING

from pytest_k8sha.core.commands import command
from pytest_k8sha.core.finding import RootCause
from pytest_k8sha.core.kubernetes.conditions import condition, is_ready
from pytest_k8sha.core.kubernetes.objects import name_of, value_at
from pytest_k8sha.core.kubernetes.owners import owner_of
from pytest_k8sha.core.kubernetes.pod_status import (
    CANNOT_START,
    all_container_statuses,
    is_terminated,
)
from pytest_k8sha.core.model import ObjectRef
from pytest_k8sha.core.text import listed
from pytest_k8sha.models.workloads.pod_references import CLUSTER_SCOPED, Reference

if TYPE_CHECKING:
    from pytest_k8sha.core.kubernetes.objects import Object
    from pytest_k8sha.models.workloads.model import Inventory, Workload


def shared_node(name: str, *, has_zones: bool) -> RootCause:
    """Returns the cause for workloads whose replicas all run on this node, although they could use others."""
    cordon = command("kubectl cordon {}", name)
    other_zone = ""
    if has_zones:
        other_zone = "If that starts in the same zone although another has room, cordon its node and delete it too. "
    return RootCause(
        "replicas-share-node",
        f"Node {name} runs all replicas of several workloads, which stop when it fails",
        f"add a node unless another one has room. Then run `{cordon}`, delete one pod of one workload at a time, "
        f"and wait until its replacement is ready. {other_zone}Finally uncordon each node",
        ObjectRef("Node", name),
    )


def dead_nodes(nodes: Sequence[Object]) -> RootCause:
    """Returns the cause for all nodes of a cluster that are not ready. Nodes that fail together are one incident."""
    names = sorted(map(name_of, nodes))
    if any(condition(node, "Ready").get("status") == "False" for node in nodes):
        describe = command("kubectl describe node {}", names[0])
        reason = ""
        remedy = f"repair the component that the condition Ready names in `{describe}`"
    else:
        reason = ": the kubelet does not post the node status"
        remedy = (
            "start the machine or its kubelet, or restore its network; if it is gone for good, make sure that it "
            "is powered off, and then delete the Node, so that its pods are replaced"
        )

    if len(names) > 1:
        title = f"{len(names)} nodes are not ready ({listed(names)}){reason}"
        return RootCause("nodes-not-ready", title, remedy)

    ref = ObjectRef("Node", names[0])
    return RootCause("node-not-ready", f"{ref} is not ready{reason}", remedy, ref)


def dead_node_of(pods: Iterable[Object], nodes: Iterable[Object]) -> RootCause | None:
    """Returns the cause if all unready pods of a workload are on those of the ``nodes`` that are not ready."""
    dead = [node for node in nodes if not is_ready(node)]
    unready = [pod for pod in pods if not (is_ready(pod) or is_terminated(pod))]
    names = {pod["spec"].get("nodeName", "") for pod in unready}
    if not names or not names.issubset(map(name_of, dead)):
        return None

    # A pod keeps the last status that its kubelet posted. One that was failing then has a fault of its own.
    for pod in unready:
        if any(map(_is_failing, all_container_statuses(pod))):
            return None
    return dead_nodes(dead)


def _is_failing(container: Object) -> bool:
    if container.get("restartCount") and not container.get("ready"):
        return True
    return value_at(container, "state.waiting.reason") in {"CrashLoopBackOff", *CANNOT_START}


def dead_node_of_workload(inventory: Inventory, workload: Workload) -> RootCause | None:
    """Like `dead_node_of`, for a workload that lacks ready replicas."""
    pods = inventory.pods_of(workload)
    if sum(map(is_ready, pods)) >= workload.replicas or not inventory.resting:
        return None

    # Its pod stays Terminating on an unreachable node, and is not replaced.
    if workload.kind == "StatefulSet":
        pods = [pod for pod in inventory.pods if owner_of(pod).get("uid") == workload.uid]
    return dead_node_of(pods, inventory.resting)


def missing_object(reference: Reference, namespace: str, pods: Iterable[Object]) -> RootCause:
    """Returns the cause for a missing object, or for a missing key if the reference has one.

    ``pods`` are existing pods of the workload that needs it.
    """
    kind, name, key = reference
    is_namespaced = kind not in {*CLUSTER_SCOPED, "StorageClass"}
    ref = ObjectRef(kind, name, namespace if is_namespaced else "")

    if key:
        fact = f"{ref} has no key {key}"
        remedy = f"restore that key in {ref}, or refer to a key that exists"
    else:
        fact = f"{ref} does not exist"
        remedy = f"create {ref} before a pod that needs it is deleted"

    if kind == "PriorityClass":
        remedy = _restore_priority_class(name, pods) or remedy

    cause = "required-secret-missing" if kind == "Secret" else "required-object-missing"
    return RootCause(cause, f"{fact}, so new pods that need it cannot start", remedy, ref)


def _restore_priority_class(name: str, pods: Iterable[Object]) -> str:
    """Returns the remedy for a deleted class, whose value and policy admission has copied into its pods."""
    for pod in pods:
        spec = pod["spec"]
        if spec.get("priorityClassName") != name or "priority" not in spec:
            continue

        create = command(
            "kubectl create priorityclass {} --value={} --preemption-policy={}",
            name,
            str(spec["priority"]),
            spec.get("preemptionPolicy", "PreemptLowerPriority"),
        )
        return f"create it again, with the value that its pods have: `{create}`"
    return ""
