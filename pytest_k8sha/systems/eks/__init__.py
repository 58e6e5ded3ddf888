"""Support for Amazon EKS."""

from pytest_k8sha.extension import AddOn, Lazy, ManagedService, ReadRule, System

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
    provides=[
        AddOn(
            managed_services=[EKS],
            object_managers=Lazy.part(".object_managers:OBJECT_MANAGERS"),
            usage_support=Lazy.part(".usage_support:USAGE_SUPPORT"),
        ),
        Lazy("NetworkAddon", ".network_addons:NETWORK_ADDONS"),
    ],
)
