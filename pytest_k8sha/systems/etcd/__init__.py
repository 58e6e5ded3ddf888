"""Support for etcd: the health of its members, its snapshots, and restores."""

from pytest_k8sha.extension import Lazy, StorageSystem, System

SYSTEM = System(
    "etcd",
    __name__,
    provides=[
        StorageSystem(datastore_backups=Lazy.part(".datastore_backups:DATASTORE_BACKUPS")),
        Lazy("Check", ".checks:CHECKS"),
    ],
)
