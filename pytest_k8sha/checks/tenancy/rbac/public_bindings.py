"""Checks the bindings whose subjects include everybody, or every pod of a namespace. They are only read."""

from __future__ import annotations

from collections.abc import Collection, Sequence
from typing import TYPE_CHECKING

from pytest_k8sha.checks.tenancy import controls
from pytest_k8sha.checks.tenancy.fixes.bindings import BindingFixes
from pytest_k8sha.checks.tenancy.rbac.permission_findings import responsible
from pytest_k8sha.core.catalogue.declaration import Cause, check
from pytest_k8sha.core.kubernetes.objects import Object, name_of
from pytest_k8sha.core.model import ObjectRef
from pytest_k8sha.lint.manifest_rules import tenancy_rules
from pytest_k8sha.models.rbac.rbac_public import (
    PUBLIC_SUBJECTS,
    Grant,
    Roles,
    account_namespace,
    binding_ref,
    namespace_of,
    pairs_of_rule,
)
from pytest_k8sha.models.rbac.rbac_rules import API_VERSION, subjects_of
from pytest_k8sha.models.workloads.namespaces import is_system

if TYPE_CHECKING:
    from pytest_k8sha.clusters.cluster import ConnectedCluster
    from pytest_k8sha.core.verdicts.judge import Judge
    from pytest_k8sha.models.tenants.tenant import Tenant

    Bound = tuple[Object, str]
    """A binding and one of its subjects."""


@check(
    "TEN-ACC-011",
    "Anonymous users, all users and all service accounts have only the default permissions",
    severity="critical",
    impact="observe",
    why="Anyone who can reach the API server is system:anonymous, every pod is in system:serviceaccounts, and on GKE "
    "every Google account is in system:authenticated.",
    remedy="Bind the users and service accounts that need the role by name, then remove the group from the binding.",
    controls=controls.ACCESS_CONTROL,
    on_manifests=tenancy_rules.public_subjects,
    causes=[Cause("excess-permissions")],
    reads=["serviceaccounts"],
    on_copy="authorization",
    tags=["public-access"],
)
def judge_public(judge: Judge, cluster: ConnectedCluster) -> None:
    """The check needs no tenants. It reads the RoleBindings and ClusterRoleBindings of these public
    subjects, with wildcards and aggregated roles:

    - `system:anonymous` and `system:unauthenticated`, even if anonymous authentication is turned
      off;
    - `system:authenticated`, `system:authenticated:oauth` and `system:serviceaccounts`;
    - in ClusterRoleBindings, the `default` service account and the group
      `system:serviceaccounts:NAMESPACE` of a namespace that is not a system namespace.
      `TEN-ACC-008` reports RoleBindings to these subjects if they belong to a tenant's namespace,
      and, in `k8sha lint`, for every namespace.

    Permissions are evaluated, not names, so a default binding fails once its role is widened. These
    pass:

    - API discovery, health checks, service account issuer discovery, and reviews of one's own
      identity and access;
    - reading StorageClasses and the other classes that tenants refer to;
    - kubeadm's `cluster-info`, and for authenticated users a ConfigMap that a RoleBinding publishes
      by name;
    - the defaults of OpenShift, and permissions for PodSecurityPolicies, such as the default
      binding of older EKS clusters.
    """
    cluster_wide = bound_subjects(cluster, "ClusterRoleBinding")
    public = [
        (b, s)
        for b, s in (*cluster_wide, *bound_subjects(cluster, "RoleBinding"))
        if s in PUBLIC_SUBJECTS
    ]
    if not judge.control(
        bool(public),
        "the bindings that were read include a default one for all users, such as system:discovery",
        remedy="check that the API server runs with the RBAC authorizer",
    ):
        return

    for binding, subject in cluster_wide:
        namespace = account_namespace(subject)
        if is_system(namespace):
            ref = binding_ref(binding)
            judge.skipped(f"{ref}: {subject}", f"{namespace} is a system namespace", about=ref)
        elif namespace:
            public.append((binding, subject))

    _judge_bindings(judge, roles_of(cluster), public, BindingFixes(cluster))


def judge_accounts_elsewhere(
    judge: Judge,
    cluster: ConnectedCluster,
    namespaces: Collection[str],
    tenants: Sequence[Tenant] = (),
) -> None:
    """The RoleBindings outside ``namespaces`` that name their default service accounts, or all their accounts."""
    tenant_namespaces = set(namespaces)
    elsewhere = [
        (binding, subject)
        for binding, subject in bound_subjects(cluster, "RoleBinding")
        if account_namespace(subject) in tenant_namespaces
        and binding["metadata"]["namespace"] not in tenant_namespaces
    ]
    if elsewhere:
        _judge_bindings(judge, roles_of(cluster), elsewhere, BindingFixes(cluster, tenants))


def bound_subjects(cluster: ConnectedCluster, kind: str) -> list[Bound]:
    """Returns each binding of a kind once for each of its subjects."""
    return [
        (b, subject)
        for b in cluster.snapshot.current(API_VERSION, kind)
        for subject in subjects_of(b)
    ]


def roles_of(cluster: ConnectedCluster) -> Roles:
    return Roles(
        cluster.snapshot.current(API_VERSION, "Role"),
        cluster.snapshot.current(API_VERSION, "ClusterRole"),
    )


def report_grant(
    judge: Judge, grant: Grant, fixes: BindingFixes, further: Sequence[Grant] = ()
) -> None:
    """Describes ``grant``. The ``further`` grants of the same binding and subject are only part of the cause code."""
    namespace = namespace_of(grant.binding)
    judge.failed(
        binding_ref(grant.binding),
        seen=grant.description,
        title=f"{{object}} {{grants|grant}} {grant.role} to {grant.subject}",
        remedy=grant.remedy,
        related=_related_namespaces(grant.subject),
        field="subjects",
        code=cause_code([grant, *further]),
        namespace=responsible(namespace, account_namespace(grant.subject)),
        fix=fixes.for_subject(namespace, name_of(grant.binding), grant.subject),
    )


def _judge_bindings(
    judge: Judge, roles: Roles, bound: Sequence[Bound], fixes: BindingFixes
) -> None:
    for binding, subject in bound:
        ref = binding_ref(binding)
        reference = binding["roleRef"]
        grants = roles.grants(binding, subject)
        if grants:
            report_grant(judge, grants[0], fixes, grants[1:])
        elif roles.of(binding) is None:
            reason = f"{reference['kind']} {reference['name']} does not exist, so {subject} gets nothing yet"
            judge.skipped(ref, reason, related=_related_namespaces(subject))
        else:
            judge.passed(
                ref,
                f"{subject} is granted only public information",
                related=_related_namespaces(subject),
            )


def _related_namespaces(subject: str) -> list[ObjectRef]:
    """The namespace whose service accounts the subject stands for, if any."""
    namespace = account_namespace(subject)
    if not namespace:
        return []
    return [ObjectRef.for_namespace(namespace)]


def cause_code(grants: Sequence[Grant]) -> str:
    """The code for all grants of one binding to one subject, so that any further permission is reported."""
    rules = []
    for grant in grants:
        resources = [pair.what for pair in pairs_of_rule(grant.rule, [""])]
        verbs = ",".join(sorted(grant.rule["verbs"]))
        targets = ",".join(sorted(resources or grant.rule["nonResourceURLs"]))
        rules.append(f"{verbs} {targets}")

    subject = grants[0].subject.partition(" ")[2]
    return f"public-binding:{subject}:{';'.join(dict.fromkeys(rules))}"
