"""Support for PostgreSQL."""

from pytest_k8sha.extension import DatabaseSystem, Lazy, StorageSystem, System

SYSTEM = System(
    "PostgreSQL",
    __name__,
    provides=[
        DatabaseSystem(
            operators=Lazy.part(".database:DATABASE_OPERATORS"),
            engines=Lazy.part(".database:ENGINE"),
        ),
        StorageSystem(plan_sections=Lazy.part(".recovery.plan:RESTORE_PLAN_SECTIONS")),
        Lazy("Check", ".recovery.checks:CHECKS"),
    ],
)
