"""Support for Amazon EKS."""

from pytest_k8sha.extension import AddOn, ManagedService, ReadRule, System

EKS = ManagedService("EKS", "eks.amazonaws.com/nodegroup", "-eks-", api_servers=2)

SYSTEM = System(
    "Amazon EKS",
    __name__,
    reads=[
        ReadRule(
            "networking.k8s.aws",
            ["applicationnetworkpolicies", "clusternetworkpolicies"],
            ["tenancy"],
        ),
        ReadRule("vpcresources.k8s.aws", ["securitygrouppolicies"], ["tenancy"]),
    ],
    provides=[AddOn(managed_services=[EKS])],
)
