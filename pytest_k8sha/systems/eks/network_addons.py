"""The kinds of the Amazon VPC CNI that can override NetworkPolicies."""

from pytest_k8sha.rules.tenancy.network.addons import FIREWALL, NetworkAddon

NETWORK_ADDONS = [NetworkAddon("vpcresources.k8s.aws", {"SecurityGroupPolicy": FIREWALL})]
