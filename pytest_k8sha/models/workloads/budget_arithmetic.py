"""How many replicas of workloads a PodDisruptionBudget selects and protects, and which of its fields says so."""

from __future__ import annotations

from collections.abc import Mapping
from typing import TYPE_CHECKING, Any

from pytest_k8sha.core.kubernetes.disruption_budgets import budget_selects, desired_healthy

if TYPE_CHECKING:
    from pytest_k8sha.core.kubernetes.objects import Object
    from pytest_k8sha.models.workloads.model import Inventory, Workload


def bound_field(budget: Mapping[str, Any]) -> str:
    """Returns the path of the field that limits evictions; ``spec`` if the budget has none."""
    spec = budget.get("spec") or {}
    for name in ("maxUnavailable", "minAvailable"):
        if spec.get(name) is not None:
            return f"spec.{name}"
    return "spec"


def bound(budget: Mapping[str, Any]) -> str:
    """Returns the ``minAvailable`` or ``maxUnavailable`` of a budget, as written."""
    _, _, name = bound_field(budget).partition(".")
    if name:
        return f"{name}: {budget['spec'][name]}"
    return "a budget with neither minAvailable nor maxUnavailable"


def selected_replicas(inventory: Inventory, budget: Object, workload: Workload) -> int:
    """The replicas of a workload that a budget selects: all, or only the pods with a label that is set at run time."""
    pods = inventory.pods_of(workload)
    selected = sum(budget_selects(budget, pod["metadata"]) for pod in pods)
    if selected == len(pods):
        return inventory.wanted(workload)
    return min(selected, inventory.wanted(workload))


def counts(inventory: Inventory, budget: Object) -> tuple[int, int]:
    """Returns the number of replicas that a budget selects, and how many must remain available. ``maxUnavailable`` and
    percentages refer to all replicas of the workloads, even if the budget selects only some."""
    workloads = inventory.selected_by(budget)
    selected = sum(selected_replicas(inventory, budget, workload) for workload in workloads)
    return selected, desired_healthy(budget, sum(map(inventory.wanted, workloads)))
