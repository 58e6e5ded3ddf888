"""Support for MetalLB."""

from pytest_k8sha.extension import LintSupport, PassiveResources, ReadRule, System

_RESOURCES = ["bgpadvertisements", "ipaddresspools", "l2advertisements"]
_STATUSES = ["configurationstates", "servicebgpstatuses", "servicel2statuses"]

SYSTEM = System(
    "MetalLB",
    __name__,
    reads=[ReadRule("metallb.io", [*_RESOURCES, *_STATUSES], ["failover"])],
    namespaces=["metallb-system"],
    provides=[
        LintSupport(
            passive_resources=[
                PassiveResources(kinds=("IPAddressPool", "L2Advertisement", "BGPAdvertisement"))
            ]
        )
    ],
)
