"""Support for MinIO Operator."""

from pytest_k8sha.extension import AddOn, Lazy, ReadRule, StorageSystem, System

SYSTEM = System(
    "MinIO Operator",
    __name__,
    reads=[ReadRule("minio.min.io", ["tenants"], ["availability"])],
    provides=[
        AddOn(namespaces=["minio"]),
        StorageSystem(ledger_stores=Lazy.part(".ledger_stores:LEDGER_STORES")),
    ],
)
