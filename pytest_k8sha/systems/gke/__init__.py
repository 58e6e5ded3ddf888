"""Support for Google Kubernetes Engine."""

from pytest_k8sha.extension import AddOn, ManagedService, ReadRule, System

GKE = ManagedService("GKE", "cloud.google.com/gke-nodepool", "-gke.")

SYSTEM = System(
    "Google Kubernetes Engine",
    __name__,
    reads=[ReadRule("networking.gke.io", ["fqdnnetworkpolicies"], ["tenancy"])],
    provides=[
        AddOn(
            namespaces=["gke-*"],
            managed_namespaces=["gke-managed-*", "gmp-system", "gmp-public", "gke-gmp-system"],
            managed_services=[GKE],
        )
    ],
)
