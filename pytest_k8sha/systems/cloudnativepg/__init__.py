"""Support for CloudNativePG."""

from pytest_k8sha.extension import AddOn, DatabaseSystem, Lazy, ReadRule, StorageSystem, System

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
    provides=[
        AddOn(rebuild_support=Lazy.part(".rebuild:REBUILD_SUPPORT")),
        DatabaseSystem(
            replica_readers=Lazy.part(".replicas:REPLICA_READERS"),
            families=Lazy.part(".postgres_families:POSTGRES_FAMILIES"),
            switchover_kinds=[("postgresql.cnpg.io", "Cluster")],
        ),
        StorageSystem(backup_tools=Lazy.part(".backup_tools:BACKUP_TOOLS")),
        Lazy("Check", ".checks:CHECKS"),
        Lazy("WorkloadOperator", ".workload_operators:WORKLOAD_OPERATORS"),
    ],
)
