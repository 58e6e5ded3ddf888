"""Reads a Tenant of either schema in the terms of fixtures/crds/tenant.yaml.

The *handbook schema* has the same group, version and kind. It has no list of namespaces and no observed generation,
lists users by e-mail address, limits four resources, and calls a complete tenant ``Active``.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import TYPE_CHECKING, Any

from pytest_k8sha.clusters.kube.objects import value_at
from pytest_k8sha.core.grouping import grouped

if TYPE_CHECKING:
    from pytest_k8sha.clusters.kube.resources import Object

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
    return "namespaces" not in spec and bool(
        _HANDBOOK_FIELDS & spec.keys() or isinstance(spec.get("users"), list)
    )


def normalized(tenant: Object, namespaces: Sequence[str]) -> Object:
    """Returns a Tenant of the handbook schema in the other one, with these namespaces; any other Tenant as it is."""
    if not has_handbook_schema(tenant):
        return tenant

    spec = tenant["spec"]
    status = tenant.get("status") or {}
    users = grouped(
        (u.get("role", ""), {"kind": "User", "name": u.get("email", "")})
        for u in spec.get("users") or []
    )
    return {
        **tenant,
        "spec": {
            "namespaces": list(namespaces),
            "quota": _renamed(spec.get("resourceQuota")),
            # The schema does not say whether an allowed namespace is a client or a server.
            "networking": {
                "isolation": False,
                "eitherDirection": True,
                **(spec.get("networking") or {}),
            },
            "security": {"podSecurity": value_at(spec, "security.podSecurityStandard")},
            "users": users,
        },
        "status": {
            "phase": "Ready" if status.get("phase") == "Active" else status.get("phase"),
            "conditions": status.get("conditions") or [],
            "observedGeneration": tenant["metadata"].get("generation"),
            "usage": {
                name: {"used": str(used)}
                for name, used in _renamed(status.get("resourceUsage")).items()
            },
        },
    }


def _renamed(amounts: Object | None) -> dict[str, Any]:
    return {RESOURCES[key]: amount for key, amount in (amounts or {}).items() if key in RESOURCES}
