"""Taints and tolerations, as the scheduler and the taint eviction controller compare them."""

from __future__ import annotations

import re
from collections.abc import Iterable, Mapping
from typing import Any

NOT_READY = "node.kubernetes.io/not-ready"
UNREACHABLE = "node.kubernetes.io/unreachable"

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


def matching_toleration(
    tolerations: Iterable[Mapping[str, Any]], taint: Mapping[str, Any]
) -> Mapping[str, Any] | None:
    """Returns the first toleration that matches a taint. Later ones have no effect (``GetMatchingTolerations``)."""
    for toleration in tolerations:
        # A toleration without a key is valid only with the operator Exists.
        is_valid = toleration.get("key") or toleration.get("operator") == "Exists"
        if is_valid and tolerates(toleration, taint):
            return toleration
    return None


def tolerates_forever(tolerations: Iterable[Mapping[str, Any]], taint: Mapping[str, Any]) -> bool:
    """Whether a taint is tolerated without a time limit."""
    toleration = matching_toleration(tolerations, taint)
    return toleration is not None and toleration.get("tolerationSeconds") is None


def seconds_until_eviction(pod: Mapping[str, Any]) -> float | None:
    """Returns how long a pod stays on an unreachable node: None if forever, 0 without a toleration.

    Pass a stored pod, not a template: admission adds a toleration of 300 seconds to a pod that has none.
    """
    tolerations = (pod.get("spec") or {}).get("tolerations") or ()
    toleration = matching_toleration(tolerations, {"key": UNREACHABLE, "effect": "NoExecute"})
    if toleration is None:
        return 0.0

    seconds = toleration.get("tolerationSeconds")
    return None if seconds is None else max(0.0, float(seconds))


def _is_less(left: object, right: object) -> bool:
    """Whether both values are 64-bit integers, and the first is smaller."""
    if not (_INTEGER.fullmatch(str(left)) and _INTEGER.fullmatch(str(right))):
        return False
    return -(2**63) <= int(str(left)) < int(str(right)) < 2**63
