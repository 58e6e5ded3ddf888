"""Support for Azure Kubernetes Service."""

from pytest_k8sha.extension import Lazy, System

SYSTEM = System(
    "Azure Kubernetes Service",
    __name__,
    provides=[
        Lazy("ManagedNamespace", ".managed_namespaces:MANAGED_NAMESPACES"),
        Lazy("ManagedService", ".managed_services:MANAGED_SERVICES"),
    ],
)
