"""Support for Karmada."""

from pytest_k8sha.extension import Lazy, ReadRule, System

POLICIES = [
    "propagationpolicies",
    "clusterpropagationpolicies",
    "overridepolicies",
    "clusteroverridepolicies",
    "clustertaintpolicies",
]

SYSTEM = System(
    "Karmada",
    __name__,
    reads=[
        ReadRule("cluster.karmada.io", ["clusters"], ["failover"]),
        ReadRule("policy.karmada.io", POLICIES, ["failover"]),
        ReadRule("work.karmada.io", ["resourcebindings", "clusterresourcebindings"], ["failover"]),
    ],
    provides=[
        Lazy("Check", ".checks:CHECKS"),
        Lazy("DriftRule", ".drift_rules:DRIFT_RULES"),
        Lazy("FederationEngine", ".federation_engines:FEDERATION_ENGINES"),
        Lazy("LintRules", ".lint_rules:LINT_RULES"),
        Lazy("ResourceFields", ".resource_fields:RESOURCE_FIELDS"),
    ],
)
