"""The kinds of OpenShift SDN that can override NetworkPolicies."""

from pytest_k8sha.rules.tenancy.network.addons import EGRESS_FIREWALL, NetworkAddon

NETWORK_ADDONS = [NetworkAddon("network.openshift.io", {"EgressNetworkPolicy": EGRESS_FIREWALL})]
