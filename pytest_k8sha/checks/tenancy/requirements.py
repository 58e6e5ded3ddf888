"""The tenants that a check works on. If they are not as it requires, the check is not evaluated."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from typing import TYPE_CHECKING

from pytest_k8sha.core.errors import NotEvaluated
from pytest_k8sha.models.tenants.tenancy_models.operated import NamespaceGroups

if TYPE_CHECKING:
    from pytest_k8sha.models.tenants.tenant import Persona, Tenant


def require_neighbour(tenants: Sequence[Tenant]) -> None:
    """Raises `NotEvaluated` when there is no neighbour."""
    if len(tenants) < 2:
        raise NotEvaluated(
            "needs two tenants, and this cluster has one",
            remedy="declare a second in the fleet file",
        )


def require_created_tenants(tenants: Sequence[Tenant]) -> None:
    """Raises `NotEvaluated` if a tenant was not created by this run: the checks write only into their own tenants,
    and into the copied tenants of a twin."""
    for tenant in tenants:
        if not tenant.owned and tenant.cluster.state.provider != "twin":
            raise NotEvaluated(
                f"{tenant} was not created by this run, and this check creates objects in it"
            )


def namespace_groups(tenants: Sequence[Tenant]) -> list[tuple[Tenant, NamespaceGroups]]:
    """Returns the tenants whose namespaces an operator groups, each with its model. Raises `NotEvaluated` if there is
    none, and like `require_created_tenants`."""
    models: list[tuple[Tenant, object]] = [(tenant, tenant.model) for tenant in tenants]
    groups = [(tenant, model) for tenant, model in models if isinstance(model, NamespaceGroups)]
    if not groups:
        raise NotEvaluated("no tenant is a group of namespaces that an operator manages")

    require_created_tenants([tenant for tenant, _ in groups])
    return groups


def with_next_tenant(tenants: Sequence[Tenant]) -> Iterator[tuple[Tenant, Tenant]]:
    """Pairs each tenant with the next, and the last with the first. A single tenant is paired with itself."""
    return zip(tenants, [*tenants[1:], tenants[0]], strict=True)


def everybody(tenants: Sequence[Tenant]) -> Iterator[tuple[Tenant, Persona]]:
    """Yields each persona of each tenant, with that tenant."""
    return ((tenant, persona) for tenant in tenants for persona in tenant.personas.values())
