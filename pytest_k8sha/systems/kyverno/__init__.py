"""Support for Kyverno."""

from pytest_k8sha.extension import AddOn, LintSupport, PassiveResources, ReadRule, System

SYSTEM = System(
    "Kyverno",
    __name__,
    reads=[ReadRule("kyverno.io", ["clusterpolicies", "policies"], ["tenancy"])],
    namespaces=["kyverno"],
    provides=[
        AddOn(enforcement_settings=["failureAction Enforce"]),
        LintSupport(passive_resources=[PassiveResources(api_groups=("kyverno.io",))]),
    ],
)
