"""Support for Helm."""

from pytest_k8sha.extension import Lazy, System

SYSTEM = System(
    "Helm",
    __name__,
    provides=[
        Lazy("DeploymentTool", ".charts:DEPLOYMENT_TOOLS"),
        Lazy("Check", "pytest_k8sha.charts.checks:CHECKS"),
        Lazy("Check", "pytest_k8sha.charts.real_pods.checks:CHECKS"),
    ],
)
