"""Support for OVN-Kubernetes."""

from pytest_k8sha.extension import ReadRule, System

SYSTEM = System(
    "OVN-Kubernetes",
    __name__,
    reads=[
        ReadRule(
            "k8s.ovn.org",
            ["clusteruserdefinednetworks", "egressfirewalls", "userdefinednetworks"],
            ["availability", "tenancy"],
        )
    ],
)
