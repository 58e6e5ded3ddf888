"""Support for KEDA."""

from pytest_k8sha.extension import Lazy, ReadRule, System

SYSTEM = System(
    "KEDA",
    __name__,
    reads=[ReadRule("keda.sh", ["scaledobjects"], ["availability"])],
    provides=[
        Lazy("AddOnNamespace", ".add_on_namespaces:ADD_ON_NAMESPACES"),
        Lazy("AutoscalerGenerator", ".autoscaler_generators:AUTOSCALER_GENERATORS"),
        Lazy("ManifestAutoscaler", ".manifest_autoscalers:MANIFEST_AUTOSCALERS"),
        Lazy("PassiveResources", ".passive_resources:PASSIVE_RESOURCES"),
    ],
)
