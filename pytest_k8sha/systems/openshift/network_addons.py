"""The kinds of OpenShift SDN that can override NetworkPolicies."""

from pytest_k8sha.extension import NetworkAddon
from pytest_k8sha.models.network.addons import EGRESS_FIREWALL

NETWORK_ADDONS = [NetworkAddon("network.openshift.io", {"EgressNetworkPolicy": EGRESS_FIREWALL})]
