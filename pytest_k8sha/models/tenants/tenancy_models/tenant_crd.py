"""A tenant is a custom resource (``multitenancy.example.com/v1`` Tenant, see fixtures/crds/tenant.yaml), and a
controller creates its objects."""

from __future__ import annotations

from typing import TYPE_CHECKING

from pydantic import BaseModel, ConfigDict, Field

from pytest_k8sha.clusters.expectations import Expectations
from pytest_k8sha.core.errors import (
    EnvironmentFailure,
    FileProblem,
    FileProblems,
    WaitTimeout,
)
from pytest_k8sha.core.kubernetes.objects import labels_of
from pytest_k8sha.core.kubernetes.quantity import parse
from pytest_k8sha.core.model import LABEL_RUN, nonce
from pytest_k8sha.core.plan_file import OptionSeconds
from pytest_k8sha.core.safety.free_text import redact_text
from pytest_k8sha.core.settings import bundled
from pytest_k8sha.core.wait import eventually
from pytest_k8sha.models.tenants import template
from pytest_k8sha.models.tenants.promises import PROMISES, with_promises
from pytest_k8sha.models.tenants.tenancy_models.tenant_schemas import (
    has_handbook_schema,
    normalized,
)

if TYPE_CHECKING:
    from fractions import Fraction

    from pytest_k8sha.clusters.cluster import ConnectedCluster
    from pytest_k8sha.clusters.kube.resources import Resource
    from pytest_k8sha.clusters.spec import TenantSpec
    from pytest_k8sha.core.kubernetes.objects import Object
    from pytest_k8sha.models.tenants.tenant import Tenant

GROUP = "multitenancy.example.com"
API = f"{GROUP}/v1"
KIND = "Tenant"
OWNER = f"{GROUP}/tenant"
"""The namespace label that names the owning tenant."""


class TenantCrdOptions(BaseModel):
    """Keys of a tenant with ``model: tenant-crd``."""

    model_config = ConfigDict(extra="forbid")

    deadline: OptionSeconds = Field(
        60.0, gt=0, description="seconds for the controller to report a tenant ready"
    )


