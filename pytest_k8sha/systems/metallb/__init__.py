"""Support for MetalLB."""

from pytest_k8sha.extension import Lazy, LintSupport, PassiveResources, ReadRule, System

_RESOURCES = ["bgpadvertisements", "ipaddresspools", "l2advertisements"]
_STATUSES = ["configurationstates", "servicebgpstatuses", "servicel2statuses"]

SYSTEM = System(
    "MetalLB",
    __name__,
    reads=[ReadRule("metallb.io", [*_RESOURCES, *_STATUSES], ["failover"])],
    namespaces=["metallb-system"],
    provides=[
        Lazy("Check", ".checks:CHECKS"),
        Lazy("LintRules", ".lint_rules:LINT_RULES"),
        LintSupport(
            passive_resources=[
                PassiveResources(kinds=("IPAddressPool", "L2Advertisement", "BGPAdvertisement"))
            ]
        ),
        Lazy("RangeSource", ".address_ranges:ADDRESS_RANGES"),
    ],
)
