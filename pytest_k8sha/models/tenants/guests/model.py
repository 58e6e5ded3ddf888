"""The tenancy model of guests. A system says how a guest is installed, and how its API server is reached."""

from __future__ import annotations

from abc import ABC, abstractmethod
from contextlib import AbstractContextManager, nullcontext
from pathlib import Path
from typing import TYPE_CHECKING, ClassVar, cast

from pydantic import BaseModel, ConfigDict, Field

from pytest_k8sha.clusters.spec import PersonaSpec, TenantSpec
from pytest_k8sha.core.errors import EnvironmentFailure, RequestError, UsageError, WaitTimeout
from pytest_k8sha.core.kubernetes.objects import labels_of
from pytest_k8sha.core.model import LABEL_RUN, Impact, nonce
from pytest_k8sha.core.plan_file import OptionSeconds
from pytest_k8sha.core.safety.guard import Guard
from pytest_k8sha.core.wait import eventually
from pytest_k8sha.models.tenants import template
from pytest_k8sha.models.tenants.guests.access import Access
from pytest_k8sha.models.tenants.promises import with_promises
from pytest_k8sha.models.tenants.tenant import Tenant

if TYPE_CHECKING:
    from pytest_k8sha.clusters.cluster import ConnectedCluster
    from pytest_k8sha.clusters.kube.resources import Resource
    from pytest_k8sha.core.kubernetes.objects import Object


class GuestOptions(BaseModel):
    """Keys of a tenant that has its own API server."""

    model_config = ConfigDict(extra="forbid")

    existing: bool = Field(
        default=False, description="the guest exists already, and is neither created nor deleted"
    )
    kubeconfig: Path | None = Field(
        None,
        description="a kubeconfig of an existing guest's administrator (default: the one in the host's Secret)",
    )
    timeout: OptionSeconds = Field(
        300.0, gt=0, description="seconds for the guest's API server to answer after its creation"
    )


class Guest(Tenant):
    """A tenant with its own API server. ``cluster``, ``namespaces`` and ``personas`` are those on the host.

    For example::

        for guest in guests:
            assert cluster.resource("v1", "Namespace").find(guest.namespace)
    """

    model: GuestModel
    spec: TenantSpec

    def __str__(self) -> str:
        return f"guest {self.name}"

    @property
    def options(self) -> GuestOptions:
        return self.model.options_of(self.spec)

    @property
    def aliases(self) -> frozenset[str]:
        return self.model.aliases(self)

    def access(self) -> AbstractContextManager[Access]:
        """Provides the access of the guest's administrator. Raises `K8shaError`."""
        path = self.options.kubeconfig
        if path:
            return nullcontext(Access.from_file(path))
        return self.model.access(self)

    def guard(self) -> Guard:
        """Returns a guard for the guest's API. An existing guest has the impact ceiling of its host."""
        ceiling = self.cluster.ceiling if self.options.existing else Impact.DISRUPT
        return Guard(cluster=self.cluster.name, ceiling=ceiling, run=self.cluster.run)


