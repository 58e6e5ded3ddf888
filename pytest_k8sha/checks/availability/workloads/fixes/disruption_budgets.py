"""The fixes of PodDisruptionBudgets."""

from __future__ import annotations

from itertools import islice
from typing import TYPE_CHECKING

from pytest_k8sha.checks.availability.workloads.fixes import rollouts
from pytest_k8sha.checks.availability.workloads.fixes.planner import (
    Planner,
    is_editable,
    per_workload,
    replacing,
)
from pytest_k8sha.clusters.kube import changes
from pytest_k8sha.core.fix import Change, Fix
from pytest_k8sha.core.kubernetes.disruption_budgets import desired_healthy
from pytest_k8sha.core.kubernetes.objects import is_being_deleted, name_of, value_at
from pytest_k8sha.core.kubernetes.owners import owner_of
from pytest_k8sha.core.kubernetes.rollouts import max_unavailable
from pytest_k8sha.core.kubernetes.selectors import is_empty
from pytest_k8sha.models.workloads.budget_arithmetic import selected_replicas
from pytest_k8sha.models.workloads.objects import subject

if TYPE_CHECKING:
    from pytest_k8sha.core.finding import Finding
    from pytest_k8sha.core.kubernetes.objects import Object
    from pytest_k8sha.models.workloads.model import Inventory, Workload


def selects_only(inventory: Inventory, selector: Object | None, workload: Workload) -> bool:
    """Whether a selector matches all pods of a workload, and no other pod or template."""
    pods = inventory.pods_of(workload)
    indexes = inventory.indexes
    selected = indexes.pod_labels(workload.namespace).select(selector)
    # One pod more than the workload has is enough to tell, and a broad selector can match thousands.
    live = islice((pod for pod in selected if not is_being_deleted(pod)), len(pods) + 1)
    templates = indexes.template_labels(workload.namespace).select(selector)
    return {*map(id, live)} == {*map(id, pods)} and all(other is workload for other in templates)


def is_namespace_wide(budget: Object) -> bool:
    """Whether a budget selects every pod of its namespace."""
    selector = value_at(budget, "spec.selector")
    return selector is not None and is_empty(selector)


def sole_workload(inventory: Inventory, budget: Object) -> Workload | None:
    """The workload whose only budget this is, if the budget selects nothing else."""
    workload = next(iter(inventory.selected_by(budget)), None)
    if workload is None or not is_editable(workload) or len(inventory.budgets_of(workload)) != 1:
        return None
    if not selects_only(inventory, value_at(budget, "spec.selector"), workload):
        return None
    return workload


def limit(budget: Object, max_unavailable: int = 1) -> Change:
    """Returns the patch that sets ``maxUnavailable``. It removes ``minAvailable``: a budget cannot have both."""
    spec = {"minAvailable": None} if value_at(budget, "spec.minAvailable") is not None else {}
    return changes.patch(budget, {"spec": {**spec, "maxUnavailable": max_unavailable}}, "merge")


def _max_unavailable(inventory: Inventory, workload: Workload) -> int:
    """Returns the ``maxUnavailable`` for a budget: as many pods as an update stops, but never all, and at least 1.

    A budget that is stricter than the update strategy would be a new problem: a rolling update ignores it.
    """
    replicas = inventory.wanted(workload)
    stopped = max_unavailable(workload.kind, workload.spec, replicas)
    return stopped if 1 < stopped < replicas else 1


def _unused_budget(inventory: Inventory, workload: Workload) -> Object | None:
    """The budget that has the workload's name and selects nothing, so that its selector is a mistake."""
    indexes = inventory.indexes
    namespace = workload.namespace
    budget = next((b for b in indexes.budgets[namespace] if name_of(b) == workload.name), None)
    selector = value_at(budget, "spec.selector")
    labels = indexes.pod_labels(namespace), indexes.template_labels(namespace)
    in_use = any(any(index.select(selector)) for index in labels)
    if budget is None or in_use or owner_of(budget):
        return None
    return budget


