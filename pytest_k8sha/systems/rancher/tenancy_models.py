"""The tenancy model ``rancher``: a project of the cluster on which Rancher runs."""

from __future__ import annotations

from typing import TYPE_CHECKING

from pytest_k8sha.extension import (
    Object,
    OperatedModel,
    Tenant,
    annotations_of,
    labels_of,
    value_at,
)
from pytest_k8sha.models.rbac import rbac_rules
from pytest_k8sha.models.tenants import template
from pytest_k8sha.systems.rancher import API_VERSION, QUOTA_LABEL, SYSTEM
from pytest_k8sha.systems.rancher.checks import LOCAL, SHARE, TOTAL, amounts
from pytest_k8sha.systems.rancher.namespace_managers import PROJECT

if TYPE_CHECKING:
    from fractions import Fraction

MEMBER = "ProjectRoleTemplateBinding"
CREATOR = "field.cattle.io/creatorId"
"""Rancher deletes a namespace with its project only if it has this annotation, as those from its UI do."""


class RancherModel(OperatedModel):
    """A project has only defaults for containers, and no bounds, so the model does not promise ``limits``."""

    name = "rancher"
    operator = "Rancher"
    api_version = API_VERSION
    kind = "Project"
    folder = SYSTEM.fixtures / "tenant"
    promises = OperatedModel.promises - {"limits"}

    def establish(self, tenant: Tenant, namespaces: list[Object], objects: list[Object]) -> None:
        """Creates the Project, then its namespaces and their objects, and last its members."""
        project_id = f"{LOCAL}:{tenant.name}"
        (project,) = self.main_objects(objects)
        metadata = {**project["metadata"], "namespace": LOCAL}
        self.create_new(tenant, {**project, "metadata": metadata})

        for namespace in namespaces:
            annotations = {CREATOR: "k8sha", **annotations_of(namespace), PROJECT: project_id}
            namespace["metadata"]["annotations"] = annotations
        template.make_namespaces(tenant.cluster, namespaces)

        members = [obj for obj in objects if obj["kind"] == MEMBER]
        namespaced = [obj for obj in objects if obj is not project and obj not in members]
        self.apply_to_each(tenant, namespaced)
        if value_at(project, SHARE):
            self.wait(tenant, lambda: _missing(tenant, "v1", "ResourceQuota", QUOTA_LABEL))

        self._add_members(tenant, project_id, members)

    def _add_members(self, tenant: Tenant, project_id: str, members: list[Object]) -> None:
        """Creates the members in the backing namespace, which Rancher creates for the project."""
        cluster = tenant.cluster

        def backing_namespace() -> str:
            return str(value_at(self._read(tenant), "status.backingNamespace") or tenant.name)

        def missing_namespace() -> str:
            exists = cluster.resource("v1", "Namespace").find(backing_namespace())
            return "" if exists else "no backing namespace"

        self.wait(tenant, missing_namespace)
        for member in members:
            binding = {**member, "projectName": project_id}
            cluster.resource(API_VERSION, MEMBER).create(binding, backing_namespace())

        if members:
            self.wait(tenant, lambda: _missing(tenant, rbac_rules.API_VERSION, "RoleBinding", None))

    def _read(self, tenant: Tenant) -> Object:
        return tenant.cluster.resource(API_VERSION, self.kind).get(tenant.name, LOCAL)

    def delete(self, tenant: Tenant) -> None:
        tenant.cluster.resource(API_VERSION, self.kind).delete(tenant.name, LOCAL, missing_ok=True)

    def total_quota(self, tenant: Tenant) -> dict[str, Fraction]:
        return amounts(value_at(self._read(tenant), TOTAL))

    def is_inherited(self, tenant: Tenant, obj: Object) -> bool:  # noqa: ARG002 - the signature of NamespaceGroups
        """With project network isolation, Rancher's NetworkPolicy has the label of the project."""
        return bool(labels_of(obj).keys() & {QUOTA_LABEL, PROJECT})


def _missing(tenant: Tenant, api_version: str, kind: str, labels: str | None) -> str:
    resource = tenant.cluster.resource(api_version, kind)
    missing = [
        namespace for namespace in tenant.namespaces if not resource.list(namespace, labels=labels)
    ]
    if not missing:
        return ""
    return f"there is no {kind} in {', '.join(missing)}"


TENANCY_MODELS = [RancherModel()]
