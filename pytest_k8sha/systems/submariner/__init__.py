"""Support for Submariner."""

from pytest_k8sha.extension import ReadRule, System

GROUP = "submariner.io"

SYSTEM = System(
    "Submariner",
    __name__,
    reads=[
        ReadRule(
            GROUP, ["brokers", "clusters", "endpoints", "gateways", "submariners"], ["failover"]
        )
    ],
)
