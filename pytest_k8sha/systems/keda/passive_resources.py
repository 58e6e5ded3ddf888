"""The KEDA resources that create no pods or Services."""

from pytest_k8sha.rules.lint.custom_resources import PassiveResources

PASSIVE_RESOURCES = [PassiveResources(api_groups=("keda.sh",))]
