"""Support for CSI volume snapshots."""

from pytest_k8sha.extension import AddOn, Lazy, ReadRule, StorageSystem, System

SYSTEM = System(
    "CSI volume snapshots",
    __name__,
    reads=[ReadRule("snapshot.storage.k8s.io", ["*"], ["restore"])],
    provides=[
        AddOn(readiness_rules=Lazy.part(".readiness_rules:READINESS_RULES")),
        StorageSystem(claim_sources=Lazy.part(".claim_sources:CLAIM_SOURCES")),
        Lazy("Check", ".checks:CHECKS"),
    ],
)
