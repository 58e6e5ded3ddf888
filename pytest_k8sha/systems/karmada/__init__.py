"""Support for Karmada."""

from pytest_k8sha.extension import AddOn, DriftRule, Lazy, LintSupport, ReadRule, System

POLICIES = [
    "propagationpolicies",
    "clusterpropagationpolicies",
    "overridepolicies",
    "clusteroverridepolicies",
    "clustertaintpolicies",
]
_DRIFT = DriftRule(
    labels=("work.karmada.io/permanent-id",),
    annotations=(
        "work.karmada.io/name",
        "work.karmada.io/namespace",
        "resourcetemplate.karmada.io/managed-labels",
        "resourcetemplate.karmada.io/managed-annotations",
    ),
)

SYSTEM = System(
    "Karmada",
    __name__,
    reads=[
        ReadRule("cluster.karmada.io", ["clusters"], ["failover"]),
        ReadRule("policy.karmada.io", POLICIES, ["failover"]),
        ReadRule("work.karmada.io", ["resourcebindings", "clusterresourcebindings"], ["failover"]),
    ],
    provides=[
        AddOn(drift_rules=[_DRIFT]),
        Lazy("LintRules", ".failover_rules:LINT_RULES"),
        LintSupport(described_groups=["policy.karmada.io"]),
    ],
)
