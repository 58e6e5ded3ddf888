"""The MetalLB resources that create no pods or Services."""

from pytest_k8sha.rules.lint.custom_resources import PassiveResources

PASSIVE_RESOURCES = [PassiveResources(kinds=("IPAddressPool", "L2Advertisement", "BGPAdvertisement"))]