class GuestModel(ABC):
    """A `pytest_k8sha.extension.TenancyModel` for tenants that have their own API server, called guests.

    The template has the guest's objects on the host. A subclass says how the guest's API server is reached::

        from contextlib import nullcontext

        class Hosted(GuestModel):
            name = "hosted"
            kind = ("hosted.example.com", "ControlPlane")

            def access(self, guest):
                secret = f"{guest.name}-kubeconfig"
                return nullcontext(Access.from_secret(guest.cluster, guest.namespace, secret, "config"))
    """

    name: str
    options: type[BaseModel] = GuestOptions
    """`GuestOptions`, or a subclass."""
    promises = frozenset({"namespaces", "lifecycle"})
    argument = "template"
    several = 2

    kind: ClassVar[tuple[str, str]]
    """The API group and kind of the host's object that has the guest's name."""
    default_template: ClassVar[Path | None] = None
    shares_nodes: ClassVar[bool] = False
    """Whether the guest's pods run on the host, in the tenant's namespaces and with the values of their labels."""

    @property
    def default(self) -> str:
        return str(self.default_template or "")

    def options_of(self, order: TenantSpec) -> GuestOptions:
        return cast("GuestOptions", self.options.model_validate(order.keys))

    @abstractmethod
    def access(self, guest: Guest) -> AbstractContextManager[Access]:
        """Provides the access of the guest's administrator. Raises `RequestError` or `EnvironmentFailure` while the
        guest is not ready."""

    def install(self, guest: Guest) -> None:  # noqa: B027 - most guests need only their template
        """Creates what the template does not have."""

    def aliases(self, guest: Guest) -> frozenset[str]:  # noqa: ARG002 - a subclass uses it
        """Returns the label values that mark the guest's objects outside its namespaces."""
        return frozenset()

    def personas(self, name: str) -> dict[str, PersonaSpec]:  # noqa: ARG002 - a subclass uses it
        """Returns the identities on the host of an existing guest that names none."""
        return {"workload": PersonaSpec(serviceAccount="default")}

    def prepare(self, order: TenantSpec) -> list[TenantSpec]:
        """Validates the spec of a new or an existing guest, and fills in its defaults. Raises `UsageError`."""
        options = self.options_of(order)
        if options.existing:
            if not order.name or order.template or order.overlays:
                raise UsageError(
                    "an existing guest has a name, and no template or overlays",
                    value=order.name or None,
                )

            personas = order.personas or self.personas(order.name)
            filled = order.model_copy(
                update={"namespaces": order.namespaces or [order.name], "personas": personas}
            )
            return [with_promises(filled, self.promises - {"lifecycle"})]

        folder = order.template or self.default_template
        if folder is None or options.kubeconfig:
            raise UsageError(
                f"a new guest of the model {self.name} needs a template, and has no kubeconfig",
                value=order.name or None,
                remedy="set `template`, or set `existing: true` for a guest that exists",
            )

        order = order.model_copy(update={"name": order.name or nonce("guest"), "template": folder})
        filled, _ = template.prepare(order)
        return [with_promises(filled, self.promises)]

    def create(self, cluster: ConnectedCluster, order: TenantSpec) -> Guest:
        """Creates a guest and waits for its API server. For an existing guest, only verifies that it exists."""
        guest = self.describe(cluster, order)
        exists = self.find(guest) is not None
        if guest.options.existing:
            if not exists:
                raise EnvironmentFailure(
                    f"cluster {cluster.name} has no {self.kind[1]} {guest.name}",
                    remedy="correct the tenant's name, and list the guest's namespace first in `namespaces`",
                )
            return guest
        if exists:
            raise template.already_exists(self.kind[1], guest.name)

        template.establish(cluster, order, self)
        self.install(guest)
        try:
            eventually(
                lambda: _startup_problem(guest),
                what=f"the API server of {guest} answers",
                timeout=guest.options.timeout,
                interval=1.0,
                growth=1.0,
                accept=lambda problem: not problem,
                describe=str,
            )
        except WaitTimeout as error:
            remedy = f"read the events and logs in namespace {guest.namespace}, or raise the tenant's `timeout`"
            raise EnvironmentFailure(str(error), remedy=remedy) from error
        return guest

    def describe(self, cluster: ConnectedCluster, order: TenantSpec) -> Guest:
        personas = template.personas_of(
            cluster, order, impersonated=self.options_of(order).existing
        )
        return Guest(cluster, order.name, tuple(order.namespaces), personas, spec=order, model=self)

    def delete(self, tenant: Tenant) -> None:
        """Deletes the guest's object first and waits for it, because its finalizers need the other objects."""
        if not isinstance(tenant, Guest):
            raise UsageError(f"the model {self.name} did not create this tenant", value=tenant.name)
        if tenant.options.existing:
            raise UsageError("an existing guest cannot be deleted", value=tenant.name)

        obj = self.find(tenant)
        host = tenant.cluster
        if obj and labels_of(obj).get(LABEL_RUN) == host.run.id:
            self._resource(host).delete(
                tenant.name, obj["metadata"].get("namespace", ""), missing_ok=True
            )
            eventually(
                lambda: self.find(tenant) is None,
                what=f"{tenant} is deleted",
                timeout=tenant.options.timeout,
            )

        for namespace in filter(host.guard.owns, tenant.namespaces):
            host.delete_namespace(namespace, wait=False)

    def find(self, guest: Guest) -> Object | None:
        """Returns the host's object of the guest. Raises `EnvironmentFailure` if the host does not serve its kind."""
        resource = self._resource(guest.cluster)
        return resource.find(guest.name, guest.namespace if resource.kind.namespaced else "")

    def _resource(self, host: ConnectedCluster) -> Resource:
        """Returns the host's resource for `kind`. If it is not served, discovery is repeated once."""
        for _ in range(2):
            served = next(
                (kind for kind in host.kinds if (kind.group, kind.kind) == self.kind), None
            )
            if served:
                return host.resource(served.api_version, served.kind)
            host.client.discovery.forget()  # the manifests of `apply` may have added the CRD

        raise EnvironmentFailure(
            f"cluster {host.name} does not serve {self.kind[1]} of {self.kind[0]}",
            remedy=f"install {self.name} on it",
        )


def _startup_problem(guest: Guest) -> str:
    """Returns why the guest's API server does not answer yet; empty if it does."""
    try:
        with guest.access() as access:
            access.client(guest.cluster, guest.guard(), str(guest)).get(
                "/api/v1/namespaces/default"
            )
    except (RequestError, EnvironmentFailure, WaitTimeout) as error:
        return str(error)
    return ""