class TenantCrdModel:
    """The `TenancyModel` of Tenant objects. The template holds the Tenant
    object; the cluster has the CustomResourceDefinition, and a controller for it."""

    name = "tenant-crd"
    options: type[BaseModel] = TenantCrdOptions
    promises = frozenset(PROMISES)
    argument = "template"
    several = 2

    @property
    def default(self) -> str:
        return str(bundled("fixtures", "tenants", "tenant-crd"))

    def prepare(self, order: TenantSpec) -> list[TenantSpec]:
        folder = order.template or bundled("fixtures", "tenants", "tenant-crd")
        update = {"name": order.name or nonce("tenant"), "template": folder}
        filled, objects = template.prepare(order.model_copy(update=update))
        written = self._object(filled, objects)
        spec = normalized(written, filled.namespaces)["spec"]
        if has_handbook_schema(written) and filled.expects is None:
            filled = filled.model_copy(update={"expects": _expectations(written)})

        # A tenant does not promise what its Tenant object turns off.
        promises = set(self.promises)
        if not (spec.get("networking") or {}).get("isolation", True):
            promises.remove("network")
        if not spec.get("quota"):
            promises.remove("quota")
        if (spec.get("security") or {}).get("podSecurity") == "privileged":
            promises.remove("pod-security")

        return [with_promises(filled, promises)]

    def create(self, cluster: ConnectedCluster, order: TenantSpec) -> Tenant:
        options = TenantCrdOptions.model_validate(order.keys)
        filled, objects = template.prepare(order)
        body = self._object(filled, objects)
        tenants = self._resource(cluster)
        if tenants.find(order.name) is not None:
            raise template.already_exists(KIND, order.name)

        template.refuse_foreign(cluster, order.namespaces)
        # The controller creates the namespaces, so record them in the journal before creating the Tenant.
        cluster.announce_namespaces(order.namespaces)
        template.create_new(cluster, body)

        self._await_ready(tenants, order.name, options.deadline)
        for namespace in order.namespaces:
            cluster.claim_namespace(namespace)
            cluster.await_namespace(namespace)
            template.await_quotas(cluster, namespace)

        cluster.apply([o for o in objects if o is not body], order.namespaces[0])
        return self.describe(cluster, filled)

    def describe(self, cluster: ConnectedCluster, order: TenantSpec) -> Tenant:
        return template.describe(cluster, order, self)

    def delete(self, tenant: Tenant) -> None:
        self._resource(tenant.cluster).delete(tenant.name, missing_ok=True)

    def total_quota(self, tenant: Tenant) -> dict[str, Fraction]:
        """Returns the limits that the Tenant object sets for all of its namespaces together."""
        stored = tenant.cluster.resource(API, KIND).get(tenant.name)
        spec = normalized(stored, tenant.namespaces)["spec"]
        return {name: parse(amount) for name, amount in (spec.get("quota") or {}).items()}

    def is_inherited(self, tenant: Tenant, obj: Object) -> bool:  # noqa: ARG002 - the signature of NamespaceGroups
        """Whether an object comes from the controller, which is assumed for all that this run did not create."""
        return LABEL_RUN not in labels_of(obj)

    def _resource(self, cluster: ConnectedCluster) -> Resource:
        remedy = "apply fixtures/crds/tenant.yaml and run a controller for it; see docs/tenancy-models.md"
        return template.installed(cluster, API, KIND, remedy)

    @staticmethod
    def _object(order: TenantSpec, objects: list[Object]) -> Object:
        """Returns the template's Tenant object, which must be the only one and must match ``tenant.yaml``."""
        tenants = [
            o for o in objects if o["kind"] == KIND and o["apiVersion"].startswith(f"{GROUP}/")
        ]
        where = str(order.template)
        problems = []
        if len(tenants) != 1 or tenants[0]["metadata"].get("name") != order.name:
            problems.append(
                FileProblem(where, 0, "", f"one {API} {KIND} named ${{tenant}} is expected")
            )
        elif not isinstance(tenants[0].get("spec"), dict):
            problems.append(FileProblem(where, 0, "spec", f"is missing in the {KIND}"))
        elif normalized(tenants[0], order.namespaces)["spec"].get("namespaces") != order.namespaces:
            namespaces = tenants[0]["spec"].get("namespaces")
            message = f"the {KIND} lists {namespaces}, but tenant.yaml lists {order.namespaces}"
            problems.append(FileProblem(where, 0, "spec.namespaces", message))

        if any(o["kind"] == "Namespace" for o in objects):
            problems.append(
                FileProblem(where, 0, "", "the controller creates the namespaces; remove them")
            )
        if problems:
            raise FileProblems(problems)
        return tenants[0]

    @staticmethod
    def _await_ready(tenants: Resource, name: str, deadline: float) -> None:
        """Waits until the controller reports the current generation ready. Raises `EnvironmentFailure`."""

        def phase() -> Object:
            tenant = normalized(tenants.get(name), ())
            return {
                **(tenant.get("status") or {}),
                "generation": tenant["metadata"].get("generation"),
            }

        def settled(status: Object) -> bool:
            ready = (
                status.get("phase") == "Ready"
                and status.get("observedGeneration") == status["generation"]
            )
            return ready or status.get("phase") == "Failed"

        try:
            status = eventually(
                phase,
                what=f"tenant {name} is reported ready",
                timeout=deadline,
                interval=0.05,
                accept=settled,
                describe=lambda status: f"phase {status.get('phase', 'none')}: {messages(status)}",
            )
        except WaitTimeout as error:
            raise EnvironmentFailure(
                str(error), remedy="check that the Tenant controller is running"
            ) from error

        if status["phase"] == "Failed":
            raise EnvironmentFailure(
                f"the controller could not create tenant {name}: {messages(status)}"
            )


def _expectations(tenant: Object) -> Expectations:
    """Returns the rules for pods that a Tenant of the handbook schema declares."""
    security = tenant["spec"].get("security") or {}
    is_restricted = security.get("podSecurityStandard") == "restricted"
    return Expectations(
        podSecurity="restricted" if is_restricted else "baseline",
        registries=[
            f"{registry.rstrip('/')}/" for registry in security.get("allowedRegistries") or []
        ],
    )


def messages(status: Object) -> str:
    """Formats the conditions of a status."""
    conditions = status.get("conditions") or []
    lines = (
        f"{c.get('type')}={c.get('status')} {redact_text(c.get('message', ''))}" for c in conditions
    )
    return "; ".join(lines) or "no condition"
