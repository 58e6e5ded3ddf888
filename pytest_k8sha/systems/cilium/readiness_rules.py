"""The kinds of Cilium that are ready as soon as they exist."""

from pytest_k8sha.clusters.verbs.custom_readiness import ReadinessRule

READINESS_RULES = [ReadinessRule("cilium.io", ["CiliumNetworkPolicy", "CiliumClusterwideNetworkPolicy"])]
