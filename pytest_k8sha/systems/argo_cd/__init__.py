"""Support for the ApplicationSets of Argo CD. The system ``gitops`` recognizes the objects that Argo CD applies."""

from pytest_k8sha.extension import AddOn, LintSupport, ReadRule, SingletonProgram, System

SYSTEM = System(
    "Argo CD ApplicationSet",
    __name__,
    reads=[ReadRule("argoproj.io", ["applications", "applicationsets"], ["failover", "restore"])],
    provides=[
        # Argo CD gives it an in-memory database.
        AddOn(singleton_programs=[SingletonProgram("dex", "rundex")]),
        LintSupport(described_groups=["argoproj.io"]),
    ],
)
