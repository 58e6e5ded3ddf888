"""Support for Rancher."""

from pytest_k8sha.extension import AddOn, LintSupport, ReadRule, ReleaseKind, System

GROUP = "management.cattle.io"
API_VERSION = f"{GROUP}/v3"
QUOTA_LABEL = "resourcequota.management.cattle.io/default-resource-quota"
"""The label of the ResourceQuota and the LimitRange that a namespace gets from its project."""

SYSTEM = System(
    "Rancher",
    __name__,
    reads=[ReadRule(GROUP, ["projects"], ["tenancy"])],
    provides=[
        AddOn(namespaces=["cattle-*", "fleet-*"]),
        LintSupport(release_kinds=[ReleaseKind("helm.cattle.io", "HelmChart")]),
    ],
)
