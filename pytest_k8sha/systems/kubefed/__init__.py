"""Support for KubeFed."""

from pytest_k8sha.extension import Lazy, LintSupport, ReadRule, System

FEDERATED = [
    f"federated{plural}"
    for plural in (
        "deployments",
        "replicasets",
        "jobs",
        "services",
        "ingresses",
        "configmaps",
        "namespaces",
    )
]

SYSTEM = System(
    "KubeFed",
    __name__,
    reads=[
        ReadRule("core.kubefed.io", ["kubefedclusters", "kubefedconfigs"], ["failover"]),
        ReadRule("scheduling.kubefed.io", ["replicaschedulingpreferences"], ["failover"]),
        # A FederatedSecret contains its values.
        ReadRule("types.kubefed.io", FEDERATED, ["failover"]),
    ],
    provides=[LintSupport(resource_fields=Lazy.part(".resource_fields:RESOURCE_FIELDS"))],
)
