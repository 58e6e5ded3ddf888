"""Where Longhorn keeps its backups and snapshots."""

from __future__ import annotations

from typing import TYPE_CHECKING

from pytest_k8sha.checks.restore.coverage.obstacles import missing_secret
from pytest_k8sha.checks.restore.coverage.stores import stores_of
from pytest_k8sha.extension import name_of, value_at
from pytest_k8sha.models.backups.objects import is_redacted
from pytest_k8sha.models.backups.tools import Store, Survives

if TYPE_CHECKING:
    from pytest_k8sha.extension import Object
    from pytest_k8sha.models.backups.claims import Claim
    from pytest_k8sha.models.backups.objects import ClusterObjects

_ENDPOINT_KEYS = {"s3": "AWS_ENDPOINTS", "azblob": "AZBLOB_ENDPOINT"}
"""For each scheme of a bucket, the key of the target's Secret that names another server than the cloud's."""
SNAPSHOTS = Store("snapshots of Longhorn", Survives.NOTHING, is_same_storage=True)


class Targets:
    """The BackupTarget of each Longhorn Volume."""

    def __init__(self, objects: ClusterObjects) -> None:
        self._targets = {name_of(obj): obj for obj in objects.list("longhorn.io", "BackupTarget")}
        self.volumes = {name_of(obj): obj for obj in objects.list("longhorn.io", "Volume")}

    def volume_of(self, claim: Claim) -> Object | None:
        return self.volumes.get(value_at(claim.volume, "spec.csi.volumeHandle"))

    def of(self, volume: Object | None) -> Object | None:
        return self._targets.get(value_at(volume, "spec.backupTargetName") or "default")


def store_of(objects: ClusterObjects, target: Object | None) -> Store:
    """Classifies a BackupTarget. It reads only the keys of its Secret."""
    if target is None:
        return Store("")

    namespace = target["metadata"]["namespace"]
    url = value_at(target, "spec.backupTargetURL") or ""
    scheme, _, rest = url.partition("://")
    if scheme not in _ENDPOINT_KEYS:
        return stores_of(objects).at_address(url, namespace)

    description = f"the bucket of BackupTarget {name_of(target)}"
    secret = value_at(target, "spec.credentialSecret")
    if not secret or is_redacted(secret):
        return Store(description)
    if not missing_secret(objects, namespace, secret, _ENDPOINT_KEYS[scheme]):
        return Store(f"{description}, whose server Secret {secret} may name")

    # The form is s3://BUCKET@REGION/PATH.
    region = rest.partition("@")[2].partition("/")[0] if scheme == "s3" else ""
    return stores_of(objects).in_cloud(description, region)


def snapshot_store(objects: ClusterObjects, claim: Claim, class_name: str) -> Store:
    """Classifies the CSI snapshots of a claim. Their class says whether they are backups. Without its name, all
    classes of the driver must agree."""
    driver = value_at(claim.volume, "spec.csi.driver")
    types = {
        value_at(obj, "parameters.type") or "bak"
        for obj in objects.list("snapshot.storage.k8s.io", "VolumeSnapshotClass")
        if obj.get("driver") == driver and class_name in {"", name_of(obj)}
    }
    if types == {"snap"}:
        return SNAPSHOTS
    if types != {"bak"}:
        return Store("snapshots or backups of Longhorn")

    targets = objects.shared(Targets)
    return store_of(objects, targets.of(targets.volume_of(claim)))
