"""Judges that give their findings an object and related objects.

The subject of a tenancy finding describes an attempt, such as a request or a connection. A check names the namespace,
tenant or persona once, and every result of the attempt refers to it. ``name`` is as for `about`.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import TYPE_CHECKING

from pytest_k8sha.core.model import ObjectRef
from pytest_k8sha.core.verdicts.judge import Judge, about

if TYPE_CHECKING:
    from pytest_k8sha.models.tenants.tenant import Persona, Tenant


def about_namespace(judge: Judge, namespace: str, *related: object, name: str = "") -> Judge:
    """Returns a judge whose findings are about a namespace."""
    return about(judge.within(namespace), ObjectRef.for_namespace(namespace), *related, name=name)


def about_own_namespace(judge: Judge, tenant: Tenant) -> Judge:
    """Returns a judge whose violations are about a tenant's default namespace, and are named after it."""
    return about_namespace(judge, tenant.namespace, name=f"Namespace {tenant.namespace}")


def about_tenant(judge: Judge, tenant: Tenant, *related: object, name: str = "") -> Judge:
    """Returns a judge whose findings are about a tenant. Violations are attributed to its default namespace."""
    return about(judge.within(tenant.namespace), tenant, *related, name=name)


def about_persona(judge: Judge, persona: Persona, namespaces: Sequence[str] = ()) -> Judge:
    """Returns a judge whose findings are about a persona's requests in ``namespaces``.

    The cluster is related if the requests can affect any tenant: they are in several namespaces,
    or at the cluster scope, which is the empty name.
    """
    related = [ObjectRef.for_name(persona.user, "User")]
    related += [ObjectRef.for_namespace(name) for name in (*namespaces[:1], persona.home) if name]
    if len(namespaces) > 1 or "" in namespaces:
        related.append(persona.cluster.ref)
    return about(judge, persona, *related)
