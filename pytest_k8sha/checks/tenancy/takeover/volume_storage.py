"""Resolves volumes to the storage behind them. The same data gets the same description through every driver.

Kubernetes binds a PersistentVolume to one claim, but never compares what two volumes point to.

Source: ``PersistentVolumeSource`` and ``VolumeSource`` in k8s.io/api/core/v1, k8s.io/csi-translation-lib for the
in-tree disks, and the node service of each CSI driver, such as ``GetAccountInfo`` of azurefile-csi-driver,
``NodeStageVolume`` of gcp-filestore-csi-driver and ``parseVolumeId`` of aws-efs-csi-driver; docs/static-pvc.md of
ceph-csi.
"""

from __future__ import annotations

import ipaddress
import re
from collections.abc import Iterable, Iterator, Mapping, Sequence
from contextlib import suppress
from dataclasses import replace
from typing import TYPE_CHECKING, Any

from pytest_k8sha.checks.tenancy.takeover.storage_overlap import NODE, Storage, path_parts
from pytest_k8sha.core.kubernetes.objects import annotations_of, name_of, namespace_of
from pytest_k8sha.core.safety.free_text import PLACEHOLDER

if TYPE_CHECKING:
    from pytest_k8sha.core.kubernetes.objects import Object

_NOT_STORAGE = frozenset(
    {
        # The other fields of a PersistentVolume's spec, and of a pod's volume.
        *("accessModes", "capacity", "claimRef", "mountOptions", "name", "nodeAffinity"),
        *("persistentVolumeReclaimPolicy", "storageClassName", "volumeAttributesClassName"),
        "volumeMode",
        # These belong to one pod or namespace, or lead to a claim.
        *("configMap", "downwardAPI", "emptyDir", "ephemeral", "gitRepo", "image"),
        *("persistentVolumeClaim", "projected", "secret"),
    }
)
_PER_POD_DRIVERS = frozenset(
    {
        "csi.cert-manager.io",
        "csi.spiffe.io",
        "secrets-store.csi.k8s.io",
        "spiffe.csi.cert-manager.io",
    }
)
"""These give each pod its own credentials."""
_DISKS = {
    "awsElasticBlockStore": ("volumeID", "ebs.csi.aws.com"),
    "azureDisk": ("diskURI", "disk.csi.azure.com"),
    "cinder": ("volumeID", "cinder.csi.openstack.org"),
    "gcePersistentDisk": ("pdName", "pd.csi.storage.gke.io"),
    "portworxVolume": ("volumeID", "pxd.portworx.com"),
    "vsphereVolume": ("volumePath", "csi.vsphere.vmware.com"),
}
"""For each in-tree type of disk, the field that names it, and the CSI driver that took the type over."""
_NAMED_BY_HANDLE = frozenset({"driver.longhorn.io", *(driver for _, driver in _DISKS.values())})
"""The CSI drivers whose attributes do not say where the data is."""
_PLAIN_HANDLE = re.compile(r"[\w.-]+")
"""A handle without parts, such as a suffix that only makes it unique."""
_BUCKET_DIRECTORY = re.compile(r"(?:--)?(?:prefix|only-dir)[ =:]+(\S+)")
"""The mount options with which Mountpoint for Amazon S3 and Cloud Storage FUSE mount a part of a bucket."""
_AZURE_HOST = re.compile(r"(\w+)\.(?:privatelink\.|z\d+\.)?file\.(?:core|storage\.azure)\..+")
"""The host of a storage account, in any Azure cloud."""
_EFS_HOST = re.compile(r"(?:[\w-]+\.)?(fs-[\da-f]+)\.efs\..+")
"""The host of an Amazon EFS file system, with or without a zone in front."""
_NODE_LINKS = {("var", "run"): ("run",), ("var", "lock"): ("run", "lock")}
"""The symbolic links that Linux distributions have in common."""
_SERVICE_HOST = re.compile(r"([^.]+)\.([^.]+)\.svc(\..*)?")


def source_of(spec: Mapping[str, Any]) -> tuple[str, Object]:
    """Returns the type and the settings of a volume of a pod, or of a PersistentVolume's spec.

    The type is empty if the volume cannot reach the data of another namespace.
    """
    for key, value in spec.items():
        if key not in _NOT_STORAGE and isinstance(value, dict):
            return key, value
    return "", {}


