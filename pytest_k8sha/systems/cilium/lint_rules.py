"""The rules of ``k8sha lint`` for Cilium."""

from pytest_k8sha.rules.lint.network_addons import RELEASE_KINDS, release_rule
from pytest_k8sha.rules.lint.system_rules import LintRules
from pytest_k8sha.systems.cilium import cluster_mesh, helm_values, policy_rules, settings, workload_rules

LINT_RULES = [
    LintRules(
        objects={
            ("", "ConfigMap"): settings.config_map_mistakes,
            ("", "Service"): cluster_mesh.service_mistakes,
            ("apps", "DaemonSet"): workload_rules.agent_mistakes,
            ("apps", "Deployment"): workload_rules.operator_mistakes,
            **{("cilium.io", kind): policy_rules.policy_mistakes for kind in policy_rules.KINDS},
            **dict.fromkeys(RELEASE_KINDS, release_rule("cilium", helm_values.value_mistakes)),
        }
    )
]
