"""The rules of this package for Kubernetes' own kinds."""

from pytest_k8sha.rules.lint.system_rules import LintRules
from pytest_k8sha.rules.lint.tenants import definitions, limits, peers, roles

TENANT_RULES = LintRules(
    objects={
        ("", "ResourceQuota"): limits.resource_quota,
        ("", "LimitRange"): limits.limit_range,
        ("", "Namespace"): limits.pod_security,
        ("networking.k8s.io", "NetworkPolicy"): peers.network_policy,
        ("rbac.authorization.k8s.io", "RoleBinding"): roles.role_binding,
        ("rbac.authorization.k8s.io", "Role"): roles.role_rules,
        ("rbac.authorization.k8s.io", "ClusterRole"): roles.role_rules,
        (definitions.GROUP, definitions.KIND): definitions.definition,
    }
)