class StorageResolver:
    """Resolves volumes. ``services`` tell which names of a server are the same."""

    def __init__(self, services: Iterable[Object]) -> None:
        self._service_by_address = {
            address: f"{name_of(service)}.{namespace_of(service)}.svc"
            for service in services
            for address in service["spec"].get("clusterIPs") or ()
        }

    def of_volume(self, volume: Object) -> list[Storage]:
        """Returns the storage of a PersistentVolume. A CSI volume can have several descriptions."""
        is_provisioned = "pv.kubernetes.io/provisioned-by" in annotations_of(volume)
        found = self.of_source(volume["spec"], is_provisioned=is_provisioned)

        # A provisioner creates new storage for each claim, from the same settings.
        return [
            storage for storage in found if storage.path or storage.is_certain or not is_provisioned
        ]

    def of_source(self, spec: Mapping[str, Any], *, is_provisioned: bool = False) -> list[Storage]:
        """Returns the storage of a volume of a pod."""
        kind, source = source_of(spec)
        if not kind:
            return []
        if kind != "csi":
            return [self._of_in_tree(kind, source)]

        options = spec.get("mountOptions") or ()
        found = list(self._of_csi(source, options, is_provisioned=is_provisioned))

        # A copy has placeholders for attributes. They show that two paths are equal, but not that one includes another.
        hidden = [storage for storage in found if PLACEHOLDER.search(storage.text)]
        return found + [Storage(item.system, (), item.text, is_certain=False) for item in hidden]

    def _of_in_tree(self, kind: str, source: Object) -> Storage:
        if kind in {"hostPath", "local"}:
            return _node_path(source["path"])
        if kind == "nfs":
            return self._share("NFS", [source["server"]], source["path"])
        if kind == "cephfs":
            return self._share("CephFS", source["monitors"], source.get("path") or "/")
        if kind == "rbd":
            image = f"{source.get('pool') or 'rbd'}/{source['image']}"
            return self._share("RBD", source["monitors"], image)
        if kind == "iscsi":
            return _iscsi(source["iqn"], source.get("lun", 0))
        if kind in _DISKS:
            field, driver = _DISKS[kind]
            return _handle(driver, source[field])
        if kind == "azureFile":  # a Secret names the storage account
            return _azure_share(source["shareName"], "", is_certain=False)
        if kind == "fc":
            return _fibre_channel(source)

        return _anywhere(kind)

    def _of_csi(
        self, source: Object, mount_options: Sequence[str], *, is_provisioned: bool
    ) -> Iterator[Storage]:
        driver = source["driver"]
        handle = source.get("volumeHandle", "")  # an inline volume has none
        if driver == "efs.csi.aws.com":
            yield _elastic_file_system(handle, mount_options)
            return
        if handle:
            yield _handle(driver, handle)

        # Several drivers ignore the case of their parameters.
        written = source.get("volumeAttributes") or {}
        attributes = {key.lower(): value for key, value in written.items()}
        described = self._of_attributes(attributes)
        if described and driver in {"nfs.csi.k8s.io", "smb.csi.k8s.io"}:
            yield described
        elif ceph := _ceph_volume(driver, handle, attributes):
            yield ceph
        elif driver == "filestore.csi.storage.gke.io" and "ip" in attributes:
            # On an instance with several shares, only the handle names the share.
            is_multishare = handle.startswith("modeMultishare/")
            share = handle.rpartition("/")[2] if is_multishare else attributes.get("volume", "")
            yield self._share("NFS", [attributes["ip"]], share)
        elif driver == "file.csi.azure.com":
            yield from self._of_azure_volume(source, attributes)
        elif driver == "s3.csi.aws.com":
            yield _bucket(driver, attributes.get("bucketname", ""), mount_options)
        elif driver == "gcsfuse.csi.storage.gke.io":
            # The handle is BUCKET[:SUFFIX], and the bucket _ stands for all buckets.
            bucket = handle.partition(":")[0] or attributes.get("bucketname", "")
            options = [*mount_options, attributes.get("mountoptions", "")]
            yield _bucket(driver, "" if bucket == "_" else bucket, options)
        elif driver not in _NAMED_BY_HANDLE | _PER_POD_DRIVERS:
            has_secret = any(key.endswith("SecretRef") for key in source)
            has_settings = bool(written or mount_options) or has_secret
            if has_settings or not _PLAIN_HANDLE.fullmatch(handle):
                yield _anywhere(driver)

            # An unknown driver may mount only a part of what its attributes name. A provisioner
            # copies them from the class, unless they name the new volume.
            if described and (handle in described.path or not is_provisioned):
                yield replace(described, is_certain=False)

    def _of_attributes(self, attributes: Mapping[str, str]) -> Storage | None:
        """Reads the attributes with which CSI drivers commonly name a share or a LUN."""
        directory = _expanded(attributes.get("subdir", ""), attributes)
        source = attributes.get("source", "").replace("\\", "/")
        if "server" in attributes:
            share = attributes.get("share") or attributes.get("path", "")
            protocol = "SMB" if attributes.get("node_attach_driver") == "smb" else "NFS"
            return self._share(protocol, [attributes["server"]], f"{share}/{directory}")
        if source:
            server, _, share = source.lstrip("/").partition("/")
            return self._share("SMB", [server], f"{share}/{directory}")
        if "iqn" in attributes:
            return _iscsi(attributes["iqn"], attributes.get("lun", 0))
        return None

    def _of_azure_volume(self, source: Object, attributes: Mapping[str, str]) -> Iterator[Storage]:
        share = _azure_volume(source, attributes)
        yield share

        # Another volume can mount the same address, such as that of a private endpoint.
        if "server" in attributes and share.path:
            is_nfs = attributes.get("protocol", "").lower() == "nfs"
            path = "/".join([*share.servers, *share.path] if is_nfs else share.path)
            mounted = self._share("NFS" if is_nfs else "SMB", [attributes["server"]], path)
            yield replace(mounted, is_certain=share.is_certain)

    def _share(self, protocol: str, servers: Sequence[str], path: str) -> Storage:
        """Describes a directory of a server. That of a cloud service is described as through the service's driver."""
        parts = path_parts(path.lower() if protocol == "SMB" else path)  # SMB ignores case
        host = self._host(servers[0])
        if azure := _AZURE_HOST.fullmatch(host):
            below_account = parts[1:] if protocol == "NFS" else parts  # NFS exports /ACCOUNT/SHARE
            return _azure_share("/".join(below_account), azure[1], is_certain=True)

        text = f"/{'/'.join(parts)} on the {protocol} server {servers[0]}"
        if efs := _EFS_HOST.fullmatch(host):
            return Storage("EFS", (efs[1], *parts), text)
        return Storage(protocol, parts, text, frozenset(map(self._host, servers)))

    def _host(self, server: str) -> str:
        """Returns a host without its port. All names and addresses of a Service give the same result."""
        host = server.lower()
        if host.count(":") == 1 or "]:" in host:
            host = host.rpartition(":")[0]
        host = host.strip("[]").rstrip(".")
        with suppress(ValueError):  # an IPv6 address has several spellings
            host = str(ipaddress.ip_address(host))

        service = _SERVICE_HOST.fullmatch(host)
        if service:
            return f"{service[1]}.{service[2]}.svc"
        return self._service_by_address.get(host, host)


