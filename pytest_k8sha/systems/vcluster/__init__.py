"""Support for vcluster."""

from pytest_k8sha.extension import Lazy, LintSupport, System

SYSTEM = System(
    "vcluster",
    __name__,
    provides=[
        Lazy("Check", ".checks:CHECKS"),
        LintSupport(config_formats=Lazy.part(".values:CONFIG_FORMATS")),
        Lazy("LintRules", ".lint_rules:LINT_RULES"),
        Lazy("TenancyModel", ".tenancy_models:TENANCY_MODELS"),
    ],
)
