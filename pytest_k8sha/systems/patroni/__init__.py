"""Support for Patroni."""

from pytest_k8sha.extension import DatabaseSystem, Lazy, System

SYSTEM = System(
    "Patroni",
    __name__,
    provides=[DatabaseSystem(families=Lazy.part(".postgres_families:POSTGRES_FAMILIES"))],
)
