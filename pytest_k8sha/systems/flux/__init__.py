"""Support for Flux as a federation engine. The system ``gitops`` recognizes the objects that Flux applies."""

from pytest_k8sha.extension import Lazy, LintSupport, ReadRule, System

SYSTEM = System(
    "Flux",
    __name__,
    reads=[
        ReadRule("kustomize.toolkit.fluxcd.io", ["kustomizations"], ["failover"]),
        ReadRule("helm.toolkit.fluxcd.io", ["helmreleases"], ["failover"]),
        ReadRule("source.toolkit.fluxcd.io", ["gitrepositories"], ["failover"]),
    ],
    provides=[
        Lazy("Check", ".checks:CHECKS"),
        Lazy("FederationEngine", ".federation_engines:FEDERATION_ENGINES"),
        Lazy("LintRules", ".lint_rules:LINT_RULES"),
        LintSupport(resource_fields=Lazy.part(".resource_fields:RESOURCE_FIELDS")),
    ],
)
