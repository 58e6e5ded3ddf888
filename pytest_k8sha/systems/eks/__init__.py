"""Support for Amazon EKS."""

from pytest_k8sha.extension import Lazy, ReadRule, System

SYSTEM = System(
    "Amazon EKS",
    __name__,
    reads=[
        ReadRule("networking.k8s.aws", ["applicationnetworkpolicies", "clusternetworkpolicies"], ["tenancy"]),
        ReadRule("vpcresources.k8s.aws", ["securitygrouppolicies"], ["tenancy"]),
    ],
    provides=[
        Lazy("ManagedService", ".managed_services:MANAGED_SERVICES"),
        Lazy("NetworkAddon", ".network_addons:NETWORK_ADDONS"),
    ],
)
