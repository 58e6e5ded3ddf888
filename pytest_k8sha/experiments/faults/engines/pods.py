"""Pod faults: delete or evict a pod, or kill, signal or freeze one of its containers.

The pod's controller or the kubelet restores what was removed. Only a frozen container must be thawed explicitly.
"""

from __future__ import annotations

from collections.abc import Mapping
from functools import partial
from typing import TYPE_CHECKING

from pytest_k8sha.core.errors import ApiError, UsageError
from pytest_k8sha.core.kubernetes.disruption_budgets import eviction_request
from pytest_k8sha.core.kubernetes.objects import Object, is_being_deleted, labels_of
from pytest_k8sha.core.kubernetes.pod_status import is_serving
from pytest_k8sha.core.kubernetes.selectors import selects
from pytest_k8sha.core.wait import parallel_map
from pytest_k8sha.experiments.faults import leaders, preflight, volumes
from pytest_k8sha.experiments.faults.engine import (
    Candidates,
    Observation,
    Plan,
    Target,
)
from pytest_k8sha.experiments.faults.engines.containers import Container, status_of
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


_ON_CONTAINERS = frozenset({"container-kill", "signal", "freeze"})


class PodsEngine:
    """Deletes and evicts pods, and kills, signals and freezes their containers (see `experiments.faults.engine`).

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
        self._hit: dict[Target, Container] = {}
        self._lost_volumes: volumes.LostVolumes | None = None

    def resolve(self, order: ExperimentSpec) -> Candidates:
        selection = selection_of(order)
        pods = self._namespace_pods = self._list(selection)
        matching = preflight.fitting_pods(pods, selection)
        if selection.container:
            matching = [p for p in matching if status_of(p, selection.container)]
        if selection.which != "any":
            from pytest_k8sha.experiments.databases.operators import discover

            databases = discover(self._cluster, selection.namespaces)
            matching = leaders.with_role(selection.which, matching, databases)

        # The blast radius is a share of all running pods of the controllers that own a matching pod.
        owners = {preflight.owner_of(p) for p in matching} - {""}
        population = sum(preflight.owner_of(p) in owners and preflight.runs(p) for p in pods)
        population += sum(not preflight.owner_of(p) for p in matching)
        self._pods = {p["metadata"]["uid"]: p for p in matching}
        targets = tuple(map(preflight.pod_target, matching))
        instead = "" if matching else self._why_no_target(selection)
        return Candidates(targets, population, "pods of their workloads", instead)

    def risks(self, order: ExperimentSpec, chosen: tuple[Target, ...]) -> Mapping[str, list[str]]:
        selection = selection_of(order)
        listed = self._cluster.resource("policy/v1", "PodDisruptionBudget")
        budgets = [
            budget for namespace in selection.namespaces for budget in listed.list(namespace)
        ]
        risks = preflight.pod_risks(self._namespace_pods, budgets, [t.uid for t in chosen])
        named = preflight.fitting_pods(self._namespace_pods, selection)
        risks["empty"] = preflight.unmatched_names(
            selection, self._pods.values() if selection.which == "any" else named
        )
        if order.spec.action == "evict":
            risks["budget"] = []  # the eviction API enforces budgets

        if order.spec.lose_data:
            pods = [self._pods[target.uid] for target in chosen]
            self._lost_volumes = volumes.LostVolumes(self._cluster, pods, self._namespace_pods)
            risks["data"] = volumes.data_risks(self._cluster, pods)
        return risks

    def steady(self, order: ExperimentSpec) -> Observation:
        """Whether every workload that owns selected pods has all replicas ready. An owner without a replica count, such
        as a DaemonSet or an operator, must have as many ready pods as when the targets were resolved.

        Pods are counted directly, because a workload's status can be stale.
        """
        selection = selection_of(order)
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
        if action not in {*_ON_CONTAINERS, "delete", "kill", "evict"}:
            raise UsageError("this engine has no such action", value=action)

        if action in _ON_CONTAINERS:
            self._hit = {target: self._container(target, plan.order) for target in plan.targets}
            inject = partial(self._inject_into_container, plan.order)
            parallel_map(inject, list(self._hit.values()), workers=MAX_PARALLEL)
            if not self._lost_volumes:
                return

        # Not before a kill, which may fail: a deleted claim would take its data with it at the pod's next restart.
        if self._lost_volumes:
            self._lost_volumes.delete_claims()

        for target in plan.targets:
            if action in _ON_CONTAINERS:
                volumes.discard(self._cluster, self._pods[target.uid])
            elif action == "evict":
                evict(self._cluster.client, target.name, target.namespace, uid=target.uid)
            else:
                grace = 0 if action == "kill" else None
                self._cluster.resource("v1", "Pod").delete(
                    target.name, target.namespace, uid=target.uid, grace=grace
                )

    def _inject_into_container(self, order: ExperimentSpec, container: Container) -> None:
        process = selection_of(order).process
        if order.spec.action == "freeze":
            container.freeze(process)
        elif order.spec.action == "signal":
            container.signal(order.spec.signal, process)
        else:
            container.kill()

    def observe(self, plan: Plan) -> Observation:
        current = self._current(plan)
        observations = parallel_map(
            lambda target: self._observe(plan.order, target, current.get(target.uid)),
            plan.targets,
            workers=MAX_PARALLEL,
        )
        effect = Observation.all_of(observations)
        if not effect.holds:
            return effect

        effect = Observation(
            holds=True, seen=f"{plan.order.spec.action} took effect on {plan.names}"
        )
        if self._lost_volumes:
            return Observation.all_of([effect, self._lost_volumes.observe()])
        return effect

    def _observe(self, order: ExperimentSpec, target: Target, pod: Object | None) -> Observation:
        if order.spec.action not in _ON_CONTAINERS or order.spec.lose_data:
            is_deleted = pod is None or is_being_deleted(pod)
            state = "was deleted" if is_deleted else "still exists"
            return Observation(is_deleted, f"{target} {state}")

        if order.spec.action == "freeze":
            return self._hit[target].observe_freeze(pod)
        if pod is None:
            return Observation(holds=None, seen=f"{target} was deleted unexpectedly")
        return self._hit[target].observe_end(pod)

    def lasts(self, plan: Plan) -> bool:
        return plan.order.spec.action == "freeze"

    def recover(self, plan: Plan) -> None:
        if plan.order.spec.action == "freeze" and self._hit:
            plan.undo_each(lambda target: self._hit[target].thaw())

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

    def _container(self, target: Target, order: ExperimentSpec) -> Container:
        default = self._containers.get((target.namespace, target.name), "")
        name = selection_of(order).container or default
        return Container(self._cluster, self._pods[target.uid], name)

    def _current(self, plan: Plan) -> dict[str, Object]:
        """Returns the pods of the selected namespaces as they are now, by UID."""
        return {pod["metadata"]["uid"]: pod for pod in self._list(selection_of(plan.order))}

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


def selection_of(experiment: ExperimentSpec) -> Pods:
    if experiment.spec.pods is None:
        raise UsageError(
            f"{experiment.name}: this engine needs the block `pods`", value=experiment.spec.block
        )
    return experiment.spec.pods
