"""The arithmetic of PodDisruptionBudgets, as implemented by the disruption controller."""

from __future__ import annotations

from collections.abc import Mapping
from typing import TYPE_CHECKING, Any

from pytest_k8sha.core.kubernetes.quantity import scaled
from pytest_k8sha.rules.workloads.objects import budget_selects

if TYPE_CHECKING:
    from pytest_k8sha.core.kubernetes.objects import Object
    from pytest_k8sha.rules.workloads.model import Inventory, Workload


def desired_healthy(budget: Mapping[str, Any], expected: int) -> int:
    """Returns how many of ``expected`` pods must remain available.

    Both percentages round up, so ``maxUnavailable`` allows more disruptions (``getExpectedPodCount`` of the disruption
    controller). A budget with neither field allows no disruption.
    """
    spec = budget.get("spec") or {}
    if spec.get("maxUnavailable") is not None:
        return max(0, expected - scaled(spec["maxUnavailable"], expected, up=True))
    if spec.get("minAvailable") is None:
        return expected

    return scaled(spec["minAvailable"], expected, up=True)


def bound_field(budget: Mapping[str, Any]) -> str:
    """Returns the path of the field that limits evictions; ``spec`` if the budget has none."""
    spec = budget.get("spec") or {}
    for name in ("maxUnavailable", "minAvailable"):
        if spec.get(name) is not None:
            return f"spec.{name}"
    return "spec"


def bound(budget: Mapping[str, Any]) -> str:
    """Returns the ``minAvailable`` or ``maxUnavailable`` of a budget, as written."""
    spec = budget.get("spec") or {}
    written = [
        f"{name}: {spec[name]}"
        for name in ("maxUnavailable", "minAvailable")
        if spec.get(name) is not None
    ]
    if written:
        return written[0]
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
