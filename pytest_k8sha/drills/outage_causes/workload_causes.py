"""Finds in the objects of one namespace why its workloads do not serve. Sends no request.

`find` looks at workloads, pods, PodDisruptionBudgets and Services, in that order. The causes of
pods are grouped by owner and sorted by rank: a pod that is stuck comes before one on a lost node,
and that before one which may only need more time. An example of a cause::

    Deployment shop/web: 2 pods cannot be scheduled
"""

from __future__ import annotations

from collections.abc import Collection, Iterable, Iterator
from dataclasses import dataclass, field
from typing import TYPE_CHECKING

from pytest_k8sha.core import commands
from pytest_k8sha.core.kubernetes import node_affinity, pod_diagnosis, selectors
from pytest_k8sha.core.kubernetes.conditions import condition, is_ready
from pytest_k8sha.core.kubernetes.disruption_budgets import budget_selects
from pytest_k8sha.core.kubernetes.node_status import is_cordoned
from pytest_k8sha.core.kubernetes.objects import Object, is_being_deleted, labels_of, name_of
from pytest_k8sha.core.kubernetes.owners import controller, controller_or_self, is_daemon_set_pod
from pytest_k8sha.core.kubernetes.pod_status import (
    is_serving,
    is_terminated,
)
from pytest_k8sha.core.kubernetes.taints import seconds_until_eviction
from pytest_k8sha.core.text import listed, plural
from pytest_k8sha.drills.continuity.drill_record import Cause
from pytest_k8sha.drills.outage_causes import spread_causes

if TYPE_CHECKING:
    from pytest_k8sha.core.kubernetes.pod_diagnosis import Diagnosis

# The ranks of the causes of pods. The lowest is reported first.
_STUCK = 0
_NODE_LOST = 1
_STARTING = 2


@dataclass
class Nodes:
    """The nodes of a cluster. ``stopped`` are those that the drill has stopped, which Kubernetes may not have noticed.
    ``complete`` is false if the cluster may have others."""

    items: list[Object]
    stopped: Collection[str] = ()
    complete: bool = True

    def __post_init__(self) -> None:
        self.not_ready = {name_of(node) for node in self.items if not is_ready(node)}
        self.down = self.not_ready | {*self.stopped}
        self.cordoned = {name_of(node) for node in self.items if is_cordoned(node)}


@dataclass
class Namespace:
    """The objects of a namespace. ``workloads`` are its Deployments and StatefulSets, each with its ``kind``."""

    name: str
    pods: list[Object]
    workloads: list[Object] = field(default_factory=list)
    events: list[Object] = field(default_factory=list)
    budgets: list[Object] = field(default_factory=list)
    services: list[Object] = field(default_factory=list)
    has_all_pods: bool = True


def find(namespace: Namespace, nodes: Nodes, only: Object | None = None) -> list[Cause]:
    """Returns the causes, the most specific first. ``only`` limits them to one workload."""
    workloads = namespace.workloads
    pods = [pod for pod in namespace.pods if _is_meant_to_serve(pod)]
    if only:
        workloads = [only]
        pods = [pod for pod in pods if _selects(only, pod)]

    return [
        *_of_workloads(workloads, namespace, is_probed=bool(only)),
        *_of_pods(pods, namespace, nodes),
        *_of_budgets(namespace, pods, nodes),
        *_of_services(namespace, nodes, only),
    ]


def _is_meant_to_serve(pod: Object) -> bool:
    return not is_terminated(pod) and controller(pod).get("kind") != "Job"


def _of_pods(pods: list[Object], namespace: Namespace, nodes: Nodes) -> Iterator[Cause]:
    """Yields one cause for all pods of an owner that have the same reason, by rank."""
    groups: dict[tuple[int, str, str], list[Cause]] = {}
    for pod in pods:
        # Only the first pod of a group is described, and finding its constraint takes a pass over all nodes.
        owner = _owner(pod, namespace)
        unschedulable = groups.get((_STUCK, owner, "Unschedulable"))
        if unschedulable and condition(pod, "PodScheduled").get("reason") == "Unschedulable":
            unschedulable.append(unschedulable[0])
            continue

        ranked = _of_pod(pod, namespace, nodes)
        if ranked:
            rank, cause = ranked
            groups.setdefault((rank, owner, cause.reason), []).append(cause)

    for key in sorted(groups):
        _, owner, _ = key
        causes = groups[key]
        count = plural(len(causes), "pod")
        first = causes[0]
        yield first.model_copy(update={"subject": owner, "message": f"{count} {first.message}"})


