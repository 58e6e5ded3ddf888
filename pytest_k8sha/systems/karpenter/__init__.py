"""Support for Karpenter."""

from pytest_k8sha.extension import ReadRule, System

SYSTEM = System(
    "Karpenter",
    __name__,
    reads=[ReadRule("karpenter.sh", ["nodeclaims", "nodepools"], ["availability", "failover"])],
)
