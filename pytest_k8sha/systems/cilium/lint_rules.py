"""The rules of ``k8sha lint`` for Cilium."""

from pytest_k8sha.extension import LintRules
from pytest_k8sha.systems.cilium import (
    cluster_mesh,
    helm_values,
    policy_rules,
    settings,
    workload_rules,
)

LINT_RULES = [LintRules.of(settings, cluster_mesh, workload_rules, policy_rules, helm_values)]
