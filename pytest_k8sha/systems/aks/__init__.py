"""Support for Azure Kubernetes Service."""

from pytest_k8sha.extension import AddOn, ManagedService, System

AKS = ManagedService("AKS", "kubernetes.azure.com/agentpool")

SYSTEM = System(
    "Azure Kubernetes Service",
    __name__,
    provides=[
        AddOn(managed_namespaces=["aks-istio-*", "app-routing-system"], managed_services=[AKS])
    ],
)
