"""Support for Argo Rollouts."""

from pytest_k8sha.extension import Lazy, ReadRule, System

SYSTEM = System(
    "Argo Rollouts",
    __name__,
    reads=[ReadRule("argoproj.io", ["rollouts"], ["availability"])],
    provides=[
        Lazy("DriftRule", ".drift_rules:DRIFT_RULES"),
        Lazy("ReadinessRule", ".readiness_rules:READINESS_RULES"),
        Lazy("TemplateHashLabel", ".template_hash_labels:TEMPLATE_HASH_LABELS"),
        Lazy("WorkloadKind", ".workload_kinds:WORKLOAD_KINDS"),
    ],
)
