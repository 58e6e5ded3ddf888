"""Support for Zalando's Postgres Operator."""

from pytest_k8sha.extension import DatabaseSystem, Lazy, System

SYSTEM = System(
    "Zalando's Postgres Operator",
    __name__,
    provides=[
        DatabaseSystem(families=Lazy.part(".postgres_families:POSTGRES_FAMILIES")),
        Lazy("WorkloadOperator", ".workload_operators:WORKLOAD_OPERATORS"),
    ],
)
