"""Support for vcluster."""

from pytest_k8sha.extension import Lazy, System

SYSTEM = System(
    "vcluster",
    __name__,
    provides=[
        Lazy("Check", ".checks:CHECKS"),
        Lazy("ConfigFormat", ".config_formats:CONFIG_FORMATS"),
        Lazy("LintRules", ".lint_rules:LINT_RULES"),
        Lazy("TenancyModel", ".tenancy_models:TENANCY_MODELS"),
    ],
)
