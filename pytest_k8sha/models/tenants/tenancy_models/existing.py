"""Existing tenants, however they were created. A mapping file lists them and specifies how to act as their users."""

from __future__ import annotations

from pathlib import Path
from typing import TYPE_CHECKING

from pydantic import BaseModel, ConfigDict, Field

from pytest_k8sha.core.errors import EnvironmentFailure, UsageError
from pytest_k8sha.models.tenants import impersonation, template
from pytest_k8sha.models.tenants.discovery import mapping
from pytest_k8sha.models.tenants.promises import PROMISES, with_promises

if TYPE_CHECKING:
    from pytest_k8sha.clusters.cluster import ConnectedCluster
    from pytest_k8sha.clusters.spec import TenantSpec
    from pytest_k8sha.models.tenants.tenant import Tenant


class ExistingOptions(BaseModel):
    """Keys of a tenant with ``model: existing``."""

    model_config = ConfigDict(extra="forbid")

    mapping: Path | None = Field(
        None,
        description="a mapping file (`k8sha schema tenants`): all of its tenants, or only the one in `name`",
    )


class ExistingModel:
    """The `TenancyModel` of tenants that already exist. It is read-only, and
    acts as a persona through impersonation or a kubeconfig, so it works under any impact ceiling."""

    name = "existing"
    options: type[BaseModel] = ExistingOptions
    promises = frozenset(PROMISES) - {"lifecycle", "object"}
    argument = "mapping"
    default = ""
    several = 1

    def prepare(self, order: TenantSpec) -> list[TenantSpec]:
        """Returns a spec for each selected tenant of the mapping file, or the spec itself if it names no file."""
        options = ExistingOptions.model_validate(order.keys)
        if order.template or order.overlays:
            raise UsageError(
                "an existing tenant has no template and no overlays",
                value=order.name or order.template,
            )

        if options.mapping is None:
            if not (order.name and order.personas):
                raise UsageError(
                    "an existing tenant needs a mapping, or name, namespaces and personas of its own",
                    value=order.name or None,
                    remedy="see `k8sha schema tenants` for the schema",
                )
            return [self._filled(order)]

        if order.allowProbes:
            raise UsageError(
                "allowProbes must be set for each tenant in the mapping file",
                value=str(options.mapping),
            )

        if order.namespaces or order.personas:
            raise UsageError(
                "namespaces and personas must be set in the mapping file",
                value=str(options.mapping),
            )

        mapped = [mapping.order_of(tenant) for tenant in mapping.read(options.mapping)]
        tenants = [tenant for tenant in mapped if not order.name or tenant.name == order.name]
        if not tenants:
            names = [tenant.name for tenant in mapped]
            raise UsageError(
                f"{options.mapping} has no such tenant", value=order.name, allowed=names
            )

        return [
            self._filled(t.model_copy(update={"promises": t.promises or order.promises}))
            for t in tenants
        ]

    def _filled(self, order: TenantSpec) -> TenantSpec:
        filled = order.model_copy(update={"namespaces": order.namespaces or [order.name]})
        return with_promises(filled, self.promises)

    def create(self, cluster: ConnectedCluster, order: TenantSpec) -> Tenant:
        """Verifies that the tenant matches its description. Raises `EnvironmentFailure` with all mismatches."""
        tenant = self.describe(cluster, order)
        namespaces = cluster.resource("v1", "Namespace")
        problems = [
            f"there is no namespace {name}"
            for name in tenant.namespaces
            if namespaces.find(name) is None
        ]
        problems += filter(None, map(impersonation.problem, tenant.personas.values()))
        if problems:
            raise EnvironmentFailure(
                f"{tenant} does not match its description; nothing was changed: {'; '.join(problems)}",
                remedy="correct the mapping, or let the administrator impersonate these users, groups and accounts",
            )
        return tenant

    def describe(self, cluster: ConnectedCluster, order: TenantSpec) -> Tenant:
        return template.describe(cluster, order, self, impersonated=True)

    def delete(self, tenant: Tenant) -> None:
        raise UsageError("an existing tenant cannot be deleted", value=tenant.name)
