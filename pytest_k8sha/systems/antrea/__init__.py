"""Support for Antrea."""

from pytest_k8sha.extension import ReadRule, System

SYSTEM = System(
    "Antrea",
    __name__,
    reads=[
        ReadRule(
            "crd.antrea.io",
            ["clusternetworkpolicies", "networkpolicies"],
            ["availability", "tenancy"],
        )
    ],
)
