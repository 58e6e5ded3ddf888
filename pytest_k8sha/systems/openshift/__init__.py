"""Support for OpenShift."""

from pytest_k8sha.extension import Lazy, ReadRule, System

SYSTEM = System(
    "OpenShift",
    __name__,
    reads=[ReadRule("network.openshift.io", ["egressnetworkpolicies"], ["tenancy"])],
    provides=[
        Lazy("DefaultPermissions", ".default_permissions:DEFAULT_PERMISSIONS"),
        Lazy("ManagedNamespace", ".managed_namespaces:MANAGED_NAMESPACES"),
        Lazy("NetworkAddon", ".network_addons:NETWORK_ADDONS"),
        Lazy("NodeBoundPods", ".node_bound_pods:NODE_BOUND_PODS"),
        Lazy("PublicBindings", ".public_bindings:PUBLIC_BINDINGS"),
    ],
)
