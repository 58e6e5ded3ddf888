"""Support for Flux as a federation engine. The system ``gitops`` recognizes the objects that Flux applies."""

from pytest_k8sha.extension import AddOn, Lazy, LintSupport, ReadRule, System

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
        AddOn(rebuild_support=Lazy.part(".rebuild:REBUILD_SUPPORT")),
        Lazy("Check", ".checks:CHECKS"),
        Lazy("FederationEngine", ".federation_engines:FEDERATION_ENGINES"),
        Lazy("LintRules", ".lint_rules:LINT_RULES"),
        LintSupport(resource_fields=Lazy.part(".resource_fields:RESOURCE_FIELDS")),
    ],
)
