"""Distinguishes a PodDisruptionBudget that blocks a drain permanently from one that only delays it."""

from __future__ import annotations

from collections import Counter
from collections.abc import Collection, Iterable
from dataclasses import dataclass
from typing import TYPE_CHECKING

from pytest_k8sha.core import clock
from pytest_k8sha.core.kubernetes.conditions import condition, is_ready
from pytest_k8sha.core.kubernetes.disruption_budgets import budget_selects, desired_healthy
from pytest_k8sha.core.kubernetes.objects import value_at
from pytest_k8sha.core.kubernetes.owners import controller
from pytest_k8sha.core.kubernetes.pod_status import (
    all_container_statuses,
    is_serving,
    is_terminated,
)
from pytest_k8sha.core.registry import ExtensionPoint
from pytest_k8sha.experiments.faults import preflight
from pytest_k8sha.experiments.faults.effects.meters import name_of
from pytest_k8sha.models.workloads import operators
from pytest_k8sha.models.workloads.budget_arithmetic import bound
from pytest_k8sha.models.workloads.model import age

if TYPE_CHECKING:
    from pytest_k8sha.clusters.cluster import ConnectedCluster
    from pytest_k8sha.core.kubernetes.objects import Object
    from pytest_k8sha.experiments.faults.engine import Target

STABLE = 3.0
"""Seconds for which a budget and its pods must stay unchanged, so that controllers have had time to react."""
UNSCHEDULABLE = 15.0
"""Seconds for which a replacement pod must stay unschedulable before the drain counts as blocked."""
BROKEN = 900.0
"""Seconds after which a pod that is not ready is no longer expected to become ready."""

SWITCHOVER_KINDS: ExtensionPoint[tuple[str, str]] = ExtensionPoint(
    "DatabaseSystem.switchover_kinds", tuple
)


@dataclass(frozen=True)
class Blockage:
    """Why a pod cannot be evicted. It is permanent after ``grace`` seconds without a change. ``grace`` is None where an
    operator or a node autoscaler may still resolve it."""

    reason: str
    remedy: str
    grace: float | None


