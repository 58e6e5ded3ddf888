"""Support for Argo Rollouts."""

from pytest_k8sha.extension import AddOn, DriftRule, Lazy, ReadRule, System

_DRIFT = DriftRule(
    annotations=("rollout.argoproj.io/revision", "rollout.argoproj.io/workload-generation"),
    kinds=(("argoproj.io", "Rollout"),),
)

SYSTEM = System(
    "Argo Rollouts",
    __name__,
    reads=[ReadRule("argoproj.io", ["rollouts"], ["availability"])],
    provides=[
        AddOn(
            drift_rules=[_DRIFT],
            readiness_rules=Lazy.part(".readiness_rules:READINESS_RULES"),
            template_hash_labels=["rollouts-pod-template-hash"],
        )
    ],
)
