"""Classifies the places where backups are kept, by the loss that they survive. Start with `stores_of`."""

from __future__ import annotations

import re
from collections.abc import Iterator
from dataclasses import replace
from functools import cached_property
from typing import TYPE_CHECKING

from pytest_k8sha.checks.restore.coverage.hosts import Hosts, Server
from pytest_k8sha.core.errors import K8shaError
from pytest_k8sha.core.kubernetes.flags import command_line
from pytest_k8sha.core.kubernetes.image_names import program_of
from pytest_k8sha.core.kubernetes.objects import labels_of, name_of, value_at
from pytest_k8sha.core.kubernetes.storage import claim_of
from pytest_k8sha.core.kubernetes.well_known_labels import REGION
from pytest_k8sha.models.backups.objects import is_redacted
from pytest_k8sha.models.backups.tools import BACKUP_TOOLS, Store, Survives

if TYPE_CHECKING:
    from pytest_k8sha.core.kubernetes.objects import Object
    from pytest_k8sha.models.backups.claims import Claim
    from pytest_k8sha.models.backups.objects import ClusterObjects

_BUCKET = re.compile(r"((?:s3|gs|gcs|b2|azure|azblob)://|(?:gs|b2|azure|swift):(?!\d+\b))([\w.-]+)")
# What precedes the host in https://host, s3:https://host, sftp:host:/path and //host/share.
_SCHEME = re.compile(r"^((s3|rest|sftp):(?!//|\d+(/|$)))?(([a-z0-9+]+:)?//)?")
_HOST_PORT = re.compile(r"(?:\[([0-9a-f:]+)\]|([a-z0-9][\w.-]*?))\.?(?::(\d{1,5}))?(?:[/?]|:/|$)")
_AWS_REGION = re.compile(r"[.-]([a-z]{2}(?:-[a-z]+)+-\d)\.amazonaws\.com")
_GATEWAY = re.compile(r"proxy|envoy|nginx|traefik|socat|tailscale|cloudflared|rclone|noobaa")
"""Matches programs that may pass the data on to a store elsewhere."""

_CLOUD_DISKS = re.compile(
    r"pd\.csi\.storage\.gke\.io|disk\.csi\.azure\.com|dobs\.csi\.digitalocean\.com"
    r"|diskplugin\.csi\.alibabacloud\.com|blockvolume\.csi\.oraclecloud\.com|vpc\.block\.csi\.ibm\.io"
)
_IN_TREE_CLOUD_DISKS = {"azureDisk", "gcePersistentDisk"}
_CLOUD_FILES = re.compile(
    r"(efs|fsx|s3)\.csi\.aws\.com|(file|blob)\.csi\.azure\.com|(filestore|gcsfuse)\.csi\.storage\.gke\.io"
)
_REMOTE_FILES = re.compile(r"nfs|smb|s3|rclone|juicefs")
_LOCAL_SNAPSHOTS = re.compile(
    r"ceph|openebs|lvm|zfs|hostpath|nfs\.csi|vsphere|trident|democratic-csi|synology|dellemc|csi\.hpe|pure-csi"
)
"""Matches the CSI drivers that keep a snapshot in the pool or array of its volume."""


def stores_of(objects: ClusterObjects) -> Stores:
    """Returns the classifier that all tools share."""
    return objects.shared(Stores)


def port_of(address: str) -> int:
    """Returns the TCP port of a store's URL, or of a restic repository. Without an address, that of HTTPS."""
    _, port = host_and_port(address.lower())
    if address.startswith("sftp:"):
        return port or 22
    return port or (80 if "http://" in address else 443)


