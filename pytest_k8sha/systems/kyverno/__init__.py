"""Support for Kyverno."""

from pytest_k8sha.extension import Lazy, ReadRule, System

SYSTEM = System(
    "Kyverno",
    __name__,
    reads=[ReadRule("kyverno.io", ["clusterpolicies", "policies"], ["tenancy"])],
    namespaces=["kyverno"],
    provides=[
        Lazy("AdmissionEngine", ".admission_engines:ADMISSION_ENGINES"),
        Lazy("EnforcementSetting", ".enforcement_settings:ENFORCEMENT_SETTINGS"),
        Lazy("PassiveResources", ".passive_resources:PASSIVE_RESOURCES"),
    ],
)
