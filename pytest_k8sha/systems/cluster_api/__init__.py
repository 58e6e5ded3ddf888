"""Support for Cluster API."""

from pytest_k8sha.extension import AddOn, ReadRule, System

GROUP = "cluster.x-k8s.io"
CONTROL_PLANE_GROUP = f"controlplane.{GROUP}"

SYSTEM = System(
    "Cluster API",
    __name__,
    reads=[
        ReadRule(
            GROUP,
            ["clusters", "machinedeployments", "machinehealthchecks"],
            ["tenancy", "availability"],
        ),
        ReadRule(CONTROL_PLANE_GROUP, ["kubeadmcontrolplanes"], ["tenancy", "availability"]),
    ],
    namespaces=[
        "capi-system",
        "capi-kubeadm-bootstrap-system",
        "capi-kubeadm-control-plane-system",
    ],
    provides=[AddOn(early_deletions=[(GROUP, "clusters")])],
)
