"""The failures of a source that its copy would hide.

A copy has no aggregated APIs, so it finishes the deletions that they hold up, and KWOK resets the conditions of nodes.
"""

from __future__ import annotations

from typing import TYPE_CHECKING

from pytest_k8sha.clusters.providers.twin.resources import API_SERVICES
from pytest_k8sha.core.kubernetes.conditions import (
    conditions_of,
    is_condition_false,
    is_condition_true,
)
from pytest_k8sha.core.kubernetes.objects import is_being_deleted, value_at

if TYPE_CHECKING:
    from pytest_k8sha.clusters.providers.twin.snapshot import ClusterSnapshot
    from pytest_k8sha.core.kubernetes.objects import Object

_LIMIT = 10
"""The number of objects of each kind. They are stored in an annotation, whose size is limited."""
_METADATA = ("name", "creationTimestamp", "deletionTimestamp", "finalizers")
_RESET_CONDITIONS = ("MemoryPressure", "DiskPressure", "PIDPressure", "NetworkUnavailable")


def hidden_by_copy(snapshot: ClusterSnapshot) -> list[Object]:
    """Returns the unavailable APIServices, terminating namespaces and nodes under pressure, with few fields."""
    kept = []
    for objects in _by_description(snapshot).values():
        kept += objects[:_LIMIT]
    return [_reduced(obj) for obj in kept]


def omitted(snapshot: ClusterSnapshot) -> dict[str, int]:
    """Returns how many objects `hidden_by_copy` leaves out, by a description such as "terminating namespaces"."""
    counts = {}
    for description, objects in _by_description(snapshot).items():
        if len(objects) > _LIMIT:
            counts[description] = len(objects) - _LIMIT
    return counts


def _by_description(snapshot: ClusterSnapshot) -> dict[str, list[Object]]:
    services = [obj for obj in snapshot[API_SERVICES] if is_condition_false(obj, "Available")]
    namespaces = [obj for obj in snapshot["namespaces"] if is_being_deleted(obj)]
    nodes = [obj for obj in snapshot["nodes"] if _is_under_pressure(obj)]
    return {
        "unavailable APIServices": services,
        "terminating namespaces": namespaces,
        "nodes under pressure": nodes,
    }


def _is_under_pressure(node: Object) -> bool:
    return any(is_condition_true(node, name) for name in _RESET_CONDITIONS)


def _reduced(obj: Object) -> Object:
    return {
        "apiVersion": obj["apiVersion"],
        "kind": obj["kind"],
        "metadata": {key: value for key, value in obj["metadata"].items() if key in _METADATA},
        "spec": {key: value_at(obj, f"spec.{key}") for key in ("service", "finalizers")},
        "status": {"conditions": conditions_of(obj)},
    }
