"""Support for CSI volume snapshots."""

from pytest_k8sha.extension import Lazy, ReadRule, System

SYSTEM = System(
    "CSI volume snapshots",
    __name__,
    reads=[ReadRule("snapshot.storage.k8s.io", ["*"], ["restore"])],
    provides=[
        Lazy("Check", ".checks:CHECKS"),
        Lazy("ClaimSource", ".claim_sources:CLAIM_SOURCES"),
        Lazy("ReadinessRule", ".readiness_rules:READINESS_RULES"),
    ],
)
