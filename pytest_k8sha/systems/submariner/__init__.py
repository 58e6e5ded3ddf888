"""Support for Submariner."""

from pytest_k8sha.extension import Lazy, ReadRule, System

GROUP = "submariner.io"

SYSTEM = System(
    "Submariner",
    __name__,
    reads=[
        ReadRule(
            GROUP, ["brokers", "clusters", "endpoints", "gateways", "submariners"], ["failover"]
        )
    ],
    provides=[
        Lazy("Check", ".checks:CHECKS"),
        Lazy("LintRules", ".lint_rules:LINT_RULES"),
        Lazy("RangeSource", ".address_ranges:ADDRESS_RANGES"),
        Lazy("ServiceMesh", ".service_meshes:SERVICE_MESHES"),
    ],
)