class Stores:
    """Classifies stores. If an object that it needs cannot be read, the place is unknown."""

    def __init__(self, objects: ClusterObjects) -> None:
        self._objects = objects
        self._hosts = objects.shared(Hosts)
        self._by_address: dict[tuple[str, int, str], Store] = {}

    def at_address(self, address: str, namespace: str, region: str = "") -> Store:
        """Classifies a URL or a host that a client in ``namespace`` uses. The result has none of its credentials.

        A bucket without a host, such as ``s3://backups``, is in the cloud. So pass the endpoint if there is one.
        """
        address = address.strip().lower()
        bucket = _BUCKET.match(address)
        if bucket:
            is_named = "@" not in address and not is_redacted(bucket[2])
            return self.in_cloud(f"bucket {bucket[2]}" if is_named else "a bucket", region)

        host, port = host_and_port(address)
        if not host:
            return Store("")

        store = self._at_host(host, port, namespace)
        # Other servers accept any region, so it says nothing about their place.
        if host.endswith(".amazonaws.com") and store.survives is Survives.CLUSTER:
            in_host = _AWS_REGION.search(host)
            return self.in_cloud(host, in_host[1] if in_host else region)
        return store

    def in_cloud(self, description: str, region: str = "") -> Store:
        """Classifies a store of a cloud provider. It survives the region if all nodes are known to be in others."""
        if not region or is_redacted(region):
            return Store(description, Survives.CLUSTER)

        is_elsewhere = bool(self._regions) and self._regions.isdisjoint({"", region.lower()})
        if region not in description:
            description += f" in {region}"
        return Store(description, Survives.REGION if is_elsewhere else Survives.CLUSTER)

    def in_claim(self, namespace: str, name: str) -> Store:
        """Classifies a claim. It is inside the cluster, unless its volume is a share or a bucket outside."""
        description = f"PersistentVolumeClaim {namespace}/{name}"
        claims = frozenset({(namespace, name)})
        try:
            source = self._volume_specs.get((namespace, name), {})
        except K8shaError:
            return Store(description, claims=claims)

        share = self._share(source, namespace)
        if share is None:
            return Store(description, Survives.VOLUME, claims)

        if share.description:
            description += f" on {share.description}"
        return Store(description, share.survives, claims | share.claims)

    def in_volume(self, volume: Object, namespace: str) -> Store:
        """Classifies an entry of a pod's ``volumes``."""
        if claim_of(volume):
            return self.in_claim(namespace, claim_of(volume))
        if "hostPath" in volume:
            return Store("a hostPath volume", Survives.VOLUME)
        if "emptyDir" in volume or "ephemeral" in volume:
            return Store("a volume that is deleted with its pod", Survives.NOTHING)
        return self._share(volume, namespace) or Store("")

    def of_snapshot(self, claim: Claim, snapshot_class: str = "") -> Store:
        """Classifies the snapshots of a claim's volume. ``snapshot_class`` is their class, if that is known."""
        for tool in BACKUP_TOOLS:
            if tool.snapshot_store and tool.handles(claim):
                return tool.snapshot_store(self._objects, claim, snapshot_class)

        source = value_at(claim.volume, "spec") or {}
        driver = value_at(source, "csi.driver") or ""
        if driver.startswith("ebs.csi.") or "awsElasticBlockStore" in source:
            return Store("EBS snapshots, which are lost with the region", Survives.CLUSTER)
        if _CLOUD_DISKS.fullmatch(driver) or source.keys() & _IN_TREE_CLOUD_DISKS:
            return Store("disk snapshots of the cloud provider", Survives.CLUSTER)
        if _LOCAL_SNAPSHOTS.search(driver):
            return Store(f"snapshots of {driver}", Survives.NOTHING, is_same_storage=True)
        return Store(f"snapshots of {driver or 'the volume'}")

    def _at_host(self, host: str, port: int, namespace: str) -> Store:
        key = host, port, namespace
        if key not in self._by_address:
            # This entry ends the recursion if a server mounts its own share.
            self._by_address[key] = Store(host, Survives.VOLUME)
            try:
                self._by_address[key] = self._of_server(self._hosts.server_at(*key))
            except K8shaError:
                self._by_address[key] = Store(host)
        return self._by_address[key]

    def _of_server(self, server: Server) -> Store:
        if server.is_inside is None:
            return Store(server.name)
        if not server.is_inside:
            return Store(server.name, Survives.CLUSTER)

        volumes = list(self._persistent_volumes(server))
        if any(_is_gateway(pod, has_volumes=bool(volumes)) for pod in server.pods):
            return Store(f"a store behind {server.name}")

        # Which of several volumes has the backups is not known.
        levels = {volume.survives for volume in volumes} or {Survives.VOLUME}
        survives = levels.pop() if len(levels) == 1 else Survives.UNKNOWN
        claims = frozenset(key for volume in volumes for key in volume.claims)
        store = Store(server.name, survives, claims)
        if survives < Survives.UNKNOWN:
            return replace(store, description=f"{server.name}, with {volumes[0].description}")
        return store

    def _persistent_volumes(self, server: Server) -> Iterator[Store]:
        for pod in server.pods:
            for volume in pod["spec"].get("volumes") or ():
                if claim_of(volume) or "nfs" in volume:
                    yield self.in_volume(volume, pod["metadata"]["namespace"])

    def _share(self, source: Object, namespace: str) -> Store | None:
        """Classifies the source of a volume if it is a network share or a bucket. None for a disk."""
        if "nfs" in source:
            return self.at_address(source["nfs"].get("server", ""), namespace)

        driver = value_at(source, "csi.driver") or ""
        if _CLOUD_FILES.fullmatch(driver) or "azureFile" in source:
            return self.in_cloud(driver or "Azure Files")
        if _REMOTE_FILES.search(driver):
            attributes = source["csi"].get("volumeAttributes") or {}
            address = attributes.get("server") or attributes.get("source") or ""
            return self.at_address(address, namespace)
        return None

    @cached_property
    def _volume_specs(self) -> dict[tuple[str, str], Object]:
        """The spec of each claim's PersistentVolume."""
        volumes = {name_of(obj): obj["spec"] for obj in self._objects.list("", "PersistentVolume")}
        specs = {}
        for claim in self._objects.list("", "PersistentVolumeClaim"):
            key = claim["metadata"]["namespace"], name_of(claim)
            specs[key] = volumes.get(value_at(claim, "spec.volumeName"), {})
        return specs

    @cached_property
    def _regions(self) -> set[str]:
        """The regions of the nodes. A node without one adds an empty string."""
        try:
            nodes = self._objects.list("", "Node")
        except K8shaError:
            return set()
        return {labels_of(node).get(REGION, "").lower() for node in nodes}


def host_and_port(address: str) -> tuple[str, int]:
    """Returns the host of an address, or an empty string; and its port, or 0."""
    user, _, rest = _SCHEME.sub("", address).rpartition("@")
    if "/" in user:  # the @ is in the path, or the password has a slash
        return "", 0

    if address.startswith("sftp:") and "://" not in address:
        rest = rest.partition(":")[0]
    match = _HOST_PORT.match(rest)
    if not match:
        return "", 0
    return match[1] or match[2], int(match[3] or 0)


def _is_gateway(pod: Object, *, has_volumes: bool) -> bool:
    containers = pod["spec"].get("containers") or ()
    if any("gateway" in command_line(container) for container in containers):
        return True
    return not has_volumes and all(_GATEWAY.search(program_of(c)) for c in containers)
