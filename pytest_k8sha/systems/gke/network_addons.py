"""The kinds of GKE that can override NetworkPolicies."""

from pytest_k8sha.rules.tenancy.network.addons import NetworkAddon, PolicyEffect

NETWORK_ADDONS = [NetworkAddon("networking.gke.io", {"FQDNNetworkPolicy": PolicyEffect(("Egress",), external=True)})]
