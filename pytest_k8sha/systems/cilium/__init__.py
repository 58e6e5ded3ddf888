"""Support for Cilium."""

from pytest_k8sha.extension import AddOn, Lazy, ReadinessRule, ReadRule, System

SYSTEM = System(
    "Cilium",
    __name__,
    reads=[
        ReadRule("cilium.io", ["ciliumclusterwidenetworkpolicies", "ciliumnetworkpolicies"], ["tenancy"]),
        ReadRule("cilium.io", ["ciliumendpoints", "ciliumnodes"], ["availability"]),
        ReadRule("cilium.io", ["ciliumloadbalancerippools", "ciliumnodes", "ciliumpodippools"], ["failover"]),
    ],
    namespaces=["cilium"],
    provides=[
        AddOn(readiness_rules=[ReadinessRule("cilium.io", ["CiliumNetworkPolicy", "CiliumClusterwideNetworkPolicy"])]),
        Lazy("Check", ".checks:CHECKS"),
        Lazy("ConfigFormat", ".config_formats:CONFIG_FORMATS"),
        Lazy("LintRules", ".lint_rules:LINT_RULES"),
        Lazy("NetworkAddon", ".network_addons:NETWORK_ADDONS"),
        Lazy("PassiveResources", ".passive_resources:PASSIVE_RESOURCES"),
        Lazy("RangeSource", ".address_ranges:ADDRESS_RANGES"),
    ],
)
