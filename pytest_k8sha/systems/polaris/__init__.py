"""Support for the admission webhook of Polaris."""

from pytest_k8sha.extension import Lazy, ReadRule, System

WEBHOOK = "polaris.fairwinds.com"

SYSTEM = System(
    "Polaris",
    __name__,
    reads=[ReadRule("apps", ["deployments"], ["tenancy"])],
    provides=[
        Lazy("AddOnNamespace", ".add_on_namespaces:ADD_ON_NAMESPACES"),
        Lazy("Check", ".checks:CHECKS"),
        Lazy("EnforcementSetting", ".enforcement_settings:ENFORCEMENT_SETTINGS"),
        Lazy("ExemptingAnnotation", ".exempting_annotations:EXEMPTING_ANNOTATIONS"),
        Lazy("LintRules", ".lint_rules:LINT_RULES"),
    ],
)
