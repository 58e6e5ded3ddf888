"""A storage system as a plugin would add it."""

from collections.abc import Iterator
from typing import Any

from pytest_k8sha.core.settings import bundled
from pytest_k8sha.models.workloads.storage_health import StorageHealthRule

PLUGIN_CRDS = bundled("fixtures", "crds", "storage-systems.yaml")


def offline(pool: dict[str, Any]) -> Iterator[str]:
    state = (pool.get("status") or {}).get("pool_status")
    if state != "Online":
        yield f"it is {state or 'of unknown health'}"


POOLS = StorageHealthRule(
    "openebs.io/v1beta3", "DiskPool", "every pool is online", "see its node", offline
)
