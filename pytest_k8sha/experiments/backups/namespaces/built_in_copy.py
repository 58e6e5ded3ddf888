"""The backup method for clusters without a backup tool: a manifest backup, and an archive of each volume.

The objects stay in memory. The archives are in the run's private folder, which `k8sha recover` deletes too.
A backup that is kept moves to the state folder.
"""

from __future__ import annotations

import json
import shutil
import tarfile
from collections.abc import Mapping
from typing import TYPE_CHECKING, override

from pytest_k8sha.core.errors import EnvironmentFailure, Inconclusive
from pytest_k8sha.core.kubernetes.objects import value_at
from pytest_k8sha.core.model import Impact
from pytest_k8sha.core.settings import Settings
from pytest_k8sha.experiments.backups.manifests.apply import RestoreFailed, apply_all
from pytest_k8sha.experiments.backups.namespaces import claim_mounts
from pytest_k8sha.experiments.backups.namespaces.method import BackupFailed, SavedNamespace
from pytest_k8sha.experiments.backups.namespaces.restore import require_bindable_claims
from pytest_k8sha.experiments.backups.outcome.state import CLAIM
from pytest_k8sha.experiments.backups.volumes.node_access import NodeAccess, node_access

if TYPE_CHECKING:
    from contextlib import ExitStack
    from pathlib import Path

    from pytest_k8sha.clusters.cluster import ConnectedCluster
    from pytest_k8sha.core.clock import Deadline
    from pytest_k8sha.core.finding import Finding
    from pytest_k8sha.core.kubernetes.object_keys import Key
    from pytest_k8sha.core.kubernetes.objects import Object
    from pytest_k8sha.experiments.backups.namespaces.content import NamespaceContent
    from pytest_k8sha.experiments.backups.restore.destination import Destination
    from pytest_k8sha.experiments.backups.restore.safeguards import Safeguards

__tracebackhide__ = True  # hide this module's frames in pytest tracebacks


class BuiltInCopy(SavedNamespace):
    """Reads and writes volumes on the nodes, so the application's image needs no program for it."""

    method = "copy"
    title = "the built-in copy (no backup tool is tested)"
    impact = Impact.EXERCISE

    def __init__(self, content: NamespaceContent) -> None:
        super().__init__(content)
        self._archives: dict[str, Path] = {}

    @classmethod
    def is_installed(cls, cluster: ConnectedCluster) -> bool:  # noqa: ARG003 - it needs no installation
        return True

    def save(self, cluster: ConnectedCluster, cleanup: ExitStack, deadline: Deadline) -> None:
        content = self.content
        if not content.bound_claims:
            return

        nodes = _nodes_of(cluster)
        for name, claim in content.bound_claims.items():
            if value_at(claim, "spec.volumeMode") == "Block":
                raise BackupFailed(
                    f"the built-in copy cannot read the block volume of claim {name}"
                )

        with claim_mounts.of_original(cluster, nodes, content, deadline) as mounts:
            for number, (name, mount) in enumerate(mounts.items()):
                archive = cluster.private / f"{self.name}-{number}.tar"
                archive.touch(mode=0o600)
                cleanup.callback(archive.unlink, missing_ok=True)
                self._archives[name] = archive

                is_consistent = nodes.pack(mount.node, mount.directory, archive, deadline.left)
                if not is_consistent:
                    self.warnings[f"claim {name}"] = "its files changed while they were copied"
                if not _has_file(archive):
                    self.empty_claims.add(name)

    def keep(self) -> str:
        folder = Settings.from_environment().state / "backups" / self.name
        objects = [self.content.namespace_object, *self.content.restorable.values()]
        manifest = {"apiVersion": "v1", "kind": "List", "items": objects}
        try:
            folder.mkdir(mode=0o700, parents=True)  # it holds Secrets
            (folder / "objects.json").write_text(json.dumps(manifest))
            for claim, archive in self._archives.items():
                shutil.move(archive, folder / f"{claim}.tar")
        except OSError as error:
            raise EnvironmentFailure(
                f"the backup {self.name} cannot be written to {folder}: {error.strerror}",
                remedy="free some disk space, or set K8SHA_STATE to another folder",
            ) from error
        return f"its objects, with the Secrets, and an archive of each claim stay in {folder} until you delete it"

    @override
    def create(
        self, destination: Destination, safeguards: Safeguards, deadline: Deadline
    ) -> list[Finding]:
        cluster = destination.cluster
        objects = safeguards.delayed(destination.moved(safeguards.permitted(self.restorable)))
        for service in _of_kind(objects, "Service").values():
            drop_assigned_node_ports(service)

        claims = _of_kind(objects, CLAIM)
        quotas = _of_kind(objects, "ResourceQuota")

        # Nothing that could start the application exists until the volumes have their data.
        apply_all(cluster, claims)
        if self._archives:
            self._restore_volumes(destination, deadline)

        # A new quota rejects what it counts until its controller has calculated the usage.
        apply_all(cluster, quotas)
        for quota in quotas.values():
            if value_at(quota, "spec.hard"):
                cluster.wait(quota, _has_usage, timeout=deadline.left)

        remaining = objects.keys() - claims.keys() - quotas.keys()
        apply_all(cluster, {key: objects[key] for key in remaining})
        return []

    def _restore_volumes(self, destination: Destination, deadline: Deadline) -> None:
        cluster = destination.cluster
        namespace = destination.namespaces[self.content.namespace]
        nodes = _nodes_of(cluster)
        require_bindable_claims(destination, self.content)

        with claim_mounts.of_restored(cluster, nodes, self.content, namespace, deadline) as mounts:
            # A static volume may be the original itself, or hold the data of something else.
            for name, mount in mounts.items():
                if not nodes.is_empty(mount.node, mount.directory):
                    raise RestoreFailed(
                        f"claim {name} on cluster {cluster.name} got a volume that already has files",
                        value=f"{mount.node}:{mount.directory}",
                        remedy="provide an empty PersistentVolume for it",
                    )

            for name, archive in self._archives.items():
                nodes.unpack(mounts[name].node, mounts[name].directory, archive, deadline.left)


def drop_assigned_node_ports(service: Object) -> None:
    """Removes the node ports that no client has set, as Velero does. They may be in use, not least by the original."""
    entries = service["metadata"].get("managedFields") or ()
    managed = [entry.get("fieldsV1", {}).get("f:spec", {}) for entry in entries]
    if not any("f:healthCheckNodePort" in fields for fields in managed):
        service["spec"].pop("healthCheckNodePort", None)

    for port in service["spec"].get("ports") or ():
        item = f'k:{{"port":{port["port"]},"protocol":"{port["protocol"]}"}}'
        if not any("f:nodePort" in fields.get("f:ports", {}).get(item, {}) for fields in managed):
            port.pop("nodePort", None)


def _has_file(archive: Path) -> bool:
    """Whether an archive has more than directories."""
    with tarfile.open(archive) as members:
        return any(not member.isdir() for member in members)


def _of_kind(objects: Mapping[Key, Object], kind: str) -> dict[Key, Object]:
    return {key: obj for key, obj in objects.items() if key.qualified == kind}


def _has_usage(quota: Object) -> bool:
    return bool(value_at(quota, "status.used"))


def _nodes_of(cluster: ConnectedCluster) -> NodeAccess:
    nodes = node_access(cluster)
    if nodes is None:
        raise Inconclusive(
            f"the built-in copy cannot reach the volumes of cluster {cluster.name}, "
            f"whose provider is {cluster.state.provider}",
            remedy="use the provider kind, or install Velero with its node agent",
        )
    return nodes