class BlockingBudgets:
    """Tracks the refused evictions of one drain. ``pods`` are the pods of the cluster before the first eviction."""

    def __init__(self, cluster: ConnectedCluster, pods: Iterable[Object]) -> None:
        self._cluster = cluster
        self._before = [pod for pod in pods if preflight.runs(pod)]
        # For each refused pod: the state that blocks it, and since when that state has not changed.
        self._since: dict[Target, tuple[object, float]] = {}

    def permanent(self, refused: Collection[Target], *, timed_out: bool) -> dict[Target, Blockage]:
        """Returns the pods whose eviction is blocked permanently. If the drain has ``timed_out``, this includes pods
        that an operator might have released."""
        blockages = {}
        # One time for all pods, so that those blocked together are reported together.
        now = clock.now()
        for namespace in sorted({target.namespace for target in refused}):
            budgets = self._cluster.resource("policy/v1", "PodDisruptionBudget").list(namespace)
            listed = self._cluster.resource("v1", "Pod").list(namespace)
            pods = [pod for pod in listed if not is_terminated(pod)]
            for pod in pods:
                target = preflight.pod_target(pod)
                if target not in refused:
                    continue

                matching = [budget for budget in budgets if budget_selects(budget, pod["metadata"])]
                blockage = self._blockage(matching, pods)

                # The grace period starts again whenever the cause, or the pods under the budgets, change.
                state = (blockage, _selected_uids(matching, pods))
                if target not in self._since or self._since[target][0] != state:
                    self._since[target] = state, now
                if not blockage:
                    continue

                _, since = self._since[target]
                is_permanent = (
                    timed_out if blockage.grace is None else now - since >= blockage.grace
                )
                if is_permanent:
                    blockages[target] = blockage
        return blockages

    def _blockage(self, budgets: list[Object], pods: list[Object]) -> Blockage | None:
        """Returns why the ``budgets`` that select a pod refuse its eviction; None if waiting may help. ``pods`` are
        those of its namespace."""
        if not budgets:
            return None
        if len(budgets) > 1:
            return Blockage(
                f"PodDisruptionBudgets {' and '.join(map(name_of, budgets))} select the same pod, and the API server "
                "refuses to evict such a pod",
                "change their selectors so that exactly one of them selects each pod",
                STABLE,
            )

        [budget] = budgets
        name = f"PodDisruptionBudget {name_of(budget)} ({bound(budget)})"
        status = condition(budget, "DisruptionAllowed")
        if status.get("reason") == "SyncFailed":
            return Blockage(
                f"{name} allows no eviction, because its pods cannot be counted: {status.get('message')}",
                "set spec.minAvailable to a number; other values need a controller with a scale subresource",
                STABLE,
            )

        selected = [pod for pod in pods if budget_selects(budget, pod["metadata"])]
        expected = self._expected(budget, selected)
        required = desired_healthy(budget, expected)
        if required < expected:
            # With all of its pods ready, this budget would allow an eviction.
            return self._without_replacement(name, selected, required)

        all_ready = "its only pod is ready" if expected == 1 else f"all {expected} pods are ready"
        managed = _is_managed(budget, selected, pods)
        if managed or budget["metadata"].get("ownerReferences"):
            remedy = "add a replica through the operator and have it move the pod, or change the budget in its resource"
        else:
            remedy = "give the budget spec.maxUnavailable: 1 instead; a single replica is then down during a drain"

        grace = None if managed else STABLE
        return Blockage(f"{name} allows no eviction even when {all_ready}", remedy, grace)

    def _expected(self, budget: Object, selected: list[Object]) -> int:
        """Returns the number of pods that the budget will select when all replacements exist."""
        # For each workload, take the highest of three counts: its pods now, its pods before the drain, and the
        # replicas in its spec.
        counts = Counter(preflight.workload_key(pod) for pod in selected if preflight.runs(pod))
        counts |= Counter(
            preflight.workload_key(p) for p in self._before if budget_selects(budget, p["metadata"])
        )

        namespace = budget["metadata"]["namespace"]
        owners = {preflight.workload_key(pod): controller(pod) for pod in selected}
        for key, owner in owners.items():
            is_built_in = owner.get("apiVersion") == "apps/v1"
            if not is_built_in or owner["kind"] not in {"ReplicaSet", "StatefulSet"}:
                continue

            resource = self._cluster.resource("apps/v1", owner["kind"])
            workload = resource.find(owner["name"], namespace)
            spec = workload["spec"] if workload else None
            if not spec:
                continue

            new_pod_metadata = {**spec["template"]["metadata"], "namespace": namespace}
            if budget_selects(budget, new_pod_metadata):
                counts[key] = max(counts[key], spec["replicas"])
        return counts.total()

    def _without_replacement(
        self, name: str, selected: list[Object], required: int
    ) -> Blockage | None:
        """Returns the blockage if the budget is waiting for pods that do not become ready. On an existing cluster, a
        node autoscaler may still resolve it."""
        unready = [pod for pod in selected if not is_serving(pod)]
        if not unready or len(selected) - len(unready) > required:
            return None

        scheduled_conditions = [condition(pod, "PodScheduled") for pod in unready]
        if not all(status.get("reason") == "Unschedulable" for status in scheduled_conditions):
            if not all(_is_broken(pod) or _backs_off(pod) for pod in unready):
                return None

            names = preflight.join_names(pod["metadata"]["name"] for pod in unready)
            return Blockage(
                f"{name} allows no eviction, because these pods do not become ready: {names}",
                "repair those pods; spec.unhealthyPodEvictionPolicy: AlwaysAllow lets a drain evict them meanwhile",
                STABLE if all(map(_is_broken, unready)) else None,
            )

        return Blockage(
            f"{name} allows no eviction until a replacement is ready, and no node accepts it: "
            f"{scheduled_conditions[0].get('message')}",
            "add a node that accepts the replacement, or relax the constraint that the scheduler names",
            UNSCHEDULABLE if self._cluster.state.made else None,
        )


def _is_managed(budget: Object, selected: list[Object], pods: list[Object]) -> bool:
    """Whether an operator may release the pod: it owns the budget; or the budget selects a role that can move to
    another replica, such as the primary of a database; or it selects the one pod of a custom resource, as a storage
    operator does until a node's volumes are detached."""
    owners = {preflight.workload_key(pod) for pod in selected}
    replicas = sum(preflight.workload_key(pod) in owners for pod in pods)
    owner = operators.kind_of(controller(selected[0]))
    api_group, _ = owner
    if replicas == 1 and "." in api_group:
        return owner not in SWITCHOVER_KINDS  # it has no replica to switch over to

    return replicas > len(selected) or bool(budget["metadata"].get("ownerReferences"))


def _is_broken(pod: Object) -> bool:
    """Whether a pod has not been ready for much longer than pods take to start."""
    since = condition(pod, "Ready").get("lastTransitionTime")
    return bool(since) and not is_ready(pod) and age(str(since)) > BROKEN


def _backs_off(pod: Object) -> bool:
    containers = all_container_statuses(pod)
    return any(
        "BackOff" in (value_at(container, "state.waiting.reason") or "") for container in containers
    )


def _selected_uids(budgets: list[Object], pods: list[Object]) -> set[str]:
    """Returns the UIDs of the pods that any of the budgets selects."""
    uids = set()
    for pod in pods:
        if any(budget_selects(budget, pod["metadata"]) for budget in budgets):
            uids.add(pod["metadata"]["uid"])
    return uids
