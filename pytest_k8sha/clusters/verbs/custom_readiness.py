"""Readiness of well-known custom resources that have no condition ``Ready``."""

from __future__ import annotations

from typing import TYPE_CHECKING

from pytest_k8sha.core.add_ons import ReadinessRule
from pytest_k8sha.core.kubernetes.conditions import is_condition_outdated
from pytest_k8sha.core.registry import ExtensionPoint

if TYPE_CHECKING:
    from pytest_k8sha.core.kubernetes.objects import Object

GATEWAY_API = "gateway.networking.k8s.io"

CONDITIONS = {(GATEWAY_API, "Gateway"): "Programmed", (GATEWAY_API, "GatewayClass"): "Accepted"}
"""The condition that means ready, by API group and kind."""


READINESS_RULES: ExtensionPoint[ReadinessRule] = ExtensionPoint(
    "AddOn.readiness_rules", ReadinessRule
)

_BUILT_IN = [ReadinessRule(GATEWAY_API, ["ReferenceGrant"])]


def readiness(group: str, obj: Object) -> tuple[bool, str] | None:
    """Returns whether the object is ready and a description of its state; None if there is no rule for its kind."""
    kind = obj["kind"]
    if group == GATEWAY_API and kind.endswith("Route"):
        return _route(obj)

    for rule in (*_BUILT_IN, *READINESS_RULES):
        if rule.api_group == group and kind in rule.kinds:
            if rule.evaluate:
                return rule.evaluate(obj.get("status") or {})
            return (True, "it exists")
    return None


def _route(route: Object) -> tuple[bool, str]:
    """A route is ready when each of its parents has accepted its current generation and resolved its references."""
    parents = (route.get("status") or {}).get("parents") or []
    expected = max(1, len((route.get("spec") or {}).get("parentRefs") or []))
    accepted = 0
    for parent in parents:
        for condition in parent.get("conditions") or []:
            if is_condition_outdated(route, condition):
                continue
            if condition["type"] in {"Accepted", "ResolvedRefs"} and condition["status"] != "True":
                state = f"{condition['type']}={condition['status']} {condition.get('reason', '')}"
                return (
                    False,
                    f"{parent['parentRef']['name']} reports {state} {condition.get('message', '')}".strip(),
                )
            accepted += condition["type"] == "Accepted"

    return accepted >= expected, f"{accepted} of {expected} parents have accepted it"
