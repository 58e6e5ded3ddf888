"""Support for Velero."""

from pytest_k8sha.extension import Lazy, ReadRule, System

SYSTEM = System(
    "Velero",
    __name__,
    reads=[ReadRule("velero.io", ["*"], ["restore"])],
    provides=[
        Lazy("AddOnNamespace", ".add_on_namespaces:ADD_ON_NAMESPACES"),
        Lazy("Check", ".checks:CHECKS"),
        Lazy("IgnoredMetadata", ".ignored_metadata:IGNORED_METADATA"),
        Lazy("LintRules", ".lint_rules:LINT_RULES"),
        Lazy("RestorePlanSection", ".restore_plan_sections:RESTORE_PLAN_SECTIONS"),
        Lazy("RestorePlanValidator", ".restore_plan_validators:RESTORE_PLAN_VALIDATORS"),
    ],
)
