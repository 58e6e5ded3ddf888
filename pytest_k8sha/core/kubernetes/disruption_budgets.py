"""Which pods a PodDisruptionBudget selects, how many of them must stay available, and how an eviction is refused.

The rules are those of the disruption controller and of the eviction API (kubernetes/kubernetes,
pkg/controller/disruption/disruption.go and pkg/registry/core/pod/storage/eviction.go).
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import TYPE_CHECKING, Any

from pytest_k8sha.core.kubernetes.quantity import scaled
from pytest_k8sha.core.kubernetes.selectors import selects

if TYPE_CHECKING:
    from pytest_k8sha.core.errors import ApiError


def budget_selects(budget: Mapping[str, Any], pod: Mapping[str, Any]) -> bool:
    """Whether a PodDisruptionBudget selects a pod, by the metadata of the pod."""
    if budget["metadata"].get("namespace") != pod.get("namespace"):
        return False

    selector = (budget.get("spec") or {}).get("selector")
    return selects(selector, pod.get("labels") or {})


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


def needs_scale(budget: Mapping[str, Any]) -> bool:
    """Whether the disruption controller must ask the owners of the pods for their number of replicas."""
    spec = budget.get("spec") or {}
    is_percentage = isinstance(spec.get("minAvailable"), str)
    return is_percentage or spec.get("maxUnavailable") is not None


def eviction_request(name: str, namespace: str, **options: Any) -> tuple[str, dict[str, Any]]:
    """Returns the path and the body of the POST request that evicts a pod with these ``deleteOptions``."""
    body = {
        "apiVersion": "policy/v1",
        "kind": "Eviction",
        "metadata": {"name": name, "namespace": namespace},
        "deleteOptions": options,
    }
    return f"/api/v1/namespaces/{namespace}/pods/{name}/eviction", body


def is_by_budget(error: ApiError) -> bool:
    """Whether a budget refused the eviction, and not a webhook or a busy API server."""
    causes = error.details.get("causes") or []
    names_budget = any(cause.get("reason") == "DisruptionBudget" for cause in causes)
    return (error.status == 429 and names_budget) or is_by_overlapping_budgets(error)


def is_by_overlapping_budgets(error: ApiError) -> bool:
    """Whether the eviction was refused because several budgets select the pod."""
    # This refusal has no reason and no cause, so only its message identifies it.
    return error.status == 500 and "more than one PodDisruptionBudget" in error.message
