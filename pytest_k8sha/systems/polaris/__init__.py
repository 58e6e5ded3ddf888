"""Support for the admission webhook of Polaris."""

from pytest_k8sha.extension import AddOn, Lazy, ReadRule, System

WEBHOOK = "polaris.fairwinds.com"

SYSTEM = System(
    "Polaris",
    __name__,
    reads=[ReadRule("apps", ["deployments"], ["tenancy"])],
    provides=[
        AddOn(
            namespaces=["polaris"],
            enforcement_settings=["severity danger"],
            exempting_annotations=Lazy.part(".exempting_annotations:EXEMPTING_ANNOTATIONS"),
        ),
        Lazy("Check", ".checks:CHECKS"),
        Lazy("LintRules", ".lint_rules:LINT_RULES"),
    ],
)
