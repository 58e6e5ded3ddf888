"""Taints and tolerations, as the scheduler compares them."""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from typing import Any


def admits(node: Mapping[str, Any], tolerations: Iterable[Mapping[str, Any]]) -> bool:
    """Whether a node accepts pods with these tolerations. ``PreferNoSchedule`` taints are ignored."""
    binding = [
        t
        for t in (node.get("spec") or {}).get("taints") or []
        if t.get("effect") != "PreferNoSchedule"
    ]
    pod_tolerations = list(tolerations)
    return all(
        any(tolerates(toleration, taint) for toleration in pod_tolerations) for taint in binding
    )


def tolerates(toleration: Mapping[str, Any], taint: Mapping[str, Any]) -> bool:
    """As ``Toleration.ToleratesTaint``: an empty effect or key matches any."""
    if any(
        toleration.get(name) and toleration[name] != taint.get(name) for name in ("effect", "key")
    ):
        return False
    return toleration.get("operator") == "Exists" or (toleration.get("value") or "") == (
        taint.get("value") or ""
    )
