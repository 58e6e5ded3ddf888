"""Taints and tolerations, as the scheduler compares them."""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from typing import Any


def admits(node: Mapping[str, Any], tolerations: Iterable[Mapping[str, Any]]) -> bool:
    """Whether a node accepts pods with these tolerations. ``PreferNoSchedule`` taints are ignored."""
    return not untolerated(node, tolerations)


def untolerated(
    node: Mapping[str, Any], tolerations: Iterable[Mapping[str, Any]]
) -> list[Mapping[str, Any]]:
    """Returns the taints that keep a pod with these tolerations off the node."""
    tolerations = list(tolerations)
    blocking = []
    for taint in (node.get("spec") or {}).get("taints") or []:
        if taint.get("effect") == "PreferNoSchedule":  # it only lowers the score of the node
            continue
        if not any(tolerates(toleration, taint) for toleration in tolerations):
            blocking.append(taint)
    return blocking


def tolerates(toleration: Mapping[str, Any], taint: Mapping[str, Any]) -> bool:
    """Whether a toleration matches a taint. As ``Toleration.ToleratesTaint``: an empty effect or key matches any."""
    for field in ("effect", "key"):
        if toleration.get(field) and toleration[field] != taint.get(field):
            return False

    if toleration.get("operator") == "Exists":
        return True
    return (toleration.get("value") or "") == (taint.get("value") or "")
