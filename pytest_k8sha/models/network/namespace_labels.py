"""Namespace labels that a tenant can change. A rule that selects namespaces by such a label admits that tenant."""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from itertools import product
from typing import TYPE_CHECKING

from pytest_k8sha.core.errors import K8shaError
from pytest_k8sha.core.kubernetes.well_known_labels import NAMESPACE_NAME
from pytest_k8sha.models.rbac.access_types import Pair, Rule
from pytest_k8sha.models.rbac.rbac_rules import RbacRules
from pytest_k8sha.models.rbac.rule_comparison import allows
from pytest_k8sha.models.tenants.discovery.namespace_owners import is_managed_label

if TYPE_CHECKING:
    from pytest_k8sha.clusters.cluster import ConnectedCluster
    from pytest_k8sha.models.network.admin import AdminIngress, AdminPolicy
    from pytest_k8sha.models.network.policy import EgressRule, IngressRule, Policy, Selector
    from pytest_k8sha.models.tenants.tenant import Persona, Tenant


def is_protected(key: str) -> bool:
    """Returns whether the API server or a namespace manager controls a namespace label."""
    return key == NAMESPACE_NAME or is_managed_label(key)


def selectors(policies: Iterable[Policy], admin: Iterable[AdminPolicy]) -> list[Selector]:
    """The namespace selectors of ingress rules that use a label that is not protected."""
    rules: list[IngressRule | EgressRule | AdminIngress] = []
    for policy in policies:
        rules += policy.rules("Ingress")
    for admin_policy in admin:
        rules += admin_policy.spec.ingress

    found = []
    for rule in rules:
        for peer in rule.peers:
            selector = peer.namespace_selector
            if selector and not all(is_protected(key) for key in selector.keys):
                found.append(selector)
    return found


def writers(cluster: ConnectedCluster, tenants: Sequence[Tenant]) -> dict[str, str]:
    """Maps each namespace to a user of its tenant who may update it or create another. Empty if RBAC cannot be read."""
    found = {}
    try:
        rbac = RbacRules.of_cluster(cluster)
        for tenant in tenants:
            # Of several, the first is named, and personas come before service accounts.
            for persona, namespace in product(reversed(tenant.people()), tenant.namespaces):
                if _may_label(rbac, persona, namespace):
                    found[namespace] = str(persona)
    except K8shaError:
        return {}
    return found


def _may_label(rbac: RbacRules, persona: Persona, namespace: str) -> bool:
    """Whether a persona may create a namespace with any labels, or update this one."""
    if allows(map(Rule.of, rbac.of(*persona.identity, "")), Pair("create", "", "namespaces")):
        return True

    # A RoleBinding in a namespace also applies to the Namespace object itself.
    rules = [Rule.of(rule) for rule in rbac.of(*persona.identity, namespace)]
    return any(
        allows(rules, Pair(verb, "", "namespaces", name=namespace)) for verb in ("patch", "update")
    )
