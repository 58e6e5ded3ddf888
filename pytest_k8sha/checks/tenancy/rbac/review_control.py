"""The positive control of the checks that rest on access reviews, and what they can judge without users."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from typing import TYPE_CHECKING, Any

from pytest_k8sha.checks.tenancy.requirements import everybody
from pytest_k8sha.core.errors import NotEvaluated, RequestError
from pytest_k8sha.models.rbac.rbac_public import pairs_of_rule
from pytest_k8sha.models.rbac.rbac_rules import ANONYMOUS, API_VERSION, RbacRules
from pytest_k8sha.models.tenants.discovery import bound_personas
from pytest_k8sha.models.tenants.guests.model import Guest
from pytest_k8sha.models.tenants.tenant import authorize

if TYPE_CHECKING:
    from pytest_k8sha.core.verdicts.judge import Judge
    from pytest_k8sha.models.tenants.tenant import Persona, Tenant


@dataclass(frozen=True)
class ReviewControl:
    """The result of the positive control: whose denials prove something."""

    users: bool
    """Whether a persona has access to its own namespace, so that the personas are the tenants' real users."""
    service_accounts: bool
    """Whether the server allows a service account what it should."""

    def covers(self, persona: Persona) -> bool:
        """Returns whether the reviews of this persona can be judged."""
        if self.users:
            return True
        return self.service_accounts and (bool(persona.account) or persona.user == ANONYMOUS)

    def require_users(self, judge: Judge, tenants: Sequence[Tenant]) -> None:
        """Raises `NotEvaluated` if only service accounts could be judged. A violation still fails the check."""
        if self.users or any(finding.is_inconclusive for finding in judge.findings):
            return

        reason = "no user or group has a RoleBinding in the namespace of a tenant"
        if _has_bound_users(tenants):
            reason = "no user or group with a RoleBinding is known to belong to one tenant"
        reason = f"{reason}, so only service accounts were checked"

        # After a violation, an error would mean that the check ended early.
        if any(finding.is_failed for finding in judge.findings):
            judge.skipped("users and groups", reason)
            return

        raise NotEvaluated(
            reason,
            remedy="if people have access to a tenant's namespaces, name one as a persona in a mapping file "
            "(`k8sha tenants find`)",
        )


def run(judge: Judge, tenants: Sequence[Tenant]) -> ReviewControl:
    """Runs the positive control, and records its failure.

    Tenants without users, as is usual with GitOps, do not fail it. A named user without any access does: the name is
    probably wrong, and a wrong name is denied everywhere.
    """
    has_users = not all(persona.account for _, persona in everybody(tenants))
    has_access = users_have_access(judge, tenants) if has_users else persona_has_access(tenants)
    if has_access:
        return ReviewControl(users=True, service_accounts=True)

    accounts = (person for tenant in tenants for person in tenant.people() if person.account)
    reviews_work = any(_may_review_itself(account) for account in accounts)
    if not has_users:
        judge.control(
            reviews_work,
            "an access review allows a service account what Kubernetes allows to every user",
            remedy="check that the ClusterRoleBinding system:basic-user exists",
        )
    return ReviewControl(users=False, service_accounts=reviews_work)


def users_have_access(judge: Judge, tenants: Sequence[Tenant]) -> bool:
    """The positive control of a check that needs users: some persona must have access to its own namespace."""
    return judge.control(
        persona_has_access(tenants),
        "a user of a tenant has access to the tenant's own namespace",
        remedy="in the mapping file, name a user or group that has a RoleBinding there",
    )


def persona_has_access(tenants: Sequence[Tenant]) -> bool:
    """Returns whether a review allows some persona a request in its own namespace.

    Guests whose pods do not run on the host need no permissions there, so one that every user has is enough.
    """
    personas = list(everybody(tenants))
    for tenant, persona in personas:
        allowed, _ = authorize(persona, "get", resource="configmaps", namespace=tenant.namespace)
        if allowed:
            return True

    # A narrow role, such as one that only reads logs, does not include ConfigMaps.
    for tenant, persona in personas:
        if not persona.account and has_bound_permission(tenant, persona):
            return True

    if all(isinstance(tenant, Guest) and not tenant.model.shares_nodes for tenant in tenants):
        return any(_may_review_itself(persona) for _, persona in personas)
    return False


def _may_review_itself(persona: Persona) -> bool:
    allowed, _ = authorize(
        persona, "create", group="authorization.k8s.io", resource="selfsubjectaccessreviews"
    )
    return allowed


def has_bound_permission(tenant: Tenant, persona: Persona) -> bool:
    """Returns whether a review confirms a permission that a RoleBinding gives the persona in its tenant."""
    for namespace, rule in _bound_rules(tenant, persona):
        first = next(pairs_of_rule(rule, rule["verbs"]))
        allowed, _ = authorize(persona, **vars(first), namespace=namespace)
        if allowed:
            return True
    return False


def _bound_rules(tenant: Tenant, persona: Persona) -> Iterator[tuple[str, dict[str, Any]]]:
    """Yields the rules that the persona has only in a namespace of its tenant, each with that namespace."""
    try:
        rbac = RbacRules.of_cluster(tenant.cluster)
    except RequestError:
        return

    # A binding to all authenticated users also matches a misspelt name.
    groups = [group for group in persona.groups if not group.startswith("system:")]
    everywhere = rbac.of(persona.user, groups, "")
    for namespace in tenant.namespaces:
        for rule in rbac.of(persona.user, groups, namespace):
            if rule.get("resources") and rule not in everywhere:
                yield namespace, rule


def _has_bound_users(tenants: Sequence[Tenant]) -> bool:
    """Returns whether a RoleBinding in the namespace of a tenant names a user or a group."""
    for tenant in tenants:
        for namespace in tenant.namespaces:
            bindings = tenant.cluster.snapshot.current(API_VERSION, "RoleBinding", namespace)
            if bound_personas.subjects(bindings):
                return True
    return False
