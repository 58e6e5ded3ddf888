"""Support for Gatekeeper."""

from pytest_k8sha.extension import AddOn, Lazy, LintSupport, PassiveResources, ReadRule, System

SYSTEM = System(
    "Gatekeeper",
    __name__,
    reads=[ReadRule("constraints.gatekeeper.sh", ["*"], ["tenancy"])],
    namespaces=["gatekeeper-system"],
    provides=[
        AddOn(
            enforcement_settings=["enforcementAction deny"],
            graceful_shutdowns=Lazy.part(".graceful_shutdowns:GRACEFUL_SHUTDOWNS"),
        ),
        Lazy("AdmissionEngine", ".admission_engines:ADMISSION_ENGINES"),
        Lazy("LintRules", ".lint_rules:LINT_RULES"),
        LintSupport(passive_resources=[PassiveResources(api_groups=("gatekeeper.sh",))]),
    ],
)
