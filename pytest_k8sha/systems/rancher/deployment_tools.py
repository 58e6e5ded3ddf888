"""Names the project from which Rancher generates a ResourceQuota or LimitRange."""

from pytest_k8sha.extension import DeploymentTool, labels_of
from pytest_k8sha.systems.rancher import QUOTA_LABEL

DEPLOYMENT_TOOLS = [
    DeploymentTool(
        lambda obj: "Rancher's project of this namespace" if QUOTA_LABEL in labels_of(obj) else "",
        reconciles=True,
    )
]
