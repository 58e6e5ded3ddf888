"""Support for Cluster Autoscaler."""

from pytest_k8sha.extension import AddOn, Lazy, System

PRIORITIES = "cluster-autoscaler-priority-expander"

SYSTEM = System(
    "Cluster Autoscaler",
    __name__,
    provides=[
        AddOn(node_bound_pods=Lazy.part(".node_bound_pods:NODE_BOUND_PODS")),
        Lazy("LintRules", ".lint_rules:LINT_RULES"),
        Lazy("NodeAutoscaler", ".node_autoscalers:NODE_AUTOSCALERS"),
    ],
)
