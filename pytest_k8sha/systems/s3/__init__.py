"""Support for S3 and compatible object stores."""

from pytest_k8sha.extension import Lazy, StorageSystem, System

SYSTEM = System(
    "S3", __name__, provides=[StorageSystem(dump_buckets=Lazy.part(".dump_buckets:DUMP_BUCKETS"))]
)
