"""Support for Cilium."""

from pytest_k8sha.extension import (
    AddOn,
    Lazy,
    LintSupport,
    PassiveResources,
    ReadinessRule,
    ReadRule,
    System,
)

SYSTEM = System(
    "Cilium",
    __name__,
    reads=[
        ReadRule(
            "cilium.io",
            ["ciliumclusterwidenetworkpolicies", "ciliumnetworkpolicies"],
            ["availability", "restore", "tenancy"],
        ),
        ReadRule("cilium.io", ["ciliumendpoints", "ciliumnodes"], ["availability"]),
        ReadRule(
            "cilium.io",
            ["ciliumloadbalancerippools", "ciliumnodes", "ciliumpodippools"],
            ["failover"],
        ),
    ],
    namespaces=["cilium"],
    provides=[
        AddOn(
            readiness_rules=[
                ReadinessRule(
                    "cilium.io", ["CiliumNetworkPolicy", "CiliumClusterwideNetworkPolicy"]
                )
            ]
        ),
        LintSupport(
            passive_resources=[PassiveResources(api_groups=("cilium.io",))],
            config_formats=Lazy.part(".helm_values:CONFIG_FORMATS"),
        ),
    ],
)
