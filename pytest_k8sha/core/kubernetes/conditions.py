"""The conditions in the status of an object."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any


def condition(obj: Mapping[str, Any], name: str) -> Mapping[str, Any]:
    """Returns the condition of this type, ignoring case; empty if the object does not have it."""
    conditions = (obj.get("status") or {}).get("conditions") or []
    return next((c for c in conditions if str(c.get("type", "")).lower() == name.lower()), {})


def is_ready(pod: Mapping[str, Any]) -> bool:
    """Whether the Ready condition of a pod or a node is True. A terminating pod can still be ready."""
    return condition(pod, "Ready").get("status") == "True"
