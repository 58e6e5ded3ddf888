"""The kinds of GKE that can override NetworkPolicies."""

from pytest_k8sha.extension import NetworkAddon, PolicyEffect

NETWORK_ADDONS = [
    NetworkAddon(
        "networking.gke.io", {"FQDNNetworkPolicy": PolicyEffect(("Egress",), external=True)}
    )
]
