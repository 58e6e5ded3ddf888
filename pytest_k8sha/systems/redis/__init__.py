"""Support for Redis and Valkey."""

from pytest_k8sha.extension import DatabaseSystem, Lazy, System

SYSTEM = System(
    "Redis", __name__, provides=[DatabaseSystem(engines=Lazy.part(".database:DATABASE_ENGINES"))]
)
