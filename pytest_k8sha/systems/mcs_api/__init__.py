"""Support for Multi-Cluster Services API."""

from pytest_k8sha.extension import ReadRule, System

SYSTEM = System(
    "Multi-Cluster Services API",
    __name__,
    reads=[
        ReadRule("about.k8s.io", ["clusterproperties"], ["failover"]),
        ReadRule("multicluster.x-k8s.io", ["serviceexports", "serviceimports"], ["failover"]),
    ],
)
