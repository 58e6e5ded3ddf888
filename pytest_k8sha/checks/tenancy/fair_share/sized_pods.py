"""Builds compliant pods of the sizes with which the checks test quotas and LimitRanges."""

from __future__ import annotations

from collections.abc import Mapping
from fractions import Fraction
from typing import TYPE_CHECKING, Any

from pytest_k8sha.core.kubernetes.quantity import format_quantity
from pytest_k8sha.models.tenants import pod_variants

if TYPE_CHECKING:
    from pytest_k8sha.models.tenants.resource_usage.resource_limits import Bounds
    from pytest_k8sha.models.tenants.tenant import Tenant


COMPUTE = ("cpu", "memory")
HUGE = {"cpu": Fraction(10**6), "memory": Fraction(2**50)}
"""More than any cluster has."""
STEP = {"cpu": Fraction(1, 1000), "memory": Fraction(1)}
"""The smallest difference between two sizes."""


def sized(
    tenant: Tenant,
    limits: Mapping[str, Fraction],
    requests: Mapping[str, Fraction],
    *,
    copies: int = 1,
    **spec: Any,
) -> dict[str, Any]:
    """Returns a compliant pod with ``copies`` containers of this size."""
    resources = {
        "limits": {name: format_quantity(value) for name, value in limits.items()},
        "requests": {name: format_quantity(value) for name, value in requests.items()},
    }
    containers = [
        pod_variants.container(tenant, f"main-{n}", resources=resources) for n in range(copies)
    ]
    return pod_variants.pod(tenant, containers=containers, **spec)


def small(tenant: Tenant, bound: Bounds, **spec: Any) -> dict[str, Any]:
    """Returns a compliant pod with the smallest allowed requests."""
    size = {resource: bound.small(resource) for resource in COMPUTE}
    return sized(tenant, size, size, **spec)
