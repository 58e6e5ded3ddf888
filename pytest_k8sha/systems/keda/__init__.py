"""Support for KEDA."""

from pytest_k8sha.extension import AddOn, LintSupport, PassiveResources, ReadRule, System

SYSTEM = System(
    "KEDA",
    __name__,
    reads=[ReadRule("keda.sh", ["scaledobjects"], ["availability"])],
    provides=[
        AddOn(namespaces=["keda"]),
        LintSupport(passive_resources=[PassiveResources(api_groups=("keda.sh",))]),
    ],
)
