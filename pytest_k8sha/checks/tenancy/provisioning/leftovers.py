"""Finds objects that still refer to a deleted tenant, by listing every kind and searching every string."""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from contextlib import suppress
from dataclasses import dataclass, field
from typing import TYPE_CHECKING, Any

from pytest_k8sha.clusters.kube.normalize import built_in
from pytest_k8sha.core.errors import RequestError
from pytest_k8sha.core.kubernetes.objects import is_being_deleted, is_kubernetes_group, labels_of

if TYPE_CHECKING:
    from pytest_k8sha.api.cluster import Cluster
    from pytest_k8sha.clusters.kube.discovery import Kind
    from pytest_k8sha.models.tenants.tenant import Tenant

TRANSIENT_KINDS = frozenset({"Event", "Lease"})
"""Kinds that record past events or are renewed continuously."""
_TRANSIENT_GROUPS = frozenset({"", "events.k8s.io", "coordination.k8s.io"})

GRANTING_KINDS = frozenset({("rbac.authorization.k8s.io", "rolebindings")})
"""Kinds in other tenants' namespaces that can grant this tenant access."""


@dataclass(frozen=True)
class Leftover:
    """A remaining object. ``waits`` lists the finalizers that block its deletion, if it is terminating."""

    kind: Kind
    name: str
    namespace: str = ""
    waits: tuple[str, ...] = ()
    going: bool = False
    """Whether it is terminating, or belongs to a deleted namespace."""

    def __str__(self) -> str:
        where = f"{self.namespace}/" if self.namespace else ""
        waiting = f", which waits for {', '.join(self.waits)}" if self.waits else ""
        return f"{self.kind.kind} {where}{self.name}{waiting}"


@dataclass
class Remains:
    """The leftovers of a tenant. ``unread`` lists the kinds that could not be listed, with the errors."""

    found: list[Leftover] = field(default_factory=list)
    unread: list[str] = field(default_factory=list)


def remains(cluster: Cluster, tenant: Tenant) -> Remains:
    """Returns every object in the tenant's namespaces, and every cluster-scoped object or binding elsewhere that names
    the tenant. The name may be in the object's name, a label or any string, such as the subject of a binding or
    FlowSchema, the claim of a PersistentVolume, or the Service of a webhook."""
    identifiers = identifiers_of(tenant)
    left = Remains()
    for kind in cluster.kinds:
        is_transient = kind.kind in TRANSIENT_KINDS and kind.group in _TRANSIENT_GROUPS
        if "list" not in kind.verbs or is_transient:
            continue

        try:
            items = cluster.client.get(kind.path()).get("items") or []
        except RequestError as error:
            left.unread.append(f"{kind.qualified}: {error}")
            continue

        for obj in items:
            if _belongs_to(tenant, identifiers, kind, obj):
                left.found.append(_leftover(tenant, kind, obj))
    return left


def _belongs_to(
    tenant: Tenant, identifiers: frozenset[str], kind: Kind, obj: dict[str, Any]
) -> bool:
    """Whether an object is in one of the tenant's namespaces, or refers to the tenant."""
    meta = obj["metadata"]
    if not kind.namespaced:
        is_named_after = tenant.name in meta["name"] or meta["name"] in tenant.namespaces
        return is_named_after or refers_to(obj, identifiers)

    if meta.get("namespace") in tenant.namespaces:
        return True
    if (kind.group, kind.plural) in GRANTING_KINDS and refers_to(obj, identifiers):
        return True

    # An operator may keep custom resources about the tenant in a namespace of its own.
    is_custom = not is_kubernetes_group(kind.group)
    return is_custom and tenant.name in meta["name"]


def _leftover(tenant: Tenant, kind: Kind, obj: dict[str, Any]) -> Leftover:
    meta = obj["metadata"]
    terminating = is_being_deleted(obj)
    finalizers = tuple(meta.get("finalizers") or ()) if terminating else ()

    # The garbage collector deletes what a deleted namespace owned.
    references = meta.get("ownerReferences") or []
    owners = {owner["name"] for owner in references if built_in(owner) == "Namespace"}
    being_deleted = terminating or not owners.isdisjoint(tenant.namespaces)
    return Leftover(kind, meta["name"], meta.get("namespace", ""), finalizers, being_deleted)


def identifiers_of(tenant: Tenant) -> frozenset[str]:
    """Returns the names that are unique to the tenant: its own, those of its namespaces, and the user and group names
    that contain its name."""
    identities = {
        identifier
        for persona in tenant.personas.values()
        for identifier in (persona.user, *persona.groups)
    }
    return tenant.aliases | {
        tenant.name,
        *tenant.namespaces,
        *(name for name in identities if tenant.name in name),
    }


def refers_to(obj: dict[str, Any], identifiers: Iterable[str]) -> bool:
    """Returns whether any string in the object, including labels, is one of the identifiers. Ignores annotations,
    managed fields and the last modifier."""
    content = [value for key, value in obj.items() if key not in {"metadata", "status"}]
    return not set(identifiers).isdisjoint(_texts([labels_of(obj), content]))


def _texts(value: Any) -> Iterator[str]:
    if isinstance(value, str):
        yield value
    elif isinstance(value, dict | list):
        for item in value.values() if isinstance(value, dict) else value:
            yield from _texts(item)


def clean(cluster: Cluster, left: Remains) -> None:
    """Deletes the leftovers of a tenant that a check created. The run's final cleanup handles any that remain."""
    for leftover in left.found:
        resource = cluster.resource(leftover.kind.api_version, leftover.kind.kind)
        with suppress(RequestError):
            resource.delete(leftover.name, leftover.namespace)
            if leftover.waits:
                resource.patch(
                    leftover.name, {"metadata": {"finalizers": None}}, leftover.namespace
                )
