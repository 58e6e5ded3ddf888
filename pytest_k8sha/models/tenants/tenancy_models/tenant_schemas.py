"""Reads a Tenant of either schema in the terms of fixtures/crds/tenant.yaml.

The *handbook schema* has the same group, version and kind. It has no list of namespaces and no observed generation,
lists users by e-mail address, limits four resources, and calls a complete tenant ``Active``.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import TYPE_CHECKING, Any

from pytest_k8sha.core.kubernetes.objects import value_at

if TYPE_CHECKING:
    from pytest_k8sha.core.kubernetes.objects import Object

RESOURCES = {
    "cpu": "requests.cpu",
    "memory": "requests.memory",
    "storage": "requests.storage",
    "pods": "pods",
}
"""The name in a ResourceQuota for each key of ``resourceQuota`` and ``resourceUsage``."""

_HANDBOOK_FIELDS = {"displayName", "contact", "costCenter", "environment", "resourceQuota"}


def has_handbook_schema(tenant: Object) -> bool:
    spec = tenant.get("spec") or {}
    if "namespaces" in spec:
        return False
    return bool(_HANDBOOK_FIELDS & spec.keys()) or isinstance(spec.get("users"), list)


def normalized(tenant: Object, namespaces: Sequence[str]) -> Object:
    """Returns a Tenant of the handbook schema in the other one, with these namespaces; any other Tenant as it is."""
    if not has_handbook_schema(tenant):
        return tenant
    return {**tenant, "spec": _spec(tenant["spec"], namespaces), "status": _status(tenant)}


def _spec(spec: Object, namespaces: Sequence[str]) -> Object:
    users: dict[str, list[Object]] = {}
    for user in spec.get("users") or []:
        subject = {"kind": "User", "name": user.get("email", "")}
        users.setdefault(user.get("role", ""), []).append(subject)

    # The schema does not say whether an allowed namespace is a client or a server.
    networking = {"isolation": False, "eitherDirection": True}
    networking.update(spec.get("networking") or {})
    return {
        "namespaces": list(namespaces),
        "quota": _renamed(spec.get("resourceQuota")),
        "networking": networking,
        "security": {"podSecurity": value_at(spec, "security.podSecurityStandard")},
        "users": users,
    }


def _status(tenant: Object) -> Object:
    status = tenant.get("status") or {}
    phase = status.get("phase")
    usage = _renamed(status.get("resourceUsage"))
    return {
        "phase": "Ready" if phase == "Active" else phase,
        "conditions": status.get("conditions") or [],
        "observedGeneration": tenant["metadata"].get("generation"),
        "usage": {name: {"used": str(used)} for name, used in usage.items()},
    }


def _renamed(amounts: Object | None) -> dict[str, Any]:
    return {RESOURCES[key]: amount for key, amount in (amounts or {}).items() if key in RESOURCES}