@per_workload
def cover(planner: Planner, workload: Workload) -> Fix | None:
    """The fix that gives a workload without a budget one."""
    inventory = planner.inventory
    selector = workload.spec["selector"]
    if inventory.budgets_of(workload) or not selects_only(inventory, selector, workload):
        return None

    allowed = _max_unavailable(inventory, workload)
    effect = f"drains then evict at most {allowed} of its pods at a time"
    other_kind = "StatefulSet" if workload.kind == "Deployment" else "Deployment"
    namesake = f"{other_kind} {workload.namespace}/{workload.name}"
    name = workload.name
    if namesake in inventory.indexes.by_name:  # both would otherwise claim the same budget
        name = f"{workload.name}-{workload.kind.lower()}"

    unused = _unused_budget(inventory, workload) if name == workload.name else None
    if unused:
        spec = limit(unused, allowed).body["spec"] | {
            "selector": replacing(unused["spec"].get("selector"), selector)
        }
        summary = f"Make {subject(unused)} select the pods of {workload}; {effect}."
        return Fix(summary, (changes.patch(unused, {"spec": spec}, "merge"),))

    if name in map(name_of, inventory.indexes.budgets[workload.namespace]):
        return None
    if not planner.may_create(workload.namespace, "count/poddisruptionbudgets.policy"):
        return None

    spec = {"maxUnavailable": allowed, "selector": selector}
    # Without it, a pod that crashes blocks the drain of its node.
    if planner.topology.minor_version >= 27:
        spec["unhealthyPodEvictionPolicy"] = "AlwaysAllow"

    metadata = {"name": name, "namespace": workload.namespace}
    manifest = {
        "apiVersion": "policy/v1",
        "kind": "PodDisruptionBudget",
        "metadata": metadata,
        "spec": spec,
    }
    summary = f"Create a PodDisruptionBudget for {workload}; {effect}."
    return Fix(summary, (changes.create(manifest, like=workload.obj),))


def _deduplicate(inventory: Inventory, workload: Workload) -> Fix | None:
    """Deletes all but one budget, if they have the same pods and the same settings."""
    budgets = inventory.budgets_of(workload)
    limits = {(b["spec"].get("minAvailable"), b["spec"].get("maxUnavailable")) for b in budgets}
    if len(limits) > 1 or not all(
        selects_only(inventory, b["spec"].get("selector"), workload) for b in budgets
    ):
        return None

    def rank(budget: Object) -> tuple[bool, bool, str]:
        name = budget["metadata"]["name"]
        return not changes.managed_by(budget), name != workload.name, name

    # Keep a budget that a tool manages, or else the one with the workload's name.
    kept, *duplicates = sorted(budgets, key=rank)

    # A budget for the whole namespace also covers future workloads. Keeping only that one is not safe either,
    # because this workload would share its limit with them.
    if not is_namespace_wide(kept) and any(map(is_namespace_wide, duplicates)):
        return None

    summary = (
        f"Delete the duplicates of {subject(kept)}, which select the same pods with the same limit."
    )
    return Fix(summary, tuple(map(changes.delete, duplicates)))


def adjust(inventory: Inventory, budget: Object) -> Fix | None:
    """The fix of a budget that allows no eviction or all of them, for a workload that can spare a replica."""
    workload = sole_workload(inventory, budget)
    if workload is None:
        return None

    replicas = selected_replicas(inventory, budget, workload)
    must_stay = desired_healthy(budget, replicas)
    if replicas < 2 or 0 < must_stay < replicas:
        return None
    if must_stay and replicas < 3 and rollouts.holds_data(workload):
        return None  # one of two members is no quorum

    allowed = 1 if must_stay else _max_unavailable(inventory, workload)
    summary = (
        f"Let {subject(budget)} allow the eviction of {allowed} of the {replicas} pods at a time."
    )
    # The budget may protect a quorum, or data that only one member has.
    assumption = ""
    if must_stay and rollouts.holds_data(workload):
        assumption = "its data stays available while one pod is evicted"
    return Fix(summary, (limit(budget, allowed),), assumption=assumption)


def fix_coverage(planner: Planner, result: Finding) -> Fix | None:
    """The fix of AVL-PDB-001."""
    workload = planner.workload(result)
    if workload is None:
        return None
    if result.code == "missing-budget":
        return cover(planner, workload)

    return _deduplicate(planner.inventory, workload)
