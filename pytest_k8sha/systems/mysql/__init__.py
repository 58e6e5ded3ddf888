"""Support for MySQL."""

from pytest_k8sha.extension import DatabaseSystem, Lazy, System

SYSTEM = System(
    "MySQL",
    __name__,
    provides=[DatabaseSystem(engines=Lazy.part(".database_engines:DATABASE_ENGINES"))],
)
