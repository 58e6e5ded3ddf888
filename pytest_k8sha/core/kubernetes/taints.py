"""Taints and tolerations, as the scheduler compares them."""

from __future__ import annotations

import re
from collections.abc import Iterable, Mapping
from typing import Any

_INTEGER = re.compile(r"0|-?[1-9][0-9]{0,18}")
"""Kubernetes accepts neither a plus sign nor leading zeros."""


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

    operator = toleration.get("operator")
    if operator == "Exists":
        return True
    # The API server accepts these only with the feature gate TaintTolerationComparisonOperators.
    if operator == "Gt":
        return _is_less(toleration.get("value"), taint.get("value"))
    if operator == "Lt":
        return _is_less(taint.get("value"), toleration.get("value"))
    return (toleration.get("value") or "") == (taint.get("value") or "")


def seconds_until_eviction(tolerations: Iterable[Mapping[str, Any]], key: str) -> float | None:
    """Returns how long a pod stays on a node with this ``NoExecute`` taint; None if it is never evicted.

    The taint eviction controller uses the first toleration that matches (``GetMatchingTolerations``).
    """
    taint = {"key": key, "effect": "NoExecute"}
    for toleration in tolerations:
        # A toleration without a key is valid only with the operator Exists.
        is_valid = toleration.get("key") or toleration.get("operator") == "Exists"
        if is_valid and tolerates(toleration, taint):
            seconds = toleration.get("tolerationSeconds")
            return None if seconds is None else max(0.0, float(seconds))
    return 0.0


def _is_less(left: object, right: object) -> bool:
    """Whether both values are 64-bit integers, and the first is smaller."""
    if not (_INTEGER.fullmatch(str(left)) and _INTEGER.fullmatch(str(right))):
        return False
    return -(2**63) <= int(str(left)) < int(str(right)) < 2**63
