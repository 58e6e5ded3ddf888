"""Support for the Hierarchical Namespace Controller."""

from pytest_k8sha.extension import AddOn, ReadRule, System

GROUP = "hnc.x-k8s.io"
API_VERSION = f"{GROUP}/v1alpha2"
INHERITED_FROM = f"{GROUP}/inherited-from"
"""The label of a propagated object that names the namespace of its source."""

_RESOURCES = [
    "hierarchicalresourcequotas",
    "hierarchyconfigurations",
    "hncconfigurations",
    "subnamespaceanchors",
]

SYSTEM = System(
    "Hierarchical Namespace Controller",
    __name__,
    reads=[ReadRule(GROUP, _RESOURCES, ["tenancy"])],
    provides=[AddOn(namespaces=["hnc-system"])],
)
