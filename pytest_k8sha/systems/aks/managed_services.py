"""How to recognize a control plane that AKS runs."""

from pytest_k8sha.faults.probes.managed_control_plane import ManagedService

AKS = ManagedService("AKS", "kubernetes.azure.com/agentpool")

MANAGED_SERVICES = [AKS]
