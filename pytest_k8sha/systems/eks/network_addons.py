"""The Amazon VPC CNI: its kinds that can override NetworkPolicies, and its limit on addresses."""

from pytest_k8sha.extension import NetworkAddon
from pytest_k8sha.models.network.addons import FIREWALL
from pytest_k8sha.systems.eks.pod_addresses import shortages

NETWORK_ADDONS = [
    NetworkAddon(
        "vpcresources.k8s.aws", {"SecurityGroupPolicy": FIREWALL}, address_shortages=shortages
    )
]
