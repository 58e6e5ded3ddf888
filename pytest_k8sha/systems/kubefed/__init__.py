"""Support for KubeFed."""

from pytest_k8sha.extension import LintSupport, ReadRule, System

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
    provides=[
        LintSupport(
            described_groups=[
                "types.kubefed.io",
                "core.kubefed.io",
                "scheduling.kubefed.io",
                "federation.k8s.io",
            ]
        )
    ],
)
