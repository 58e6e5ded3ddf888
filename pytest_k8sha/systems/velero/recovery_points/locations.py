"""Where a BackupStorageLocation keeps its backups."""

from __future__ import annotations

from typing import TYPE_CHECKING

from pytest_k8sha.checks.restore.coverage.stores import stores_of
from pytest_k8sha.extension import value_at
from pytest_k8sha.models.backups.objects import is_redacted
from pytest_k8sha.models.backups.tools import Store

if TYPE_CHECKING:
    from pytest_k8sha.extension import Object
    from pytest_k8sha.systems.velero.installation import Installation

_CLOUD_PROVIDERS = {"aws", "azure", "gcp"}


def store_of(velero: Installation, spec: Object) -> Store:
    """Classifies the storage location of a Backup's spec, or of a Schedule's template."""
    name = velero.location_name(spec)
    settings = value_at(velero.location(spec), "spec") or {}
    config = settings.get("config") or {}
    region = config.get("region") or ""
    unknown = Store("" if is_redacted(name) else f"BackupStorageLocation {velero.namespace}/{name}")

    stores = stores_of(velero.objects)
    endpoint = config.get("s3Url") or config.get("storeEndpoint")
    if endpoint:
        return stores.at_address(endpoint, velero.namespace, region)
    if str(settings.get("provider")).removeprefix("velero.io/") not in _CLOUD_PROVIDERS:
        return unknown

    bucket = value_at(settings, "objectStorage.bucket")
    is_named = bucket and not is_redacted(bucket)
    return stores.in_cloud(f"bucket {bucket}" if is_named else unknown.description, region)
