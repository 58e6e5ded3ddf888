"""The kinds of OVN-Kubernetes that can override NetworkPolicies."""

from pytest_k8sha.extension import NetworkAddon
from pytest_k8sha.models.network.addons import EGRESS_FIREWALL, FIREWALL

_KINDS = {
    "UserDefinedNetwork": FIREWALL,
    "ClusterUserDefinedNetwork": FIREWALL,
    "EgressFirewall": EGRESS_FIREWALL,
}

NETWORK_ADDONS = [NetworkAddon("k8s.ovn.org", _KINDS)]
