"""Support for kcp."""

from pytest_k8sha.extension import ReadRule, System

WORKSPACE = ("tenancy.kcp.io", "Workspace")
API_BINDING = ("apis.kcp.io", "APIBinding")

SYSTEM = System(
    "kcp",
    __name__,
    reads=[
        ReadRule(WORKSPACE[0], ["workspaces"], ["tenancy"]),
        ReadRule(API_BINDING[0], ["apibindings"], ["tenancy"]),
    ],
)
