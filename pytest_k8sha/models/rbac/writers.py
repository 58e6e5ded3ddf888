"""Finds who may write objects in each namespace of a tenant. Admission can depend on the user and the namespace."""

from __future__ import annotations

import copy
from collections.abc import Iterable, Iterator
from typing import TYPE_CHECKING

from pytest_k8sha.models.rbac import cloud_roles
from pytest_k8sha.models.tenants.tenant import authorize

if TYPE_CHECKING:
    from pytest_k8sha.clusters.kube.client import Client
    from pytest_k8sha.core.verdicts.judge import Judge
    from pytest_k8sha.models.tenants.tenant import Persona, Tenant


def each_namespace(tenants: Iterable[Tenant]) -> Iterator[Tenant]:
    """Lists each tenant once per namespace, with that namespace as its default."""
    for tenant in tenants:
        for namespace in tenant.namespaces:
            scoped = copy.copy(tenant)
            scoped.namespaces = (
                namespace,
                *(other for other in tenant.namespaces if other != namespace),
            )
            yield scoped


def permitted(
    people: Iterable[Persona],
    namespace: str,
    verb: str,
    resource: str,
    group: str = "",
    subresource: str = "",
) -> Iterator[Persona]:
    """Yields those who have a permission. Each is reviewed only when the next result is needed."""
    for person in people:
        allowed, _ = authorize(
            person,
            verb,
            group=group,
            resource=resource,
            subresource=subresource,
            namespace=namespace,
        )
        if allowed:
            yield person


def authors(
    tenant: Tenant, resource: str, group: str = "", verb: str = "create"
) -> list[tuple[str, Client]]:
    """Returns every persona, including service accounts, that may write such objects in the tenant's first namespace.
    If none may, the administrator represents the controllers that write them."""
    writers = permitted(tenant.people(), tenant.namespace, verb, resource, group)
    clients = [(str(person), person.client) for person in writers]
    return clients or [("the administrator", tenant.cluster.client)]


def writer(tenant: Tenant, resource: str, group: str = "") -> tuple[Persona | None, bool]:
    """Returns a persona that may create such objects in the tenant's first namespace, and True. Otherwise returns a
    persona that may update existing ones, or None, and False."""
    people = tenant.people()
    for verb in ("create", "patch", "update"):
        person = next(permitted(people, tenant.namespace, verb, resource, group), None)
        if person:
            return person, verb == "create"
    return None, False


def report_no_writer(judge: Judge, tenant: Tenant, subject: str) -> None:
    """Passes a subject for which `writer` found no persona, and reports the personas whose cloud roles are unknown."""
    judge.passed(subject, "no user or service account of the tenant may create or change any")
    cloud_roles.report_unseen(judge, *tenant.personas.values())
