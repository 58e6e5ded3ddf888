"""Support for Google Kubernetes Engine."""

from pytest_k8sha.extension import Lazy, ReadRule, System

SYSTEM = System(
    "Google Kubernetes Engine",
    __name__,
    reads=[ReadRule("networking.gke.io", ["fqdnnetworkpolicies"], ["tenancy"])],
    provides=[
        Lazy("AddOnNamespace", ".add_on_namespaces:ADD_ON_NAMESPACES"),
        Lazy("ManagedNamespace", ".managed_namespaces:MANAGED_NAMESPACES"),
        Lazy("ManagedService", ".managed_services:MANAGED_SERVICES"),
        Lazy("NetworkAddon", ".network_addons:NETWORK_ADDONS"),
        Lazy("NodeBoundPods", ".node_bound_pods:NODE_BOUND_PODS"),
    ],
)
