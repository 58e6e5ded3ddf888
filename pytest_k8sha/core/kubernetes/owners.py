"""The owners of an object, and the workload of a pod.

Source: `GetControllerOf` in k8s.io/apimachinery/pkg/apis/meta/v1.
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any


def controller(obj: Mapping[str, Any]) -> Mapping[str, Any]:
    """Returns the owner reference of an object's controller (there is at most one); empty if it has none."""
    owners: list[Mapping[str, Any]] = obj["metadata"].get("ownerReferences") or []
    for owner in owners:
        if owner.get("controller"):
            return owner
    return {}


def owner_of(obj: Mapping[str, Any]) -> Mapping[str, Any]:
    """Returns the reference to the controller, or else to the first owner: some operators omit ``controller``."""
    return controller(obj) or next(iter(obj["metadata"].get("ownerReferences") or []), {})
