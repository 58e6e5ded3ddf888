"""How to recognize a control plane that GKE runs."""

from pytest_k8sha.faults.probes.managed_control_plane import ManagedService

GKE = ManagedService("GKE", "cloud.google.com/gke-nodepool", "-gke.")

MANAGED_SERVICES = [GKE]
