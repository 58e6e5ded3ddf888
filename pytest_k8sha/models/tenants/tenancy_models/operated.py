"""The base of the models in which an operator groups namespaces into a tenant, and passes policies down to them."""

from __future__ import annotations

from abc import ABC, abstractmethod
from collections.abc import Callable, Mapping, Sequence
from pathlib import Path
from typing import TYPE_CHECKING, Any, Protocol, runtime_checkable

from pydantic import BaseModel, ConfigDict, Field

from pytest_k8sha.clusters.kube.normalize import built_in
from pytest_k8sha.core.errors import (
    EnvironmentFailure,
    FileProblem,
    FileProblems,
    WaitTimeout,
)
from pytest_k8sha.core.kubernetes.objects import name_of
from pytest_k8sha.core.model import nonce
from pytest_k8sha.core.plan_file import OptionSeconds
from pytest_k8sha.core.wait import await_no_problem
from pytest_k8sha.models.tenants import template
from pytest_k8sha.models.tenants.promises import PROMISES, with_promises

if TYPE_CHECKING:
    from fractions import Fraction

    from pytest_k8sha.clusters.cluster import ConnectedCluster
    from pytest_k8sha.clusters.spec import TenantSpec
    from pytest_k8sha.core.kubernetes.objects import Object
    from pytest_k8sha.models.tenants.tenant import Tenant


@runtime_checkable
class NamespaceGroups(Protocol):
    """What a tenancy model adds to `TenancyModel` so that the TEN-GRP checks run on its tenants."""

    def total_quota(self, tenant: Tenant) -> Mapping[str, Fraction]:
        """Returns the declared limits for all namespaces of the tenant together, by ResourceQuota resource name."""

    def is_inherited(self, tenant: Tenant, obj: Object) -> bool:
        """Returns whether a quota, LimitRange or NetworkPolicy of the tenant is one that the platform imposes."""


class OperatorOptions(BaseModel):
    """Keys of a tenant that an operator sets up."""

    model_config = ConfigDict(extra="forbid")

    deadline: OptionSeconds = Field(
        120.0, gt=0, description="seconds for the operator to complete each step of the set-up"
    )


class OperatedModel(ABC):
    """A `TenancyModel` whose template has the operator's own objects, of which one has the kind ``kind``. Each other
    object without a namespace is applied to every namespace, bindings last.

    A subclass names the operator and its kind, and implements the abstract methods::

        class TeamModel(OperatedModel):
            name = "teams"
            operator = "the team operator"
            api_version = "example.com/v1"
            kind = "Team"
            folder = Path("tenants/team")
    """

    name: str
    operator: str
    api_version: str
    kind: str
    folder: Path
    """The default template."""
    options: type[BaseModel] = OperatorOptions
    promises = frozenset(PROMISES) - {"object", "namespaces"}
    argument = "template"
    several = 2

    @property
    def default(self) -> str:
        return str(self.folder)

    def prepare(self, order: TenantSpec) -> list[TenantSpec]:
        update: dict[str, Any] = {
            "name": order.name or nonce("tenant"),
            "template": order.template or self.folder,
        }
        filled, objects = template.prepare(order.model_copy(update=update))
        template_namespaces = [name_of(obj) for obj in objects if built_in(obj) == "Namespace"]
        problems = [
            f"tenant.yaml does not list the Namespace {name}"
            for name in template_namespaces
            if name not in filled.namespaces
        ]
        problems = [*problems, *self.template_problems(filled, self.main_objects(objects))]
        if problems:
            raise FileProblems(
                [FileProblem(str(filled.template), 0, "", problem) for problem in problems]
            )

        return [with_promises(filled, self.promises)]

    def create(self, cluster: ConnectedCluster, order: TenantSpec) -> Tenant:
        filled, objects = template.prepare(order)
        tenant = self.describe(cluster, filled)
        remedy = f"install {self.operator}, or choose another tenancy model"
        template.installed(cluster, self.api_version, self.kind, remedy)

        template.refuse_foreign(cluster, tenant.namespaces)
        from_template = {name_of(obj): obj for obj in objects if built_in(obj) == "Namespace"}
        bare = {"apiVersion": "v1", "kind": "Namespace"}
        namespaces = [
            from_template.get(name) or {**bare, "metadata": {"name": name}}
            for name in tenant.namespaces
        ]
        rest = [obj for obj in objects if built_in(obj) != "Namespace"]
        self.establish(tenant, namespaces, rest)
        for namespace in tenant.namespaces:
            cluster.await_namespace(namespace)
            template.await_quotas(cluster, namespace)
        return tenant

    def describe(self, cluster: ConnectedCluster, order: TenantSpec) -> Tenant:
        return template.describe(cluster, order, self)

    def main_objects(self, objects: Sequence[Object]) -> list[Object]:
        """Returns those of a template's objects that have the operator's ``kind``."""
        return [
            obj
            for obj in objects
            if (obj["apiVersion"], obj["kind"]) == (self.api_version, self.kind)
        ]

    def template_problems(self, order: TenantSpec, main: Sequence[Object]) -> list[str]:
        """Returns what is wrong with the template's objects of the main kind."""
        if [name_of(obj) for obj in main] == [order.name]:
            return []
        return [f"one {self.api_version} {self.kind} named ${{tenant}} is expected"]

    def create_new(self, tenant: Tenant, obj: Object) -> None:
        """Creates an object, and never adopts one that exists. Raises `UsageError` in that case."""
        template.create_new(tenant.cluster, obj)

    def apply_to_each(self, tenant: Tenant, objects: Sequence[Object]) -> None:
        """Applies objects to every namespace of the tenant, RoleBindings last. One that names its namespace is
        applied once."""
        for namespace in tenant.namespaces:
            tenant.cluster.await_namespace(namespace)
        for obj in sorted(objects, key=lambda obj: obj["kind"] == "RoleBinding"):
            has_namespace = obj["metadata"].get("namespace")
            targets = (tenant.namespace,) if has_namespace else tenant.namespaces
            for namespace in targets:
                tenant.cluster.apply([obj], namespace)

    def wait(self, tenant: Tenant, pending: Callable[[], str]) -> None:
        """Waits until ``pending`` returns an empty string. Raises `EnvironmentFailure` with its last text."""
        options = OperatorOptions.model_validate(tenant.spec.keys if tenant.spec else {})
        goal = f"{self.operator} has set up {tenant}"
        try:
            await_no_problem(pending, goal=goal, timeout=options.deadline)
        except WaitTimeout as error:
            raise EnvironmentFailure(
                str(error), remedy=f"check that {self.operator} runs, and read its log"
            ) from error

    @abstractmethod
    def establish(self, tenant: Tenant, namespaces: list[Object], objects: list[Object]) -> None:
        """Creates the tenant, its namespaces and the other objects of its template, and waits for the operator."""

    @abstractmethod
    def delete(self, tenant: Tenant) -> None:
        """Starts deleting the tenant, in the way that the operator's users do."""
