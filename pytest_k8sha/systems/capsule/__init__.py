"""Support for Capsule."""

from pytest_k8sha.extension import AddOn, ReadRule, System

GROUP = "capsule.clastix.io"
API_VERSION = f"{GROUP}/v1beta2"
TENANT_LABELS = ("capsule.clastix.io/tenant", "projectcapsule.dev/tenant")
CREATED_BY = "projectcapsule.dev/created-by"

SYSTEM = System(
    "Capsule",
    __name__,
    reads=[
        ReadRule(GROUP, ["capsuleconfigurations", "globaltenantresources", "tenants"], ["tenancy"])
    ],
    provides=[AddOn(namespaces=["capsule-system"], background_deletions=[(GROUP, "tenants")])],
)
