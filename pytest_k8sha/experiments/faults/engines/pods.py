"""Pod faults: delete or evict a pod, or kill or freeze one of its containers.

The pod's controller or the kubelet restores what was removed. Only a frozen container must be thawed explicitly.
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import TYPE_CHECKING

from pytest_k8sha.core.errors import ApiError, Inconclusive, UsageError
from pytest_k8sha.core.kubernetes.disruption_budgets import eviction_request
from pytest_k8sha.core.kubernetes.objects import Object, is_being_deleted, labels_of
from pytest_k8sha.core.kubernetes.pod_status import container_statuses, is_serving
from pytest_k8sha.core.kubernetes.selectors import selects
from pytest_k8sha.core.registry import ExtensionPoint
from pytest_k8sha.core.wait import parallel_map
from pytest_k8sha.experiments.faults import preflight
from pytest_k8sha.experiments.faults.engine import (
    Candidates,
    ContainerKiller,
    Observation,
    Plan,
    Target,
)
from pytest_k8sha.models.workloads.model import Workload

if TYPE_CHECKING:
    from pytest_k8sha.clusters.cluster import ConnectedCluster
    from pytest_k8sha.clusters.kube.client import Client
    from pytest_k8sha.experiments.faults.selection import Pods
    from pytest_k8sha.experiments.faults.spec import ExperimentSpec


KINDS = ("Deployment", "StatefulSet")
"""The workload kinds whose replicas must all be ready before and after a fault."""

MAX_PARALLEL = 8
"""How many containers are killed or frozen concurrently. Each takes a second or more, and all are timed from the first,
so a serial injection would distort the measurement."""


CONTAINER_KILLERS: ExtensionPoint[ContainerKiller] = ExtensionPoint(
    "ManifestEngine.container_killer", ContainerKiller
)


def container_killer_of(cluster: ConnectedCluster) -> ContainerKiller | None:
    """Returns the installed system that kills containers, or None if the provider does. Raises `NotEvaluated` if
    nothing can."""
    missing = cluster.capabilities.missing(["faults:containers"])
    if not missing:
        return None

    for killer in CONTAINER_KILLERS:
        if killer.is_installed(cluster):
            return killer

    systems = " or ".join(killer.name for killer in CONTAINER_KILLERS) or "a chaos engine"
    error_type = cluster.capabilities.error_type(["faults:containers"])
    raise error_type(f"killing a container {missing[0]}", remedy=f"install {systems}, or use kind")


class PodsEngine:
    """Deletes, kills and evicts pods, and kills and freezes their containers (see `experiments.faults.engine`).

    ``containers`` maps a pod's namespace and name to the target container, for specs that name none. The default is the
    first container.
    """

    name = "pods"

    def __init__(
        self, cluster: ConnectedCluster, containers: Mapping[tuple[str, str], str] | None = None
    ) -> None:
        self._cluster = cluster
        self._containers = containers or {}
        self._pods: dict[str, Object] = {}
        """The matching pods before the fault, by UID."""
        self._namespace_pods: list[Object] = []
        """All pods of the selected namespaces when the targets were resolved."""

    def resolve(self, order: ExperimentSpec) -> Candidates:
        selection = _selection_of(order)
        pods = self._namespace_pods = self._list(selection)
        matching = preflight.fitting_pods(pods, selection)
        if selection.container:
            matching = [p for p in matching if _container_status(p, selection.container)]

        # The blast radius is a share of all running pods of the controllers that own a matching pod.
        owners = {preflight.owner_of(p) for p in matching} - {""}
        population = sum(preflight.owner_of(p) in owners and preflight.runs(p) for p in pods)
        population += sum(not preflight.owner_of(p) for p in matching)
        self._pods = {p["metadata"]["uid"]: p for p in matching}
        targets = tuple(map(preflight.pod_target, matching))
        instead = "" if matching else self._why_no_target(selection)
        return Candidates(targets, population, "pods of their workloads", instead)

    def risks(self, order: ExperimentSpec, chosen: tuple[Target, ...]) -> Mapping[str, list[str]]:
        selection = _selection_of(order)
        listed = self._cluster.resource("policy/v1", "PodDisruptionBudget")
        budgets = [
            budget for namespace in selection.namespaces for budget in listed.list(namespace)
        ]
        risks = preflight.pod_risks(self._namespace_pods, budgets, [t.uid for t in chosen])
        risks["empty"] = preflight.unmatched_names(selection, self._pods.values())
        if order.spec.action == "evict":
            risks["budget"] = []  # the eviction API enforces budgets
        return risks

    def steady(self, order: ExperimentSpec) -> Observation:
        """Whether every workload that owns selected pods has all replicas ready. An owner without a replica count, such
        as a DaemonSet or an operator, must have as many ready pods as when the targets were resolved.

        Pods are counted directly, because a workload's status can be stale.
        """
        selection = _selection_of(order)
        target_labels = [labels_of(pod) for pod in self._pods.values()]
        current = self._list(selection)
        serving = [p for p in current if is_serving(p)]
        counted = 0
        uncounted = {preflight.workload_key(p) for p in self._pods.values()}
        for namespace in selection.namespaces:
            for kind in KINDS:
                for obj in self._cluster.resource("apps/v1", kind).list(namespace):
                    workload = Workload(obj)
                    if not any(
                        selects(workload.spec.get("selector"), labels) for labels in target_labels
                    ):
                        continue

                    local = [p for p in serving if p["metadata"]["namespace"] == namespace]
                    ready = sum(selects(workload.spec.get("selector"), labels_of(p)) for p in local)
                    counted += 1
                    uncounted -= {str(workload), f"ReplicaSet {namespace}/{workload.name}"}
                    if ready < workload.replicas:
                        return Observation(
                            holds=False, seen=f"{workload} has {ready} of {workload.replicas} ready"
                        )

        # The remaining owners have no replica count, so they are compared with their earlier state.
        before = preflight.serving(
            p for p in self._namespace_pods if preflight.workload_key(p) in uncounted
        )
        fewer = preflight.lost_replicas(before, preflight.serving(current))
        if fewer:
            return Observation(holds=False, seen=fewer)

        counted += len(before)
        return Observation(
            holds=bool(counted) or None, seen=f"all replicas of {counted} workloads are ready"
        )

    def inject(self, plan: Plan) -> None:
        action = plan.order.spec.action
        selection = _selection_of(plan.order)
        if action in {"container-kill", "freeze"}:
            killer = container_killer_of(self._cluster) if action == "container-kill" else None

            def inject(target: Target) -> None:
                if killer:
                    pod = self._pods[target.uid]
                    name = self._container_name(target, selection)
                    killer.kill(self._cluster, pod, name or pod["spec"]["containers"][0]["name"])
                elif action == "freeze":
                    self._cluster.faults.freeze_container(*self._container(target, selection))
                else:
                    self._cluster.faults.kill_container(*self._container(target, selection))

            parallel_map(inject, plan.targets, workers=MAX_PARALLEL)
            return

        for target in plan.targets:
            if action in {"delete", "kill"}:
                grace = 0 if action == "kill" else None
                self._cluster.resource("v1", "Pod").delete(
                    target.name, target.namespace, uid=target.uid, grace=grace
                )
            elif action == "evict":
                evict(self._cluster.client, target.name, target.namespace, uid=target.uid)
            else:
                raise UsageError("this engine has no such action", value=action)

    def observe(self, plan: Plan) -> Observation:
        action = plan.order.spec.action
        selection = _selection_of(plan.order)
        current = {p["metadata"]["uid"]: p for p in self._list(selection)}
        for target in plan.targets:
            pod = current.get(target.uid)
            if action in {"delete", "kill", "evict"}:
                if pod is not None and not is_being_deleted(pod):
                    return Observation(holds=False, seen=f"{target} still exists")
            elif pod is None:
                return Observation(holds=None, seen=f"{target} was deleted unexpectedly")
            elif action == "container-kill":
                name = self._container_name(target, selection)
                before = _container_status(self._pods[target.uid], name)
                after = _container_status(pod, name)
                if after is None or before is None:
                    return Observation(holds=None, seen=f"{target} reports no container status")

                is_same_container = after.get("containerID") == before.get("containerID")
                if is_same_container and "running" in (after.get("state") or {}):
                    return Observation(
                        holds=False, seen=f"the container of {target} was not restarted"
                    )
            elif not self._cluster.faults.is_frozen(*self._container(target, selection)):
                return Observation(holds=False, seen=f"processes of {target} are still running")

        return Observation(holds=True, seen=f"{action} took effect on {plan.names}")

    def lasts(self, plan: Plan) -> bool:  # noqa: ARG002 - part of the Protocol
        return False  # the kubelet may legitimately kill a frozen container

    def recover(self, plan: Plan) -> None:
        if plan.order.spec.action == "freeze":
            selection = _selection_of(plan.order)
            plan.undo_each(
                lambda target: self._cluster.faults.thaw_container(
                    *self._container(target, selection)
                )
            )

    def _why_no_target(self, selection: Pods) -> str:
        namespaces = [
            n["metadata"]["name"] for n in self._cluster.resource("v1", "Namespace").list()
        ]
        workloads = [
            Workload(manifest)
            for namespace in selection.namespaces
            for kind in KINDS
            for manifest in self._cluster.resource("apps/v1", kind).list(namespace)
        ]
        return preflight.explain_no_match(selection, namespaces, workloads, self._namespace_pods)

    def _container_name(self, target: Target, selection: Pods) -> str:
        """Returns the name of the target container. Empty means the first container."""
        return selection.container or self._containers.get((target.namespace, target.name), "")

    def _container(self, target: Target, selection: Pods) -> tuple[str, str]:
        """Returns the node and the ID of a target's container. Raises `Inconclusive` if the pod's status has no ID."""
        pod = self._pods[target.uid]
        status = _container_status(pod, self._container_name(target, selection)) or {}
        if not status.get("containerID"):
            raise Inconclusive(f"{target} reports no running container")
        return str(pod["spec"]["nodeName"]), str(status["containerID"])

    def _list(self, selection: Pods) -> list[Object]:
        namespaces = dict.fromkeys(selection.namespaces)
        return [
            pod for name in namespaces for pod in self._cluster.resource("v1", "Pod").list(name)
        ]


def evict(client: Client, name: str, namespace: str, *, uid: str = "") -> None:
    """Evicts one pod. Raises `ApiError`: 429 when its budget is used up, 500 when two budgets match."""
    options: Object = {"preconditions": {"uid": uid}} if uid else {}
    path, body = eviction_request(name, namespace, **options)
    with ApiError.suppress(404, 409):  # already deleted, or replaced by a pod with the same name
        client.request("POST", path, body=body)


def _container_status(pod: Object, container: str) -> Object | None:
    """Returns the status of a container, by default the first."""
    first = ((pod.get("spec") or {}).get("containers") or [{}])[0].get("name")
    return next((s for s in container_statuses(pod) if s.get("name") == (container or first)), None)


def _selection_of(experiment: ExperimentSpec) -> Pods:
    if experiment.spec.pods is None:
        raise UsageError(
            f"{experiment.name}: this engine needs the block `pods`", value=experiment.spec.block
        )
    return experiment.spec.pods
