"""Support for MongoDB."""

from pytest_k8sha.extension import DatabaseSystem, Lazy, System

SYSTEM = System(
    "MongoDB", __name__, provides=[DatabaseSystem(engines=Lazy.part(".dumps:DATABASE_ENGINES"))]
)
