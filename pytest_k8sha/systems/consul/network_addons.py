"""The kinds of Consul that can override NetworkPolicies."""

from pytest_k8sha.extension import NetworkAddon
from pytest_k8sha.models.network.addons import MESH_WIDE

NETWORK_ADDONS = [NetworkAddon("consul.hashicorp.com", {"ServiceIntentions": MESH_WIDE})]
