"""Pods as targets: they are deleted, evicted, or a container of theirs is killed or frozen.

What is taken away comes back by itself, by the pod's controller or its kubelet; only a frozen container must be thawed.
"""

from __future__ import annotations

from concurrent.futures import ThreadPoolExecutor
from typing import TYPE_CHECKING, Any

from pytest_k8sha.chaos import preflight
from pytest_k8sha.chaos.engine import Candidates, Observation, Target
from pytest_k8sha.errors import ApiError, Inconclusive, UsageError
from pytest_k8sha.kube.selectors import selects
from pytest_k8sha.workloads.model import Workload, is_serving

if TYPE_CHECKING:
    from collections.abc import Iterable, Mapping

    from pytest_k8sha.chaos.engine import Plan
    from pytest_k8sha.chaos.spec import ExperimentSpec, Pods
    from pytest_k8sha.fleet.cluster import Cluster
    from pytest_k8sha.kube.client import Client

Object = dict[str, Any]

KINDS = ("Deployment", "StatefulSet")
"""Whose pods are wanted back, in number, before and after."""

AT_ONCE = 8
"""Containers that are killed or frozen at the same time. Each takes a second, and more on a busy machine: one by one,
the first would have been away for long when the last is hit, and all are timed from the first."""


class PodsEngine:
    """Deletes, kills and evicts pods, kills and freezes their containers (see `pytest_k8sha.chaos.engine`).

    ``containers`` says which one of a pod is meant, by namespace and name, where the order names none; else the first.
    """

    name = "pods"

    def __init__(self, cluster: Cluster, containers: Mapping[tuple[str, str], str] | None = None) -> None:
        self._cluster, self._containers = cluster, containers or {}
        self._pods: dict[str, Object] = {}
        """The targets as they were, by uid."""
        self._around: list[Object] = []
        """All pods of their namespaces, as they were when the targets were resolved."""

    def resolve(self, order: ExperimentSpec) -> Candidates:
        selection = _wanted(order)
        pods = self._around = self._list(selection)
        fitting = preflight.fitting_pods(pods, selection)
        if selection.container:
            fitting = [p for p in fitting if _status(p, selection.container)]
        owners = {preflight.owner_of(p) for p in fitting}
        population = sum(preflight.owner_of(p) in owners and preflight.runs(p) for p in pods)
        self._pods = {p["metadata"]["uid"]: p for p in fitting}
        targets = tuple(map(preflight.pod_target, fitting))
        return Candidates(
            targets, population, "pods of their workloads", "" if fitting else self._why_no_target(selection)
        )

    def risks(self, order: ExperimentSpec, chosen: tuple[Target, ...]) -> Mapping[str, list[str]]:
        selection = _wanted(order)
        budgets = [
            b for n in selection.namespaces for b in self._cluster.resource("policy/v1", "PodDisruptionBudget").list(n)
        ]
        risks = preflight.pod_risks(self._around, budgets, [t.uid for t in chosen])
        risks["empty"] = preflight.unmatched_names(selection, self._pods.values())
        if order.spec.action == "evict":
            risks["budget"] = []  # the server itself keeps an eviction from breaking one
        return risks

    def steady(self, order: ExperimentSpec) -> Observation:
        """Every workload that owns pods of the selection has all its replicas ready. What says of no replicas, such as
        a DaemonSet or an operator, has as many ready pods as when the targets were resolved.

        The pods themselves are counted: a workload's status is what its controller thought of them a moment ago.
        """
        selection = _wanted(order)
        mine = [pod["metadata"].get("labels") or {} for pod in self._pods.values()]
        current = self._list(selection)
        serving = [p for p in current if is_serving(p)]
        counted, uncounted = 0, {preflight.workload_key(p) for p in self._pods.values()}
        for namespace in selection.namespaces:
            for kind in KINDS:
                for obj in self._cluster.resource("apps/v1", kind).list(namespace):
                    workload = Workload(obj)
                    if not any(selects(workload.spec.get("selector"), labels) for labels in mine):
                        continue
                    ready = sum(
                        p["metadata"]["namespace"] == namespace
                        and selects(workload.spec.get("selector"), p["metadata"].get("labels") or {})
                        for p in serving
                    )
                    counted += 1
                    uncounted -= {str(workload), f"ReplicaSet {namespace}/{workload.name}"}
                    if ready < workload.replicas:
                        return Observation(holds=False, seen=f"{workload} has {ready} of {workload.replicas} ready")
        before = preflight.serving(p for p in self._around if preflight.workload_key(p) in uncounted)
        fewer = preflight.lost_replicas(before, preflight.serving(current))
        if fewer:
            return Observation(holds=False, seen=fewer)
        counted += len(before)
        return Observation(holds=bool(counted) or None, seen=f"all replicas of {counted} workloads are ready")

    def inject(self, plan: Plan) -> None:
        action, selection = plan.order.spec.action, _wanted(plan.order)
        if action in {"container-kill", "freeze"}:
            faults = self._cluster.faults
            act = faults.kill_container if action == "container-kill" else faults.freeze_container
            with ThreadPoolExecutor(AT_ONCE) as pool:
                list(pool.map(lambda target: act(*self._container(target, selection)), plan.targets))
            return
        for target in plan.targets:
            match action:
                case "delete" | "kill":
                    grace = 0 if action == "kill" else None
                    self._cluster.resource("v1", "Pod").delete(
                        target.name, target.namespace, uid=target.uid, grace=grace
                    )
                case "evict":
                    evict(self._cluster.client, target.name, target.namespace, uid=target.uid)
                case _:
                    raise UsageError("this engine has no such action", value=action)

    def observe(self, plan: Plan) -> Observation:
        action, selection = plan.order.spec.action, _wanted(plan.order)
        now = {p["metadata"]["uid"]: p for p in self._list(selection)}
        for target in plan.targets:
            pod = now.get(target.uid)
            if action in {"delete", "kill", "evict"}:
                if pod is not None and not pod["metadata"].get("deletionTimestamp"):
                    return Observation(holds=False, seen=f"{target} is there as before")
            elif pod is None:
                return Observation(holds=None, seen=f"{target} is gone, which was not ordered")
            elif action == "container-kill":
                name = self._meant(target, selection)
                before, after = _status(self._pods[target.uid], name), _status(pod, name)
                if after is None or before is None:
                    return Observation(holds=None, seen=f"{target} tells nothing of its container")
                unchanged = after.get("containerID") == before.get("containerID") and "running" in (
                    after.get("state") or {}
                )
                if unchanged:
                    return Observation(holds=False, seen=f"the container of {target} is the same")
            elif not self._cluster.faults.is_frozen(*self._container(target, selection)):
                return Observation(holds=False, seen=f"processes of {target} go on")
        return Observation(holds=True, seen=f"{action} is felt by {plan.names}")

    def lasts(self, plan: Plan) -> bool:  # noqa: ARG002 - part of the Protocol
        return False  # a kubelet may kill a frozen container, and is right to

    def recover(self, plan: Plan) -> None:
        if plan.order.spec.action != "freeze":
            return
        selection = _wanted(plan.order)
        plan.undo_each(lambda target: self._cluster.faults.thaw_container(*self._container(target, selection)))

    def _why_no_target(self, selection: Pods) -> str:
        spaces = [n["metadata"]["name"] for n in self._cluster.resource("v1", "Namespace").list()]
        workloads = [
            Workload(manifest)
            for namespace in selection.namespaces
            for kind in KINDS
            for manifest in self._cluster.resource("apps/v1", kind).list(namespace)
        ]
        return preflight.explain_no_match(selection, spaces, workloads, self._around)

    def _meant(self, target: Target, selection: Pods) -> str:
        """The name of the container that is meant; empty for the first one."""
        return selection.container or self._containers.get((target.namespace, target.name), "")

    def _container(self, target: Target, selection: Pods) -> tuple[str, str]:
        """The node and the id of a target's container. Raises `Inconclusive` where the pod's status tells none."""
        pod = self._pods[target.uid]
        status = _status(pod, self._meant(target, selection)) or {}
        if not status.get("containerID"):
            raise Inconclusive(f"{target} tells no container that runs")
        return str(pod["spec"]["nodeName"]), str(status["containerID"])

    def _list(self, selection: Pods) -> list[Object]:
        return [
            p for name in dict.fromkeys(selection.namespaces) for p in self._cluster.resource("v1", "Pod").list(name)
        ]


def evict(client: Client, name: str, namespace: str, *, uid: str = "") -> None:
    """Evicts one pod. Raises `ApiError`: 429 when its budget is used up, 500 when two budgets match."""
    options: Object = {"preconditions": {"uid": uid}} if uid else {}
    body = {
        "apiVersion": "policy/v1",
        "kind": "Eviction",
        "metadata": {"name": name, "namespace": namespace},
        "deleteOptions": options,
    }
    try:
        client.request("POST", f"/api/v1/namespaces/{namespace}/pods/{name}/eviction", body=body)
    except ApiError as error:
        if error.status not in {404, 409}:  # it is gone, and another one bears its name
            raise


def _status(pod: Object, container: str) -> Object | None:
    """The status of a container; of the first one where none is named."""
    statuses: Iterable[Object] = (pod.get("status") or {}).get("containerStatuses") or []
    first = ((pod.get("spec") or {}).get("containers") or [{}])[0].get("name")
    return next((s for s in statuses if s.get("name") == (container or first)), None)


def _wanted(order: ExperimentSpec) -> Pods:
    if order.spec.pods is None:
        raise UsageError(f"{order.name}: this engine needs the block `pods`", value=order.spec.block)
    return order.spec.pods