def _selects(workload: Object, pod: Object) -> bool:
    return selectors.selects(workload["spec"].get("selector"), labels_of(pod))


def _owner(pod: Object, namespace: Namespace) -> str:
    """Names the workload that selects a pod, else its controller, else the pod itself."""
    for workload in namespace.workloads:
        if _selects(workload, pod):
            return f"{workload['kind']} {namespace.name}/{name_of(workload)}"

    kind, name = controller_or_self(pod)
    return f"{kind} {namespace.name}/{name}"


def _of_pod(pod: Object, namespace: Namespace, nodes: Nodes) -> tuple[int, Cause] | None:
    """Returns why a pod does not serve, with a rank. `_of_pods` puts "2 pods" in front of the
    message.
    """
    node = pod["spec"].get("nodeName")
    if node in nodes.down:
        # The pod of a DaemonSet belongs to its node, and is not replaced elsewhere.
        if is_daemon_set_pod(pod):
            return None
        return _on_lost_node(pod, nodes)
    if is_serving(pod) or is_being_deleted(pod):
        return None

    diagnosis = pod_diagnosis.diagnose(pod, namespace.pods, namespace.events)
    if diagnosis.cause is pod_diagnosis.Cause.UNSCHEDULED:
        return _STUCK, _unschedulable(pod, diagnosis, namespace, nodes)
    if diagnosis.cause not in {pod_diagnosis.Cause.NOT_READY, pod_diagnosis.Cause.STARTING}:
        return _STUCK, _cannot_start(diagnosis, namespace)

    if not node:
        remedy = "check that kube-scheduler is running"
        return _STARTING, Cause(
            reason="Pending", message="pending, without a decision of the scheduler", remedy=remedy
        )

    if (pod.get("status") or {}).get("phase") == "Running":
        remedy = "read the container's log, and check its readiness probe and its dependencies"
        return _STARTING, Cause(reason="NotReady", message="running, but not ready", remedy=remedy)
    return _STARTING, Cause(reason="Pending", message=f"still starting ({diagnosis.reason})")


def _cannot_start(failure: Diagnosis, namespace: Namespace) -> Cause:
    """Describes the failure of a pod that has a node."""
    details = failure.message
    remedy = failure.remedy
    if failure.image:
        remedy = "check the image's name, its pull secret and the registry"
    elif failure.pod:
        # The evidence may be the container's own output, which does not belong in a record for auditors.
        details = failure.summary
        command = commands.command(
            "kubectl -n {} logs {} -c {} --previous", namespace.name, failure.pod, failure.container
        )
        remedy = f"read `{command}`"

    container = f"container {failure.container}: " if failure.container else ""
    message = f"cannot start: {container}{details or failure.reason}"
    return Cause(reason=failure.reason, message=message, remedy=remedy)


def _on_lost_node(pod: Object, nodes: Nodes) -> tuple[int, Cause] | None:
    """Returns why a pod on a node that is down has no replacement, with a rank; None if it has one."""
    node = pod["spec"]["nodeName"]
    if is_being_deleted(pod):
        if controller(pod).get("kind") != "StatefulSet":
            return None  # it has been replaced

        return _STUCK, Cause(
            reason="Terminating",
            message=f"stuck on a node that is down ({node}); a StatefulSet replaces a pod only after it is gone",
            remedy="once the node is certainly powered off, delete it, or taint it with "
            "node.kubernetes.io/out-of-service=nodeshutdown:NoExecute",
        )

    remedy = "spread enough replicas over nodes and zones to serve without this node"
    if node not in nodes.not_ready:
        message = f"on a stopped node ({node}) that Kubernetes still reported as Ready, so no replacement was created"
        return _NODE_LOST, Cause(reason="NodeLost", message=message, remedy=remedy)

    # Kubernetes evicts the pod only after its toleration of the unreachable node has run out.
    seconds = seconds_until_eviction(pod)
    delay = f" (tolerationSeconds: {seconds:.0f})" if seconds else ""
    message = f"on a node that is not ready ({node}), and not evicted yet{delay}"
    return _NODE_LOST, Cause(
        reason="NodeNotReady", message=message, remedy=f"{remedy}, or lower tolerationSeconds"
    )


