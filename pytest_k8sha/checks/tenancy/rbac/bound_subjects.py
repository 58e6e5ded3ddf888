"""Checks the subjects bound in a tenant's namespaces, which may include users that no access review covers."""

from __future__ import annotations

from collections.abc import Sequence
from functools import cached_property
from typing import TYPE_CHECKING

from pytest_k8sha.checks.tenancy import controls
from pytest_k8sha.checks.tenancy.fixes.bindings import BindingFixes
from pytest_k8sha.checks.tenancy.rbac import public_bindings
from pytest_k8sha.checks.tenancy.rbac.member_permissions import MemberPermissions
from pytest_k8sha.core.catalogue.declaration import Cause, check
from pytest_k8sha.core.fix import Fix
from pytest_k8sha.core.grouping import grouped
from pytest_k8sha.core.kubernetes.objects import name_of
from pytest_k8sha.core.model import ObjectRef
from pytest_k8sha.core.safety.guard import CONNECTING
from pytest_k8sha.core.verdicts.judge import about
from pytest_k8sha.models.rbac.access import served_pairs
from pytest_k8sha.models.rbac.access_types import READING, Pair, Rule
from pytest_k8sha.models.rbac.rbac_public import PUBLIC_SUBJECTS, Roles, binding_name, binding_ref
from pytest_k8sha.models.rbac.rbac_rules import ACCOUNT, ACCOUNTS, allows_everything, subjects_of
from pytest_k8sha.models.rbac.rule_comparison import granted

if TYPE_CHECKING:
    from pytest_k8sha.api.cluster import Cluster
    from pytest_k8sha.core.verdicts.judge import Judge
    from pytest_k8sha.models.tenants.tenant import Tenant

RBAC = "rbac.authorization.k8s.io/v1"
RESERVED = ("system:", "eks:", "k3s-", "rke2-")
"""The prefixes of the users and groups that Kubernetes and its distributions have for their own components."""
SHOWN = 8

Bound = dict[str, list[ObjectRef]]
"""The bindings of each subject, by the name that the authorizer uses for it."""


@check(
    "TEN-ACC-010",
    "Only members of a tenant and the platform are bound in its namespaces",
    severity="high",
    impact="observe",
    why="A binding may name a user whom no access review covers: a contractor, a former colleague, the neighbour's "
    "developer under another name.",
    remedy="Remove the user from the binding, or name the user in the tenant's description.",
    controls=controls.ACCESS_CONTROL,
    causes=[Cause("excess-permissions")],
    on_copy="authorization",
    tags=["optional-subjects"],
)
def judge_members(judge: Judge, cluster: Cluster, tenants: Sequence[Tenant]) -> None:
    """Each subject of a tenant's RoleBindings must belong to the tenant or to the platform.

    Members of another tenant fail, and so do the public subjects that TEN-ACC-011 lists. The
    platform owns its service accounts, other `system:` names, and a cluster administrator that is
    bound in every tenant. Any other user or group is inconclusive until you add it to the tenant,
    as a persona or in `members` under `expects`. So is a member with permissions that no persona
    has, unless it is bound in every tenant. List the platform's other users and groups in the
    `members` of each tenant.

    A ClusterRoleBinding that gives a public subject access to namespaced resources fails too. One
    that lets an unknown user or group read Secrets or change such resources is inconclusive, unless
    it is a cluster administrator.
    """
    bound = {tenant.name: _subjects(cluster, tenant) for tenant in tenants}
    bound_everywhere: set[str] = set()
    if len(tenants) > 1:
        bound_everywhere = set.intersection(*map(set, bound.values()))

    cluster_wide = _ClusterBindings(cluster)
    # Being bound everywhere is no evidence: that is also true of a group of all developers.
    platform = bound_everywhere & cluster_wide.administrators if bound_everywhere else set()
    members = {tenant.name: _identities(tenant) for tenant in tenants}
    fixes = BindingFixes(cluster, tenants)

    for tenant in tenants:
        unknown: Bound = {}
        for subject, bindings in bound[tenant.name].items():
            identity = subject.partition(" ")[2]
            owner = _owner(identity, tenants, members, first=tenant)
            is_platform = subject in platform or identity.startswith("system:")

            if subject in PUBLIC_SUBJECTS or owner not in {None, tenant.name}:
                owners = [other for other in tenants if other.name == owner]
                _report_outsider(judge, tenant, subject, bindings, owners, fixes)
            elif owner is None and not is_platform:
                unknown[subject] = bindings

        own = {subject: unknown[subject] for subject in unknown if subject not in bound_everywhere}
        if own:
            _report_unknown(judge, tenant, own)
        for subject in sorted(unknown.keys() - own.keys()):
            _report_shared(judge, tenant, subject, unknown[subject])

        if not unknown:
            count = len(bound[tenant.name])
            judge.passed(tenant, f"{count} bound subjects belong to it or to the platform")

    shared = bound_everywhere | _declared_platform(cluster_wide, tenants)
    _judge_member_permissions(judge, cluster, tenants, shared)
    _judge_cluster_bindings(judge, cluster_wide, fixes)
    if len(tenants) > 1:
        _judge_cluster_wide_users(judge, cluster_wide, set().union(*members.values()))


