"""Namespace labels that a tenant can change. A rule that selects namespaces by such a label admits that tenant."""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from dataclasses import replace
from typing import TYPE_CHECKING

from pytest_k8sha.core.errors import K8shaError
from pytest_k8sha.rules.tenancy.access import Pair, Rule
from pytest_k8sha.rules.tenancy.namespace_owners import is_managed_label
from pytest_k8sha.rules.tenancy.network.endpoints import Namespace
from pytest_k8sha.rules.tenancy.network.policy import NAME_LABEL, Policy, Selector
from pytest_k8sha.rules.tenancy.network.policy_gaps import matching_labels
from pytest_k8sha.rules.tenancy.rbac_rules import RbacRules

if TYPE_CHECKING:
    from pytest_k8sha.clusters.cluster import Cluster
    from pytest_k8sha.rules.tenancy.network.admin import AdminPolicy
    from pytest_k8sha.rules.tenancy.network.reachability import TenantPods
    from pytest_k8sha.rules.tenancy.tenant import Persona, Tenant

WRITES = (Pair("patch", "", "namespaces"), Pair("update", "", "namespaces"))
CREATE = Pair("create", "", "namespaces")


def is_protected(key: str) -> bool:
    """Returns whether the API server or a namespace manager controls a namespace label."""
    return key == NAME_LABEL or is_managed_label(key)


def selectors(policies: Iterable[Policy], admin: Iterable[AdminPolicy]) -> list[Selector]:
    """The namespace selectors of ingress rules that use a label that is not protected."""
    used = [
        peer.namespace_selector
        for policy in policies
        for rule in policy.rules("Ingress")
        for peer in rule.peers
    ]
    used += [
        peer.namespace_selector
        for policy in admin
        for rule in policy.spec.ingress
        for peer in rule.peers
    ]
    return [selector for selector in used if selector and not all(map(is_protected, selector.keys))]


def writers(cluster: Cluster, tenants: Sequence[Tenant]) -> dict[str, str]:
    """Maps each namespace to a user of its tenant who may update it or create another. Empty if RBAC cannot be read."""
    try:
        rbac = RbacRules.of_cluster(cluster)
        return {
            namespace: str(persona)
            for tenant in tenants
            for persona in reversed(tenant.people())
            for namespace in tenant.namespaces
            if _may_label(rbac, persona, namespace)
        }
    except K8shaError:
        return {}


def _may_label(rbac: RbacRules, persona: Persona, namespace: str) -> bool:
    cluster_wide, local = (
        map(Rule.of, rbac.of(persona.user, persona.groups, scope)) for scope in ("", namespace)
    )
    return any(rule.matches(CREATE) and not rule.names for rule in cluster_wide) or any(
        any(map(rule.matches, WRITES)) and (not rule.names or namespace in rule.names)
        for rule in local
    )


def relabelled(tenant: TenantPods, namespace: Namespace, used: Iterable[Selector]) -> TenantPods:
    """Returns the tenant with one variant of the namespace for each set of labels that a selector matches, and an
    unlabelled one, which a Deny rule may miss."""
    choices = [
        {},
        *(
            {**namespace.labels, **labels}
            for selector in used
            for labels in matching_labels(selector)
        ),
    ]
    protected = {key: value for key, value in namespace.labels.items() if is_protected(key)}
    variants = dict.fromkeys(
        Namespace(
            namespace.name,
            {key: value for key, value in labels.items() if not is_protected(key)} | protected,
        )
        for labels in choices
    )
    return replace(tenant, namespaces=tuple(variants), workloads=())
