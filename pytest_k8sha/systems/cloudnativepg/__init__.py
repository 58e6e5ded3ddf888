"""Support for CloudNativePG."""

from pytest_k8sha.extension import Lazy, ReadRule, System

SYSTEM = System(
    "CloudNativePG",
    __name__,
    reads=[ReadRule("postgresql.cnpg.io", ["backups", "clusters", "scheduledbackups"], ["availability"])],
    provides=[
        Lazy("Check", ".checks:CHECKS"),
        Lazy("PostgresFamily", ".postgres_families:POSTGRES_FAMILIES"),
        Lazy("SwitchoverKind", ".switchover_kinds:SWITCHOVER_KINDS"),
        Lazy("WorkloadOperator", ".workload_operators:WORKLOAD_OPERATORS"),
    ],
)
