"""Finds out why the disruption controller cannot count the pods of a PodDisruptionBudget.

It then reports SyncFailed, and allows no eviction. `budgets` turns the reason into a finding.
"""

from __future__ import annotations

from typing import TYPE_CHECKING

from pytest_k8sha.core.kubernetes.conditions import conditions_of
from pytest_k8sha.core.kubernetes.disruption_budgets import needs_scale
from pytest_k8sha.core.kubernetes.objects import Object, value_at
from pytest_k8sha.core.kubernetes.owners import owner_of
from pytest_k8sha.core.kubernetes.pod_status import is_terminated
from pytest_k8sha.core.safety.free_text import redact_text

if TYPE_CHECKING:
    from pytest_k8sha.models.workloads.model import Inventory, Workload


def selected_job(inventory: Inventory, budget: Object, *, running: bool = False) -> str:
    """Returns the name of a Job whose pods the budget selects; empty if there is none."""
    namespace = budget["metadata"].get("namespace", "")
    for pod in inventory.indexes.pod_labels(namespace).select(value_at(budget, "spec.selector")):
        if running and is_terminated(pod):
            continue

        owner = owner_of(pod)
        if owner.get("kind") == "Job":
            return str(owner["name"])
    return ""


def sync_failure(inventory: Inventory, budget: Object, workloads: list[Workload]) -> str:
    """Returns why the disruption controller cannot count the pods of a budget; empty if it can."""
    # This fails whenever the Job has a pod, so it is reported whatever the status says now.
    if workloads and needs_scale(budget):
        job = selected_job(inventory, budget)
        if job:
            return f"it also selects the pods of Job {job}, which has no scale subresource"

    message = _sync_message(budget)
    if not message:
        return ""

    # Built-in workloads can be counted, so any other error about them is transient.
    are_built_in = workloads and all(workload.builtin for workload in workloads)
    if are_built_in and "scale subresource" not in message:
        return ""
    return redact_text(message)


def _sync_message(budget: Object) -> str:
    for condition in conditions_of(budget):
        if condition.get("reason") == "SyncFailed":
            return str(condition.get("message", ""))
    return ""
