"""Support for Cluster Autoscaler."""

from pytest_k8sha.extension import Lazy, System

SYSTEM = System(
    "Cluster Autoscaler",
    __name__,
    provides=[
        Lazy("LintRules", ".lint_rules:LINT_RULES"),
        Lazy("NodeAutoscaler", ".node_autoscalers:NODE_AUTOSCALERS"),
        Lazy("NodeBoundPods", ".node_bound_pods:NODE_BOUND_PODS"),
    ],
)
