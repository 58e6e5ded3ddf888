"""Support for RKE2."""

from pytest_k8sha.extension import AddOn, Lazy, System

SYSTEM = System(
    "RKE2",
    __name__,
    provides=[AddOn(object_managers=Lazy.part(".object_managers:OBJECT_MANAGERS"))],
)
