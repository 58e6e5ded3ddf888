"""Support for MetalLB."""

from pytest_k8sha.extension import Lazy, ReadRule, System

SYSTEM = System(
    "MetalLB",
    __name__,
    reads=[ReadRule("metallb.io", ["bgpadvertisements", "ipaddresspools", "l2advertisements"], ["failover"])],
    namespaces=["metallb-system"],
    provides=[
        Lazy("Check", ".checks:CHECKS"),
        Lazy("LintRules", ".lint_rules:LINT_RULES"),
        Lazy("PassiveResources", ".passive_resources:PASSIVE_RESOURCES"),
        Lazy("RangeSource", ".address_ranges:ADDRESS_RANGES"),
    ],
)
