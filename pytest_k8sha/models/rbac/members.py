"""Finds the members of a tenant for whom `Tenant.people` has no persona, so that no test asks about them."""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from dataclasses import dataclass
from typing import TYPE_CHECKING

from pytest_k8sha.core.grouping import grouped
from pytest_k8sha.models.rbac.access_types import Rule
from pytest_k8sha.models.rbac.authorizers import Authorizers
from pytest_k8sha.models.rbac.rbac_rules import (
    ACCOUNT,
    API_VERSION,
    account_groups,
    account_in,
    subjects_of,
)

if TYPE_CHECKING:
    from pytest_k8sha.clusters.cluster import ConnectedCluster

_ACCOUNT = f"User {ACCOUNT}"


@dataclass(frozen=True)
class Membership:
    """Who is known to belong to a tenant."""

    cluster: ConnectedCluster
    name: str
    namespaces: tuple[str, ...]
    personas: frozenset[str]
    """The users and groups of its personas, as ``User NAME`` or ``Group NAME``."""
    listed: frozenset[str]
    """The names under ``expects.members``."""
    neighbours: tuple[Membership, ...] = ()

    def __str__(self) -> str:
        return f"tenant {self.name}"


@dataclass(frozen=True)
class TenantMember:
    subject: str
    """``User NAME`` or ``Group NAME``. A service account is a user."""
    relation: str
    """Why it counts as a member."""
    remedy: str

    def rules_in(self, cluster: ConnectedCluster, namespace: str) -> list[Rule]:
        kind, _, name = self.subject.partition(" ")
        user = "k8sha-group-member" if kind == "Group" else name
        groups = (name, "system:authenticated") if kind == "Group" else ("system:authenticated",)
        home, account = account_in(self.subject)

        listed, _ = Authorizers.of(cluster).listed(
            user, account_groups(home) if account else groups, namespace
        )
        return [Rule.of(rule) for rule in listed]


def without_persona(tenant: Membership, namespace: str) -> Iterator[TenantMember]:
    """Yields those with a binding that applies in ``namespace``, which is empty for the cluster scope.

    Raises `ApiError` if the bindings cannot be listed.
    """
    cluster = tenant.cluster
    subjects = _bound_in(cluster, {"", namespace})

    accounts = cluster.resource("v1", "ServiceAccount")
    for subject in sorted(subjects):
        home, account = account_in(subject)
        if account and home in tenant.namespaces and accounts.find(account, home) is None:
            relation = f"does not exist, so {tenant} can create it"
            yield TenantMember(subject, relation, "remove it from its bindings")

    unknown = sorted(subject for subject in subjects if not _is_accounted_for(subject, tenant))
    bound_at_home = _bound_in(cluster, tenant.namespaces) if unknown else set()
    for subject in unknown:
        name = subject.partition(" ")[2]
        is_listed = name in tenant.listed
        if not is_listed and subject not in bound_at_home:
            continue

        relation = f"is a member of {tenant}" if is_listed else f"has a role in {tenant}"
        remedy = (
            "remove that permission from it. If it belongs to the platform, add it to both tenants, as "
            f"`expects: {{members: [{name}]}}`"
        )
        member = TenantMember(subject, relation, remedy)
        if is_listed or not _is_controller(member, tenant, namespace):
            yield member


def accounts_bound_in(cluster: ConnectedCluster, namespace: str) -> dict[str, list[str]]:
    """Returns the service accounts with a binding that applies in ``namespace``, by their own namespace.

    Raises `ApiError` if the bindings cannot be listed.
    """
    accounts = []
    for subject in sorted(_bound_in(cluster, {"", namespace})):
        home, name = account_in(subject)
        if home:
            # The group stands for each account of its namespace.
            accounts.append((home, f"{_ACCOUNT}{home}:{name or 'default'}"))
    return grouped(accounts)


def _is_accounted_for(subject: str, tenant: Membership) -> bool:
    """Whether `Tenant.people` has a subject, or it belongs to Kubernetes or to another tenant."""
    name = subject.partition(" ")[2]
    home, account = account_in(subject)
    if name.startswith("system:") and not account:
        return True
    if any(name in neighbour.listed for neighbour in tenant.neighbours):
        return True

    tenants = (tenant, *tenant.neighbours)
    return any(home in each.namespaces or subject in each.personas for each in tenants)


def _is_controller(member: TenantMember, tenant: Membership, namespace: str) -> bool:
    """Whether it is a service account of the platform, which may do no more in ``namespace`` than in the tenant's."""
    if not member.subject.startswith(_ACCOUNT):
        return False
    if not namespace:
        return True

    there = set(member.rules_in(tenant.cluster, namespace))
    return any(there <= set(member.rules_in(tenant.cluster, own)) for own in tenant.namespaces)


def _bound_in(cluster: ConnectedCluster, namespaces: Iterable[str]) -> set[str]:
    """Returns the subjects of the RoleBindings there. The empty name stands for the ClusterRoleBindings."""
    subjects = set()
    for namespace in namespaces:
        kind = "RoleBinding" if namespace else "ClusterRoleBinding"
        for binding in cluster.snapshot.current(API_VERSION, kind, namespace):
            subjects.update(subjects_of(binding))
    return subjects