class _ClusterBindings:
    """The ClusterRoleBindings and their roles. Each is read once, when it is first needed."""

    def __init__(self, cluster: Cluster) -> None:
        self._cluster = cluster

    @cached_property
    def bound(self) -> list[public_bindings.Bound]:
        return public_bindings.bound_subjects(self._cluster, "ClusterRoleBinding")

    @cached_property
    def roles(self) -> Roles:
        return public_bindings.roles_of(self._cluster)

    @cached_property
    def namespaced(self) -> list[Pair]:
        """The verbs of each namespaced resource."""
        return served_pairs(self._cluster.kinds, namespaced=True)

    @cached_property
    def administrators(self) -> set[str]:
        """The subjects that are allowed everything, so that no RoleBinding adds to that."""
        return {
            subject
            for binding, subject in self.bound
            if allows_everything(self.roles.of(binding) or {})
        }


def _declared_platform(cluster_wide: _ClusterBindings, tenants: Sequence[Tenant]) -> set[str]:
    """Returns the subjects of ClusterRoleBindings that all of several tenants list as members."""
    if len(tenants) < 2:
        return set()

    listed = set.intersection(*(set(tenant.expects.members) for tenant in tenants))
    bound = cluster_wide.bound if listed else []
    return {subject for _, subject in bound if subject.partition(" ")[2] in listed}


def _judge_member_permissions(
    judge: Judge, cluster: Cluster, tenants: Sequence[Tenant], platform: set[str]
) -> None:
    """Reports the members that have more permissions than the personas, because only personas are reviewed."""
    with_members = [tenant for tenant in tenants if tenant.expects.members]
    if not with_members:
        return

    platform_names = {subject.partition(" ")[2] for subject in platform}
    permissions = MemberPermissions(cluster, tenants)
    for tenant in with_members:
        members = [name for name in tenant.expects.members if name not in platform_names]
        for member, bindings in permissions.unreviewed(tenant, members).items():
            names = ", ".join(map(binding_name, bindings))
            about(judge, tenant).inconclusive(
                f"{tenant}: member {member}",
                f"has permissions that no persona has, through {names}, and they were not reviewed. If {member} "
                "belongs to the tenant, make it a persona in a mapping file (`k8sha tenants find`). A cluster "
                "administrator needs no RoleBinding: remove it from the tenant's RoleBindings and `members`",
            )


def _report_outsider(
    judge: Judge,
    tenant: Tenant,
    subject: str,
    bindings: list[ObjectRef],
    owners: Sequence[Tenant],
    fixes: BindingFixes,
) -> None:
    """Reports a subject that is public, or that belongs to another tenant (``owners``)."""
    if subject in PUBLIC_SUBJECTS:
        description = "that is everybody"
        cause = "public-subject"
    else:
        description = f"who belongs to tenant {owners[0].name}"
        cause = "foreign-subject"

    identity = subject.partition(" ")[2]
    personas = [p for owner in owners for p in owner.personas.values() if p.user == identity]
    names = ", ".join(map(str, bindings))
    ordered = sorted(bindings, key=str)
    removals = [fixes.for_subject(ref.namespace, ref.name, subject) for ref in bindings]

    holder = subject
    remedy = f"remove {subject} from {names}"
    if identity.startswith(ACCOUNT):
        # A controller often manages a second namespace, and stops working without its binding.
        holder = f"ServiceAccount {identity.removeprefix(ACCOUNT).replace(':', '/')}"
        remedy = (
            f"find out whether the pods of {holder} need this access, and if so, accept it with `k8sha accept`; "
            f"only otherwise remove the account from {names}"
        )

    judge.failed(
        f"{tenant}: {subject}",
        title=f"{holder} has access to {tenant} without belonging to it, through {{object}}",
        seen=f"{description}, has the permissions of {names}",
        remedy=remedy,
        code=f"{cause}:{','.join(map(str, ordered))}",
        about=tenant,
        related=[*ordered, *owners, *personas],
        namespace=bindings[0].namespace,
        fix=_combine_fixes(removals),
    )


