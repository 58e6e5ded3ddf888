"""The tenancy model ``hnc``: the first namespace is the root of a tree, and the others are its subnamespaces."""

from __future__ import annotations

from collections.abc import Sequence
from typing import TYPE_CHECKING

from pytest_k8sha.core.kubernetes.quantity import strictest
from pytest_k8sha.extension import (
    ApiError,
    Object,
    OperatedModel,
    Tenant,
    TenantSpec,
    annotations_of,
    labels_of,
    name_of,
    value_at,
)
from pytest_k8sha.models.tenants import template
from pytest_k8sha.systems.hnc import API_VERSION, GROUP, INHERITED_FROM, SYSTEM
from pytest_k8sha.systems.hnc.checks import QUOTA, anchor_problems, modes, quota_problems

if TYPE_CHECKING:
    from fractions import Fraction

QUOTA_LABEL = f"{GROUP}/hrq"
"""The label of the ResourceQuota through which HNC counts a namespace for a hierarchical quota."""


class HncModel(OperatedModel):
    """Creates a tenant as a root namespace with subnamespaces.

    Objects without a namespace are created in the root only, so a subnamespace has what HNC
    propagates. Service accounts are created in each namespace.
    """

    name = "hnc"
    operator = "HNC"
    api_version = API_VERSION
    kind = "SubnamespaceAnchor"
    folder = SYSTEM.fixtures / "tenant"

    def template_problems(self, order: TenantSpec, main: Sequence[Object]) -> list[str]:
        if sorted(map(name_of, main)) == sorted(order.namespaces[1:]):
            return []
        return [
            f"one {self.kind} is expected for each namespace after the first: {', '.join(order.namespaces[1:])}"
        ]

    def establish(self, tenant: Tenant, namespaces: list[Object], objects: list[Object]) -> None:
        cluster = tenant.cluster
        root = tenant.namespace
        cluster.announce_namespaces(tenant.namespaces[1:])
        template.make_namespaces(cluster, namespaces[:1])
        self.wait(tenant, lambda: _allow_cascading_deletion(tenant))
        anchors = cluster.resource(API_VERSION, self.kind)
        for anchor in self.main_objects(objects):
            name = name_of(anchor)
            parent = anchor["metadata"].get("namespace") or root
            anchors.create(anchor, parent)
            self.wait(
                tenant,
                lambda n=name, p=parent: "".join(map(str, anchor_problems(anchors.get(n, p)))),  # type: ignore[misc]
            )
            cluster.claim_namespace(name)

        for namespace in namespaces[1:]:
            cluster.resource("v1", "Namespace").patch(
                name_of(namespace), {"metadata": namespace["metadata"]}
            )

        rest = [obj for obj in objects if obj not in self.main_objects(objects)]
        self.apply_to_each(tenant, [obj for obj in rest if obj["kind"] == "ServiceAccount"])
        bindings = [obj for obj in rest if obj["kind"] == "RoleBinding"]
        for step in (
            [obj for obj in rest if obj["kind"] not in {"RoleBinding", "ServiceAccount"}],
            bindings,
        ):
            applied = cluster.apply(step, root)
            self.wait(tenant, lambda sources=applied: self._pending(tenant, sources))  # type: ignore[misc]

    def _pending(self, tenant: Tenant, sources: list[Object]) -> str:
        """Names an object of the root that HNC has not propagated or enforced yet; empty if there is none."""
        cluster = tenant.cluster
        configured = modes(cluster.resource(API_VERSION, "HNCConfiguration").get("config"))
        configured |= {"roles": "Propagate", "rolebindings": "Propagate"}
        for source in (
            obj for obj in sources if obj["metadata"].get("namespace") == tenant.namespace
        ):
            resource = cluster.resource(source["apiVersion"], source["kind"])
            name = name_of(source)
            is_selective = any(
                key.startswith(f"propagate.{GROUP}/") for key in annotations_of(source)
            )
            if source["kind"] == QUOTA:
                quotas = cluster.resource("v1", "ResourceQuota")
                missing = [
                    space
                    for space in tenant.namespaces
                    if not quotas.list(space, labels=QUOTA_LABEL)
                ]
                problem = next(quota_problems(resource.get(name, tenant.namespace)), None)
                if problem:
                    return f"{QUOTA} {name}: {problem}; it needs --enable-hrq"
            elif configured.get(resource.kind.plural) == "Propagate" and not is_selective:
                missing = [
                    space for space in tenant.namespaces if resource.find(name, space) is None
                ]
            else:
                continue

            if missing:
                return f"{source['kind']} {name} has not reached {', '.join(missing)}"
        return ""

    def delete(self, tenant: Tenant) -> None:
        tenant.cluster.delete_namespace(tenant.namespace, wait=False)

    def total_quota(self, tenant: Tenant) -> dict[str, Fraction]:
        limits: list[tuple[str, str]] = []
        for quota in tenant.cluster.resource(API_VERSION, QUOTA).list(tenant.namespace):
            limits += (value_at(quota, "spec.hard") or {}).items()
        return strictest(limits)

    def is_inherited(self, tenant: Tenant, obj: Object) -> bool:
        """Returns whether HNC manages an object.

        Includes the sources in the root, because their copies are deleted with them.
        """
        if labels_of(obj).keys() & {INHERITED_FROM, QUOTA_LABEL}:
            return True
        resource = tenant.cluster.resource(obj["apiVersion"], obj["kind"])
        copies = (
            resource.find(name_of(obj), namespace) or {} for namespace in tenant.namespaces[1:]
        )
        return any(
            labels_of(copy).get(INHERITED_FROM) == obj["metadata"]["namespace"] for copy in copies
        )


def _allow_cascading_deletion(tenant: Tenant) -> str:
    """Lets the root namespace be deleted with its subnamespaces. Returns the refusal, if any.

    HNC's webhooks answer 503 until its controller has seen a new namespace.
    """
    body = {"metadata": {"name": "hierarchy"}, "spec": {"allowCascadingDeletion": True}}
    try:
        tenant.cluster.apply(
            [{"apiVersion": API_VERSION, "kind": "HierarchyConfiguration", **body}],
            tenant.namespace,
        )
    except ApiError as error:
        if error.status != 503:
            raise
        return str(error)
    return ""


TENANCY_MODELS = [HncModel()]
