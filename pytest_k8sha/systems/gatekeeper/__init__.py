"""Support for Gatekeeper."""

from pytest_k8sha.extension import Lazy, ReadRule, System

SYSTEM = System(
    "Gatekeeper",
    __name__,
    reads=[ReadRule("constraints.gatekeeper.sh", ["*"], ["tenancy"])],
    namespaces=["gatekeeper-system"],
    provides=[
        Lazy("AdmissionEngine", ".admission_engines:ADMISSION_ENGINES"),
        Lazy("EnforcementSetting", ".enforcement_settings:ENFORCEMENT_SETTINGS"),
        Lazy("GracefulShutdown", ".graceful_shutdowns:GRACEFUL_SHUTDOWNS"),
        Lazy("LintRules", ".lint_rules:LINT_RULES"),
        Lazy("PassiveResources", ".passive_resources:PASSIVE_RESOURCES"),
    ],
)
