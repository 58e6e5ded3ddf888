"""Finds the Velero of a cluster for a test, and says why it cannot back up or restore a namespace."""

from __future__ import annotations

from typing import TYPE_CHECKING

from pytest_k8sha.experiments.backups.manifests.apply import RestoreFailed
from pytest_k8sha.experiments.backups.namespaces.method import BackupFailed
from pytest_k8sha.extension import K8shaError, annotations_of, name_of, redact_text, value_at
from pytest_k8sha.systems.velero.installation import GROUP, NODE_AGENTS, Installation
from pytest_k8sha.systems.velero.volume_methods import file_backup_limit

if TYPE_CHECKING:
    from pytest_k8sha.experiments.backups.namespaces.content import NamespaceContent
    from pytest_k8sha.extension import ConnectedCluster, Object
    from pytest_k8sha.models.backups.objects import ClusterObjects

__tracebackhide__ = True  # hide this module's frames in pytest tracebacks

_LOCATION = "BackupStorageLocation"
_WITHOUT_VELERO = 'or test without Velero: backup(method="copy")'


class VeleroUnusable(K8shaError, AssertionError):
    """A cluster has no Velero that works."""


def source_location(objects: ClusterObjects) -> Object:
    """Returns the storage location that receives the cluster's backups by default."""
    locations = _locations(objects)
    for location in locations:
        velero = Installation(objects, location["metadata"]["namespace"])
        is_default = name_of(location) == velero.default_location or len(locations) == 1
        if is_default and value_at(location, "spec.accessMode") != "ReadOnly":
            return location

    raise BackupFailed(
        f"Velero on cluster {objects.cluster.name} has no default {_LOCATION} that it may write to",
        remedy=f"create one with spec.default: true, {_WITHOUT_VELERO}",
    )


def target_location(objects: ClusterObjects, source: Object) -> Object:
    """Returns the storage location through which a cluster reads the backups of the location ``source``."""
    candidates = [obj for obj in _locations(objects) if _store_of(obj) == _store_of(source)]
    if not candidates:
        raise RestoreFailed(
            f"Velero on cluster {objects.cluster.name} has no {_LOCATION} for the store of the backup",
            value=_store_of(source),
            remedy="create one with the same bucket and prefix; accessMode: ReadOnly is enough",
        )

    # Two clusters may reach one store by different URLs, so an equal configuration is only preferred.
    config = value_at(source, "spec.config")
    return max(candidates, key=lambda location: value_at(location, "spec.config") == config)


def _locations(objects: ClusterObjects) -> list[Object]:
    if not objects.serves(GROUP, _LOCATION):
        problem = f"the backup needs Velero, which cluster {objects.cluster.name} does not have"
        raise VeleroUnusable(problem, remedy=f"install it there, {_WITHOUT_VELERO}")
    return objects.list(GROUP, _LOCATION)


def _store_of(location: Object) -> str:
    storage = location["spec"]["objectStorage"]
    return f"{storage['bucket']}/{storage.get('prefix', '').strip('/')}"


def working_velero(
    objects: ClusterObjects, location: Object, *, copies_files: bool
) -> Installation:
    """Returns the installation of a storage location. Raises `VeleroUnusable` if a part that is needed is down."""
    velero = Installation(objects, location["metadata"]["namespace"])
    agents = [obj for obj in velero.own("apps", "DaemonSet") if name_of(obj) in NODE_AGENTS]

    if not value_at(velero.server, "status.readyReplicas"):
        problem = f"no server is ready in namespace {velero.namespace}"
        remedy = "start its Deployment"
    elif value_at(location, "status.phase") != "Available":
        message = redact_text(value_at(location, "status.message") or "not validated")
        problem = f"the {_LOCATION} {name_of(location)} is not available: {message}"
        remedy = "correct its bucket or its credentials"
    elif copies_files and not any(value_at(agent, "status.numberReady") for agent in agents):
        problem = "no node agent is ready to copy the files of volumes"
        remedy = "run the DaemonSet node-agent, which `velero install --use-node-agent` adds"
    else:
        return velero

    raise VeleroUnusable(
        f"Velero on cluster {objects.cluster.name} does not work: {problem}",
        remedy=f"{remedy}, {_WITHOUT_VELERO}",
    )


def skipped_claim(cluster: ConnectedCluster, content: NamespaceContent, name: str) -> BackupFailed:
    """Returns the error for a claim whose data is missing from a Completed backup."""
    spec = content.bound_claims[name]["spec"]
    volume = cluster.resource("v1", "PersistentVolume").get(spec["volumeName"])
    provisioner = annotations_of(volume).get("pv.kubernetes.io/provisioned-by")
    unreadable = file_backup_limit(volume)

    if unreadable:
        reason = f"File System Backup skips {unreadable}"
        remedy = "use a local or CSI volume with a file system"
        if provisioner == "rancher.io/local-path":
            remedy = "create the claim with the annotation `volumeType: local`"
    elif not content.running_users(name):
        reason = "File System Backup skips a volume that no running pod mounts"
        remedy = "mount it in a pod during the backup"
    else:
        reason = "it is excluded, or no container mounts it"
        remedy = (
            "check the pod's volumeMounts, its annotation backup.velero.io/backup-volumes-excludes, "
            "and the label velero.io/exclude-from-backup"
        )

    problem = f"Velero on cluster {cluster.name} did not save the data of claim {name}: {reason}"
    return BackupFailed(problem, remedy=remedy)
