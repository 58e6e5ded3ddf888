"""Support for Flux as a federation engine. The system ``gitops`` recognizes the objects that Flux applies."""

from pytest_k8sha.extension import LintSupport, ReadRule, System

SYSTEM = System(
    "Flux",
    __name__,
    reads=[
        ReadRule("kustomize.toolkit.fluxcd.io", ["kustomizations"], ["failover", "restore"]),
        ReadRule("helm.toolkit.fluxcd.io", ["helmreleases"], ["failover", "restore"]),
        ReadRule("source.toolkit.fluxcd.io", ["gitrepositories"], ["failover", "restore"]),
        ReadRule(
            "source.toolkit.fluxcd.io",
            ["buckets", "helmrepositories", "ocirepositories"],
            ["restore"],
        ),
    ],
    provides=[
        LintSupport(described_groups=["kustomize.toolkit.fluxcd.io", "helm.toolkit.fluxcd.io"])
    ],
)