def _node_path(path: str) -> Storage:
    parts = path_parts(path)
    if parts[:2] in _NODE_LINKS:
        parts = (*_NODE_LINKS[parts[0], parts[1]], *parts[2:])
    return Storage(NODE, parts, f"the path {path} of a node")


def _iscsi(iqn: str, lun: int | str) -> Storage:
    target = iqn.lower()
    return Storage("iSCSI", (target, str(lun)), f"LUN {lun} of the iSCSI target {target}")


def _ceph_volume(driver: str, handle: str, attributes: Mapping[str, str]) -> Storage | None:
    """Describes a volume of Ceph CSI. The name of its driver can have a prefix, such as Rook's namespace."""
    is_static = attributes.get("staticvolume", "").lower() in {"1", "t", "true"}
    cluster_id = attributes.get("clusterid", "")
    if driver.endswith("rbd.csi.ceph.com"):
        system = "RBD"
        image = handle if is_static else attributes.get("imagename")
        path = f"{attributes.get('pool', '')}/{image}" if image else ""
    elif driver.endswith("cephfs.csi.ceph.com"):
        system = "CephFS"
        path = attributes.get("rootpath" if is_static else "subvolumepath", "")
    else:
        return None

    if not path or not cluster_id:
        return None
    text = f"{path} in {system} of the Ceph cluster {cluster_id}"
    file_system = attributes.get("fsname", "")
    return Storage(system, path_parts(path), text, cluster_id=cluster_id, file_system=file_system)


