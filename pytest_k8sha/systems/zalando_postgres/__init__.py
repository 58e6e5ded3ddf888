"""Support for Zalando's Postgres Operator."""

from pytest_k8sha.extension import DatabaseSystem, Lazy, ReadRule, System

SYSTEM = System(
    "Zalando's Postgres Operator",
    __name__,
    reads=[ReadRule("acid.zalan.do", ["postgresqls"], ["failover"])],
    provides=[
        DatabaseSystem(
            replica_readers=Lazy.part(".replicas:REPLICA_READERS"),
            families=Lazy.part(".postgres_families:POSTGRES_FAMILIES"),
        ),
        Lazy("WorkloadOperator", ".workload_operators:WORKLOAD_OPERATORS"),
    ],
)
