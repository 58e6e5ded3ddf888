"""Support for Kamaji."""

from pytest_k8sha.extension import Lazy, ReadRule, System

GROUP = "kamaji.clastix.io"

SYSTEM = System(
    "Kamaji",
    __name__,
    reads=[ReadRule(GROUP, ["datastores", "tenantcontrolplanes"], ["tenancy", "availability"])],
    namespaces=["kamaji-system"],
    provides=[
        Lazy("Check", ".checks:CHECKS"),
        Lazy("LintRules", ".lint_rules:LINT_RULES"),
        Lazy("TenancyModel", ".tenancy_models:TENANCY_MODELS"),
    ],
)
