"""Support for Kamaji."""

from pytest_k8sha.extension import ReadRule, System

GROUP = "kamaji.clastix.io"

SYSTEM = System(
    "Kamaji",
    __name__,
    reads=[ReadRule(GROUP, ["datastores", "tenantcontrolplanes"], ["tenancy", "availability"])],
    namespaces=["kamaji-system"],
)
