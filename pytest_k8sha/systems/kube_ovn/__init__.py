"""Support for Kube-OVN."""

from pytest_k8sha.extension import ReadRule, System

SYSTEM = System(
    "Kube-OVN",
    __name__,
    reads=[ReadRule("kubeovn.io", ["security-groups", "subnets"], ["availability", "tenancy"])],
)