def _handle(driver: str, handle: str) -> Storage:
    text = f"the volume {handle} of {driver}"
    place: frozenset[str] = frozenset()
    if driver == "pd.csi.storage.gke.io":
        # projects/PROJECT/zones/ZONE/disks/NAME. The name is unique only there, and an in-tree volume has no more.
        location, _, handle = handle.rpartition("/")
        if location and "UNSPECIFIED" not in location:
            place = frozenset({location})
    elif driver == "ebs.csi.aws.com":  # an in-tree volume can have aws://ZONE/ in front
        handle = handle.rpartition("/")[2]
    elif driver == "disk.csi.azure.com":
        handle = handle.lower()
    return Storage(driver, (handle,), text, place)


def _elastic_file_system(handle: str, mount_options: Sequence[str]) -> Storage:
    """The handle is ``[TYPE:]FILESYSTEM[:PATH[:ACCESS_POINT]]``, where the path is below the access point."""
    fields = re.sub(r"^(efs|s3files):", "", handle).split(":")
    file_system, path, access_point = [*fields, "", ""][:3]
    for option in mount_options:
        name, _, value = option.lower().partition("=")
        if name == "accesspoint":
            access_point = value

    text = f"the volume {handle} of efs.csi.aws.com"
    return Storage("EFS", (file_system, *path_parts(f"{access_point}/{path}")), text)


def _anywhere(kind: str) -> Storage:
    """Describes a volume whose settings are not understood. It may be the same as any other such volume of its type."""
    return Storage(f"settings of {kind}", (), f"storage of {kind}", is_certain=False)


def _azure_volume(source: Object, attributes: Mapping[str, str]) -> Storage:
    """The handle is ``GROUP#ACCOUNT#SHARE[#DISK…]`` or any unique text, and the attributes override its parts."""
    fields = source.get("volumeHandle", "").split("#")
    _, account, share, disk = [*fields, ""][:4] if len(fields) > 2 else [""] * 4
    account = attributes.get("storageaccount", account)
    share = attributes.get("sharename", share)
    disk = attributes.get("diskname", disk)

    # Where there is no disk, older handles have the name of the volume.
    below = [attributes.get("foldername", ""), disk if disk.endswith(".vhd") else ""]
    path = _expanded("/".join([share, *below]), attributes) if share else ""

    # A Secret can name another account.
    is_certain = bool(account and share) and "nodeStageSecretRef" not in source
    return _azure_share(path, account, is_certain=is_certain)


def _azure_share(path: str, account: str, *, is_certain: bool) -> Storage:
    parts = path_parts(path.lower())
    text = f"the Azure file share {'/'.join(parts)}" if parts else "an Azure file share"
    accounts = frozenset({account.lower()} if account else ())
    return Storage("Azure Files", parts, text, accounts, is_certain)


def _bucket(driver: str, bucket: str, mount_options: Sequence[str]) -> Storage:
    """Describes a bucket. It is not certain, because the credentials of a volume may allow only a part of it."""
    path = path_parts(bucket)
    for option in ",".join(mount_options).split(","):
        directory = _BUCKET_DIRECTORY.fullmatch(option.strip())
        if bucket and directory:
            path = path_parts(f"{bucket}/{directory[1]}")

    text = f"the bucket {'/'.join(path)} of {driver}" if path else f"any bucket of {driver}"
    return Storage(f"buckets of {driver}", path, text, is_certain=False)


def _fibre_channel(source: Object) -> Storage:
    if source.get("wwids"):
        wwid = min(source["wwids"]).lower()
        return Storage("Fibre Channel", (wwid,), f"the Fibre Channel volume {wwid}")

    lun = str(source.get("lun", 0))
    targets = frozenset(target.lower() for target in source.get("targetWWNs") or ())
    return Storage("Fibre Channel", (lun,), f"LUN {lun} of a Fibre Channel target", targets)


def _expanded(directory: str, attributes: Mapping[str, str]) -> str:
    """Replaces the variables of a ``subDir``, such as ``${pvc.metadata.name}``."""
    for kind, field in (("pvc", "name"), ("pvc", "namespace"), ("pv", "name")):
        value = attributes.get(f"csi.storage.k8s.io/{kind}/{field}")
        if value:
            directory = directory.replace(f"${{{kind}.metadata.{field}}}", value)
    return directory