def _report_unknown(judge: Judge, tenant: Tenant, unknown: Bound) -> None:
    """Reports the subjects that belong to no tenant and not to the platform, as far as is known."""
    listed = []
    for subject, bindings in unknown.items():
        listed.append(f"{subject} by {', '.join(map(str, bindings))}")

    rest = f"; and {len(listed) - SHOWN} more" if len(listed) > SHOWN else ""
    judge.inconclusive(
        tenant,
        f"it is not known whether these belong to it: {'; '.join(listed[:SHOWN])}{rest}. Delete the bindings, "
        "or add them to the tenant in a mapping file (`k8sha tenants find`), as `expects: {members: [NAME]}`",
    )


def _report_shared(judge: Judge, tenant: Tenant, subject: str, bindings: list[ObjectRef]) -> None:
    """Reports a subject that every tenant binds, and that none lists."""
    identity = subject.partition(" ")[2]
    names = ", ".join(map(str, bindings))
    about(judge, tenant).inconclusive(
        f"{tenant}: {subject}",
        f"is bound in every tenant, here by {names}. If it includes users of a tenant, bind each tenant's own users "
        "instead. If it belongs to the platform, add it to each tenant in a mapping file "
        f"(`k8sha tenants find`), as `expects: {{members: [{identity}]}}`",
    )


def _combine_fixes(fixes: Sequence[Fix | None]) -> Fix | None:
    """One fix for the bindings of a subject, if each has one."""
    parts = [fix for fix in fixes if fix]
    changes = tuple(change for fix in parts for change in fix.changes)
    if not all(fixes):
        return None
    return Fix(" ".join(fix.summary for fix in parts), changes)


def _judge_cluster_bindings(
    judge: Judge, cluster_wide: _ClusterBindings, fixes: BindingFixes
) -> None:
    """Reports public subjects of ClusterRoleBindings, which apply in every tenant's namespaces."""
    for binding, subject in cluster_wide.bound:
        if subject not in PUBLIC_SUBJECTS:
            continue

        grants = [
            grant
            for grant in cluster_wide.roles.grants(binding, subject)
            if any(map(Rule.of(grant.rule).matches, cluster_wide.namespaced))
        ]
        if grants:
            public_bindings.report_grant(judge, grants[0], fixes, grants[1:])


def _judge_cluster_wide_users(
    judge: Judge, cluster_wide: _ClusterBindings, members: set[str]
) -> None:
    """Reports the unknown users and groups that can do more than view the objects of every tenant."""
    for binding, subject in cluster_wide.bound:
        identity = subject.partition(" ")[2]
        is_known = identity.startswith(RESERVED) or identity in members
        if is_known or subject in cluster_wide.administrators:
            continue

        rules = [Rule.of(grant.rule) for grant in cluster_wide.roles.grants(binding, subject)]
        beyond_viewing = [pair for pair in cluster_wide.namespaced if not _only_views(pair)]
        allowed = granted(rules, beyond_viewing)
        if allowed:
            reference = binding_ref(binding)
            judge.inconclusive(
                f"{reference}: {subject}",
                f"may {allowed[0].verb} {allowed[0].what} in every tenant. If it includes users of a tenant, "
                "bind each tenant's own users in its namespaces instead. If it belongs to the platform, add it to "
                f"each tenant in a mapping file (`k8sha tenants find`), as `expects: {{members: [{identity}]}}`",
                about=reference,
            )


def _only_views(pair: Pair) -> bool:
    is_private = pair.resource == "secrets" or pair.subresource in CONNECTING
    return pair.verb in READING and not is_private


def _subjects(cluster: Cluster, tenant: Tenant) -> Bound:
    """Returns the subjects of the RoleBindings in the tenant's namespaces, such as ``Group developers``."""
    return grouped(
        (subject, ObjectRef("RoleBinding", name_of(binding), namespace, RBAC))
        for namespace in tenant.namespaces
        for binding in cluster.snapshot.current(RBAC, "RoleBinding", namespace)
        for subject in subjects_of(binding)
    )


def _identities(tenant: Tenant) -> set[str]:
    """Returns the users and groups of a tenant, without the groups that the API server adds to every user."""
    personas = [persona for persona in tenant.personas.values() if not persona.account]
    groups = {
        group for persona in personas for group in persona.groups if not group.startswith("system:")
    }
    return {*tenant.expects.members, *groups, *(persona.user for persona in personas)}


def _owner(
    identity: str, tenants: Sequence[Tenant], members: dict[str, set[str]], *, first: Tenant
) -> str | None:
    """Returns the tenant of a user, group or service account: ``first`` if several have it, None if none does."""
    for tenant in (first, *tenants):
        account_prefixes = tuple(f"{ACCOUNT}{name}:" for name in tenant.namespaces)
        account_groups = {f"{ACCOUNTS}{name}" for name in tenant.namespaces}
        if (
            identity in members[tenant.name]
            or identity.startswith(account_prefixes)
            or identity in account_groups
        ):
            return tenant.name
    return None
