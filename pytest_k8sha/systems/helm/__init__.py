"""Support for Helm."""

from pytest_k8sha.extension import Lazy, System

SYSTEM = System("Helm", __name__, provides=[Lazy("DeploymentTool", ".deployment_tools:DEPLOYMENT_TOOLS")])
