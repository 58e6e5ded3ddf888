"""The default model: a tenant is a set of namespaces with roles, quotas, limits and policies from a template."""

from __future__ import annotations

from typing import TYPE_CHECKING

from pytest_k8sha.clusters.spec import NoKeys, TenantSpec
from pytest_k8sha.core.errors import UsageError
from pytest_k8sha.core.model import nonce
from pytest_k8sha.core.settings import bundled
from pytest_k8sha.models.tenants import template
from pytest_k8sha.models.tenants.promises import PROMISES, with_promises

if TYPE_CHECKING:
    from pydantic import BaseModel

    from pytest_k8sha.clusters.cluster import ConnectedCluster
    from pytest_k8sha.models.tenants.tenant import Tenant


class NamespaceModel:
    """The `TenancyModel` of plain namespaces. A tenant without a template
    must already exist, and is used as its spec describes it.

    A subclass can change its defaults::

        class ThreeTeams(NamespaceModel):
            name = "three-teams"
            several = 3
    """

    name = "namespace"
    options: type[BaseModel] = NoKeys
    promises = frozenset(PROMISES) - {"object"}
    argument = "template"
    several = 2

    @property
    def default(self) -> str:
        return str(bundled("fixtures", "tenants", "good"))

    def prepare(self, order: TenantSpec) -> list[TenantSpec]:
        if not order.name and not order.template:
            raise UsageError("a tenant without a template must already exist, so it needs a name")

        named_order = order if order.name else order.model_copy(update={"name": nonce("tenant")})
        filled, _ = template.prepare(named_order)
        promises = self.promises if filled.template else self.promises - {"lifecycle"}
        return [with_promises(filled, promises)]

    def create(self, cluster: ConnectedCluster, order: TenantSpec) -> Tenant:
        return template.establish(cluster, order, self)

    def describe(self, cluster: ConnectedCluster, order: TenantSpec) -> Tenant:
        return template.describe(cluster, order, self)

    def delete(self, tenant: Tenant) -> None:
        for namespace in filter(tenant.cluster.guard.owns, tenant.namespaces):
            tenant.cluster.delete_namespace(namespace, wait=False)
