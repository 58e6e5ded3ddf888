"""Support for Open Cluster Management."""

from pytest_k8sha.extension import LintSupport, ReadRule, System

_CLUSTER_RESOURCES = ["managedclusters", "managedclustersetbindings", "placements"]

SYSTEM = System(
    "Open Cluster Management",
    __name__,
    reads=[
        ReadRule("cluster.open-cluster-management.io", _CLUSTER_RESOURCES, ["failover"]),
        ReadRule(
            "work.open-cluster-management.io",
            ["manifestworkreplicasets", "manifestworks"],
            ["failover"],
        ),
    ],
    provides=[
        LintSupport(
            described_groups=[
                "cluster.open-cluster-management.io",
                "work.open-cluster-management.io",
            ]
        )
    ],
)
