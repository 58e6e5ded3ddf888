"""Support for Argo CD and Flux."""

from pytest_k8sha.extension import Lazy, System

SYSTEM = System(
    "Argo CD and Flux",
    __name__,
    provides=[
        Lazy("AddOnNamespace", ".add_on_namespaces:ADD_ON_NAMESPACES"),
        Lazy("DeploymentTool", ".deployment_tools:DEPLOYMENT_TOOLS"),
        Lazy("DriftRule", ".drift_rules:DRIFT_RULES"),
        Lazy("ReadinessRule", ".readiness_rules:READINESS_RULES"),
        Lazy("ReleaseKind", ".release_kinds:RELEASE_KINDS"),
    ],
)
