"""Where the mover of a ReplicationSource puts its copy. For restic and rclone, only a Secret says that."""

from __future__ import annotations

import base64
import configparser
from dataclasses import dataclass, field
from pathlib import PurePosixPath
from typing import TYPE_CHECKING

from pytest_k8sha.checks.restore.coverage.stores import port_of, stores_of
from pytest_k8sha.core.errors import K8shaError
from pytest_k8sha.models.backups.objects import is_redacted
from pytest_k8sha.models.backups.tools import Store

if TYPE_CHECKING:
    from pytest_k8sha.extension import Object
    from pytest_k8sha.models.backups.objects import ClusterObjects

_REMOTE_REPOSITORIES = ("s3:", "rest:", "sftp:", "gs:", "b2:", "azure:", "swift:")
_RCLONE_CLOUDS = {"s3", "b2", "azureblob", "google cloud storage", "drive", "dropbox", "onedrive"}


@dataclass(frozen=True)
class Destination:
    store: Store
    missing_secret: str = ""
    """The name of the mover's Secret, if that is known not to exist."""
    repository: str = field(default="", repr=False)
    """Equal for sources that share a restic repository. It may hold a password."""
    port: int = 0
    """The port to which the mover connects. 0 if it is unknown, or if the node mounts the store."""


class Destinations:
    """Reads the Secrets that ReplicationSources name. One that cannot be read leaves the place unknown."""

    def __init__(self, objects: ClusterObjects) -> None:
        self._objects = objects
        self._stores = stores_of(objects)
        self._unreadable_namespaces: set[str] = set()

    def of(self, source: Object) -> Destination:
        spec = source["spec"]
        namespace = source["metadata"]["namespace"]
        if spec.get("restic"):
            return self._restic(spec["restic"], namespace)
        if spec.get("rclone"):
            return self._rclone(spec["rclone"], namespace)

        rsync = spec.get("rsyncTLS") or spec.get("rsync") or {}
        return Destination(self._stores.at_address(rsync.get("address") or "", namespace))

    def _restic(self, mover: Object, namespace: str) -> Destination:
        secret = mover.get("repository") or ""
        unknown = Store(f"the repository in Secret {namespace}/{secret}")
        address = self._value(namespace, secret, "RESTIC_REPOSITORY")
        if address is None:
            return Destination(unknown, missing_secret=secret)

        if address.startswith(_REMOTE_REPOSITORIES):
            store = self._stores.at_address(address, namespace)
            # A host without a domain is another Service in each namespace.
            repository = f"{store.description} {address.rstrip('/')}"
            return Destination(store, repository=repository, port=port_of(address))

        mounted = self._mounted(mover, address.removeprefix("local:"), namespace)
        if mounted:
            return Destination(mounted, repository=f"{namespace} {address} {mover['moverVolumes']}")

        # An admission policy may mount a share in the mover's pod, so any other path is an unknown place.
        is_comparable = secret and not mover.get("moverVolumes")
        return Destination(unknown, repository=unknown.description if is_comparable else "")

    def _rclone(self, mover: Object, namespace: str) -> Destination:
        secret = mover.get("rcloneConfig") or ""
        unknown = Store(f"the rclone remote in Secret {namespace}/{secret}")
        text = self._value(namespace, secret, "rclone.conf")
        if text is None:
            return Destination(unknown, missing_secret=secret)

        remote = _rclone_remote(text, mover.get("rcloneConfigSection") or "")
        address = remote.get("endpoint") or remote.get("host") or remote.get("url")
        if address:
            return Destination(self._stores.at_address(address, namespace))
        if remote.get("type") in _RCLONE_CLOUDS:
            return Destination(self._stores.in_cloud(f"an rclone remote of type {remote['type']}"))

        mounted = self._mounted(mover, mover.get("rcloneDestPath") or "", namespace)
        return Destination(mounted or unknown)

    def _mounted(self, mover: Object, path: str, namespace: str) -> Store | None:
        """Classifies a path in one of the mover's additional volumes."""
        for volume in mover.get("moverVolumes") or []:
            if PurePosixPath(path).is_relative_to(f"/mnt/{volume.get('mountPath')}"):
                return self._stores.in_volume(volume.get("volumeSource") or {}, namespace)
        return None

    def _value(self, namespace: str, name: str, key: str) -> str | None:
        """Returns a value of a Secret: empty if it cannot be read, and None if the Secret does not exist."""
        if not name or is_redacted(name) or namespace in self._unreadable_namespaces:
            return ""

        try:
            self._objects.require_copied("secrets")
            secret = self._objects.cluster.resource("v1", "Secret").find(name, namespace)
        except K8shaError:
            self._unreadable_namespaces.add(namespace)
            return ""
        if secret is None:
            return None

        try:
            return base64.b64decode((secret.get("data") or {}).get(key) or "").decode().strip()
        except ValueError:
            return ""


def _rclone_remote(text: str, section: str) -> dict[str, str]:
    """Returns the settings of a remote, or of the one that it wraps, as ``crypt`` does. Empty if unreadable."""
    parser = configparser.ConfigParser(interpolation=None, strict=False)
    try:
        parser.read_string(text)
    except configparser.Error:
        return {}

    remotes = {name: dict(parser[name]) for name in parser.sections()}
    remote = remotes.pop(section, {})
    while "remote" in remote:
        remote = remotes.pop(remote["remote"].partition(":")[0], {})
    return remote
