"""Support for KEDA."""

from pytest_k8sha.extension import AddOn, Lazy, ReadRule, System

SYSTEM = System(
    "KEDA",
    __name__,
    reads=[ReadRule("keda.sh", ["scaledobjects"], ["availability"])],
    provides=[
        AddOn(namespaces=["keda"]),
        Lazy("WorkloadOperator", ".autoscaler_generators:OPERATOR"),
        Lazy("ManifestAutoscaler", ".manifest_autoscalers:MANIFEST_AUTOSCALERS"),
        Lazy("PassiveResources", ".passive_resources:PASSIVE_RESOURCES"),
    ],
)
