"""Support for k3s."""

from pytest_k8sha.extension import AddOn, Lazy, System

SYSTEM = System(
    "k3s", __name__, provides=[AddOn(object_managers=Lazy.part(".object_managers:OBJECT_MANAGERS"))]
)