def _unschedulable(pod: Object, failure: Diagnosis, namespace: Namespace, nodes: Nodes) -> Cause:
    """Describes a pod that has no node. Names its node selector, affinity or spread constraint if that allows no
    working node.
    """
    message = "cannot be scheduled"
    remedy = failure.remedy
    fields = node_affinity.describe(pod["spec"])
    matching = {name_of(node) for node in nodes.items if node_affinity.matches(pod["spec"], node)}
    if fields and nodes.complete and matching <= nodes.down | nodes.cordoned:
        rules = " and ".join(f"{name} {text}" for name, text in fields.items())
        allowed = (
            f"only nodes that are down or cordoned ({listed(sorted(matching))})"
            if matching
            else "no node"
        )
        message += f": {rules} allows {allowed}"
        remedy = f"remove or widen {' and '.join(fields)}, so that the pods can run on the remaining nodes"
    elif nodes.complete and namespace.has_all_pods:
        unavailable = nodes.down | nodes.cordoned
        spread = spread_causes.explain(pod, namespace.pods, nodes.items, unavailable)
        if spread:
            message += f": {spread.text}"
            remedy = spread.remedy

    return Cause(
        reason=failure.reason,
        message=f"{message}. Scheduler: {failure.message or 'no message'}",
        remedy=remedy,
    )


def _of_workloads(
    workloads: Iterable[Object], namespace: Namespace, *, is_probed: bool
) -> Iterator[Cause]:
    """Yields a cause for each workload that cannot create its pods.

    Zero replicas are a cause only if the workload ``is_probed``; any other may be idle on purpose.
    """
    for workload in workloads:
        subject = f"{workload['kind']} {namespace.name}/{name_of(workload)}"
        pods = [pod for pod in namespace.pods if _selects(workload, pod)]
        if is_probed and workload["spec"].get("replicas") == 0:
            yield Cause(
                reason="ScaledToZero", subject=subject, message="it is scaled to 0 replicas"
            )
        elif failure := pod_diagnosis.of_creation(workload, pods, namespace.pods, namespace.events):
            message = f"its pods cannot be created: {failure.message}"
            yield Cause(
                reason=failure.reason, subject=subject, message=message, remedy=failure.remedy
            )


def _of_budgets(namespace: Namespace, pods: list[Object], nodes: Nodes) -> Iterator[Cause]:
    """Yields a cause for each PodDisruptionBudget that blocks the drain of a cordoned node."""
    draining = [
        pod
        for pod in pods
        if pod["spec"].get("nodeName") in nodes.cordoned and not is_being_deleted(pod)
    ]
    for budget in namespace.budgets:
        status = budget.get("status") or {}
        blocked_nodes = {
            pod["spec"]["nodeName"] for pod in draining if budget_selects(budget, pod["metadata"])
        }
        if blocked_nodes and status.get("disruptionsAllowed") == 0:
            yield Cause(
                reason="EvictionBlocked",
                subject=f"PodDisruptionBudget {namespace.name}/{name_of(budget)}",
                message=f"it allows no eviction from {listed(sorted(blocked_nodes))}: it requires "
                f"{status.get('desiredHealthy')} healthy pods, and has {status.get('currentHealthy')}",
                remedy="make the other replicas ready, or relax the budget",
            )


def _of_services(namespace: Namespace, nodes: Nodes, only: Object | None) -> Iterator[Cause]:
    """Yields a cause for each Service without a serving pod. With ``only``, for those that select
    that workload.

    A pod on a stopped node does not count, although it stays an endpoint until Kubernetes notices
    the loss.
    """
    for service in namespace.services:
        selector = service["spec"].get("selector")
        if not selector:  # its endpoints do not come from pods
            continue
        if only and not selectors.covers(selector, labels_of(only["spec"]["template"])):
            continue

        selected = [pod for pod in namespace.pods if selectors.covers(selector, labels_of(pod))]
        if not any(is_serving(p) and p["spec"].get("nodeName") not in nodes.down for p in selected):
            why = (
                "none of the pods that it selects is serving"
                if selected
                else "its selector matches no pod"
            )
            subject = f"Service {namespace.name}/{name_of(service)}"
            yield Cause(
                reason="NoEndpoints", subject=subject, message=f"it has no working endpoint: {why}"
            )
