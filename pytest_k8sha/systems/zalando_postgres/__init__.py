"""Support for Zalando's Postgres Operator."""

from pytest_k8sha.extension import Lazy, System

SYSTEM = System(
    "Zalando's Postgres Operator",
    __name__,
    provides=[
        Lazy("PostgresFamily", ".postgres_families:POSTGRES_FAMILIES"),
        Lazy("WorkloadOperator", ".workload_operators:WORKLOAD_OPERATORS"),
    ],
)
