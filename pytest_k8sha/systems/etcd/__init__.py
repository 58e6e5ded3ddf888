"""Support for etcd: the health of its members, its snapshots, and restores."""

from pytest_k8sha.extension import Lazy, System

SYSTEM = System(
    "etcd",
    __name__,
    provides=[Lazy("Check", ".checks:CHECKS")],
)
