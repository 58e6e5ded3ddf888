"""Support for CloudNativePG."""

from pytest_k8sha.extension import DatabaseSystem, ReadRule, System

SYSTEM = System(
    "CloudNativePG",
    __name__,
    reads=[
        ReadRule("postgresql.cnpg.io", ["clusters"], ["failover"]),
        ReadRule(
            "postgresql.cnpg.io",
            ["backups", "clusters", "scheduledbackups"],
            ["availability", "restore"],
        ),
        ReadRule("barmancloud.cnpg.io", ["objectstores"], ["restore"]),
    ],
    provides=[DatabaseSystem(switchover_kinds=[("postgresql.cnpg.io", "Cluster")])],
)
