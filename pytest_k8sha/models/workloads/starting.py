"""Finds the new workloads and budgets that still wait for their pods, and polls them one at a time."""

from __future__ import annotations

from collections.abc import Iterator
from typing import TYPE_CHECKING

from pytest_k8sha.core.errors import ApiError
from pytest_k8sha.core.kubernetes import selectors
from pytest_k8sha.core.kubernetes.conditions import is_observed, is_ready
from pytest_k8sha.core.kubernetes.rollouts import replica_counts
from pytest_k8sha.core.wait import wait_at_most
from pytest_k8sha.models.workloads.budget_arithmetic import selected_replicas
from pytest_k8sha.models.workloads.model import Inventory, Workload, age

if TYPE_CHECKING:
    from pytest_k8sha.clusters.kube.client import Client
    from pytest_k8sha.core.kubernetes.objects import Object

YOUNG = 120.0
"""Seconds after its creation during which a workload may still be starting."""
LATE_PODS = 10.0
"""Seconds during which a budget that counts no pods may still get some that no workload creates, such as an
operator's."""


def unsettled(inventory: Inventory) -> Iterator[Workload | Object]:
    """Yields the new workloads whose pods are not all ready, and the new budgets that the disruption controller has
    not counted."""
    for workload in inventory.scalable:
        if not _is_new(workload.obj):
            continue

        if workload.builtin:
            ready = _ready_replicas(workload.obj)
        else:
            ready = inventory.ready_count(workload)

        if ready < inventory.wanted(workload):
            yield workload

    for budget in filter(_is_new, inventory.budgets):
        if not _has_healthy_pods(inventory, budget, budget.get("status") or {}):
            yield budget


def await_settled(client: Client, inventory: Inventory, timeout: float) -> None:
    """Waits up to ``timeout`` seconds for the objects of `unsettled`, without listing the whole cluster."""
    pending = list(unsettled(inventory))

    def are_settled() -> bool:
        # While one object is not ready, there is no need to ask for the others.
        while pending and _is_settled_now(client, inventory, pending[-1]):
            pending.pop()
        return not pending

    # The checks report what the user may not read.
    with ApiError.suppress(403):
        wait_at_most(
            are_settled, goal="new workloads have their pods", timeout=timeout, interval=0.2
        )


def _is_settled_now(client: Client, inventory: Inventory, subject: Workload | Object) -> bool:
    """Asks the API server whether a workload or budget has its pods, or was deleted."""
    if not isinstance(subject, Workload):
        budget = _read_again(client, subject)
        return budget is None or _has_healthy_pods(inventory, subject, budget.get("status") or {})

    wanted = inventory.wanted(subject)
    if subject.builtin:
        latest = _read_again(client, subject.obj)
        return latest is None or _ready_replicas(latest) >= wanted

    required = selectors.required_labels(subject.spec.get("selector"))
    labels = ",".join(f"{key}={value}" for key, value in required.items())
    pods = client.resource("v1", "Pod").list(subject.namespace, labels=labels)
    return sum(map(is_ready, pods)) >= wanted


def _read_again(client: Client, obj: Object) -> Object | None:
    """Returns the current state of an object. It uses a list, because that is the permission that the user has."""
    meta = obj["metadata"]
    resource = client.resource(obj["apiVersion"], obj["kind"])
    matches = resource.list(meta["namespace"], fields=f"metadata.name={meta['name']}")
    return matches[0] if matches else None


def _ready_replicas(obj: Object) -> int:
    if not is_observed(obj):
        return 0
    return replica_counts(obj).ready


def _has_healthy_pods(inventory: Inventory, budget: Object, status: Object) -> bool:
    """Whether a status of the budget counts all pods that the budget should have."""
    meta = budget["metadata"]
    is_counted = status.get("observedGeneration", 0) >= meta.get("generation", 1)
    matches_none = (
        is_counted and not status.get("expectedPods") and age(meta["creationTimestamp"]) > LATE_PODS
    )

    workloads = inventory.selected_by(budget)
    expected = sum(selected_replicas(inventory, budget, workload) for workload in workloads)
    # For pods that belong to no workload, only the controller's status gives the expected number.
    expected = expected or status.get("desiredHealthy") or 0
    if not expected and not matches_none:
        expected = 1  # its first pod may still come

    return int(status.get("currentHealthy", 0)) >= expected


def _is_new(obj: Object) -> bool:
    created = obj["metadata"].get("creationTimestamp")
    return bool(created) and age(created) < YOUNG
