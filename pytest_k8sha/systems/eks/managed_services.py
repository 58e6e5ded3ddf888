"""How to recognize a control plane that EKS runs."""

from pytest_k8sha.faults.probes.managed_control_plane import ManagedService

EKS = ManagedService("EKS", "eks.amazonaws.com/nodegroup", "-eks-", api_servers=2)

MANAGED_SERVICES = [EKS]
