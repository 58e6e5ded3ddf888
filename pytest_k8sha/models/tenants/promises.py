"""The isolation that a tenancy model may promise."""

from __future__ import annotations

from collections.abc import Iterable
from typing import TYPE_CHECKING

from pytest_k8sha.core.errors import UsageError

if TYPE_CHECKING:
    from pytest_k8sha.clusters.spec import TenantSpec

PROMISES = {
    "quota": "quotas limit a tenant's use of shared resources",
    "limits": "the size of each container and volume claim is limited",
    "network": "pods of different tenants cannot reach each other",
    "pod-security": "pods with more privileges than the tenant may have are refused",
    "policies": "pods carry the required labels, and their images come from allowed registries",
    "namespaces": "no user or service account of a tenant can create, replace or delete namespaces",
    "lifecycle": "the model creates and deletes tenants with all their objects",
    "object": "an API object describes the tenant, and its status is accurate",
}
"""The values for a check's ``promises=[…]``. If a tenant's model lacks one, the check is *not evaluated*. Every model
must keep tenants out of each other's namespaces, so that is not listed."""


def check_promises(words: Iterable[str]) -> None:
    """Raises `UsageError` for a name that is not in `PROMISES`."""
    for promise in words:
        if promise not in PROMISES:
            raise UsageError("unknown promise of a tenancy model", value=promise, allowed=PROMISES)


def with_promises(order: TenantSpec, made: Iterable[str]) -> TenantSpec:
    """Returns the spec with the promises that it lists, or by default with those that its model has ``made``. Raises
    `UsageError` for one that the model does not make."""
    allowed = sorted(made)
    for promise in order.promises:
        if promise not in allowed:
            message = f"tenant {order.name}: the model {order.model} makes no such promise"
            raise UsageError(message, value=promise, allowed=allowed)
    return order.model_copy(update={"promises": sorted(order.promises) or allowed})
