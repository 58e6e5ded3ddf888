"""Finds the permissions of a tenant's members that no persona has. No access review covers them."""

from __future__ import annotations

from collections.abc import Collection, Sequence
from typing import TYPE_CHECKING

from pytest_k8sha.checks.tenancy.rbac import public_bindings
from pytest_k8sha.core.grouping import grouped
from pytest_k8sha.models.rbac.access_types import Rule
from pytest_k8sha.models.rbac.rbac_public import namespace_of, pairs_of_rule
from pytest_k8sha.models.rbac.rbac_rules import API_VERSION, RbacRules, subject_name
from pytest_k8sha.models.rbac.rule_comparison import (
    FORBIDDEN_IN_OWN_NAMESPACE,
    allows,
    granted,
)

if TYPE_CHECKING:
    from pytest_k8sha.api.cluster import Cluster
    from pytest_k8sha.core.kubernetes.objects import Object
    from pytest_k8sha.models.tenants.tenant import Tenant


class MemberPermissions:
    """Compares the bindings of members with those of the personas. Raises `RequestError`."""

    def __init__(self, cluster: Cluster, tenants: Sequence[Tenant]) -> None:
        self._rbac = RbacRules.of_cluster(cluster)
        self._roles = public_bindings.roles_of(cluster)
        self._tenant_namespaces = {name for tenant in tenants for name in tenant.namespaces}
        self._bindings = grouped(
            (subject_name(subject, namespace_of(binding)), binding)
            for kind in ("ClusterRoleBinding", "RoleBinding")
            for binding in cluster.snapshot.current(API_VERSION, kind)
            for subject in binding.get("subjects") or ()
        )

    def unreviewed(self, tenant: Tenant, members: Collection[str]) -> dict[str, list[Object]]:
        """Returns, by member, the bindings that could fail a check and that grant more than any persona has."""
        # Many members have the same role in the same namespace.
        exceeds: dict[tuple[str, str, str], bool] = {}
        found: dict[str, list[Object]] = {}
        for member in members:
            for binding in self._bindings.get(member, ()):
                key = namespace_of(binding), binding["roleRef"]["kind"], binding["roleRef"]["name"]
                if key not in exceeds:
                    exceeds[key] = self._exceeds_personas(tenant, binding)
                if exceeds[key]:
                    found.setdefault(member, []).append(binding)
        return found

    def _exceeds_personas(self, tenant: Tenant, binding: Object) -> bool:
        namespace = namespace_of(binding)
        role = self._roles.of(binding) or {}
        rules = role.get("rules") or ()

        if namespace in tenant.namespaces:
            permissions = granted([Rule.of(rule) for rule in rules], FORBIDDEN_IN_OWN_NAMESPACE)
        elif namespace in self._tenant_namespaces:
            # The subjects of that tenant are judged with it.
            return False
        else:
            listed = [pair for rule in rules for pair in pairs_of_rule(rule, rule["verbs"])]
            permissions = [pair for pair in listed if not pair.tolerable]

        held = [
            Rule.of(rule)
            for persona in tenant.personas.values()
            for rule in self._rbac.of(persona.user, persona.groups, namespace)
        ]
        return not all(allows(held, pair) for pair in permissions)
