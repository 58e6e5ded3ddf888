"""The kinds of the Amazon VPC CNI that can override NetworkPolicies."""

from pytest_k8sha.extension import NetworkAddon
from pytest_k8sha.rules.tenancy.network.addons import FIREWALL

NETWORK_ADDONS = [NetworkAddon("vpcresources.k8s.aws", {"SecurityGroupPolicy": FIREWALL})]
