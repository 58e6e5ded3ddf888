"""Backs up and restores one namespace for a test, with the clusters' own Velero and its File System Backup."""

from __future__ import annotations

from contextlib import suppress
from functools import partial
from typing import TYPE_CHECKING, override

from pytest_k8sha.clusters.cleanup import undo
from pytest_k8sha.clusters.run import LIFETIME
from pytest_k8sha.clusters.verbs import conditions
from pytest_k8sha.clusters.verbs.references import ObjectName
from pytest_k8sha.clusters.verbs.wait import Wait
from pytest_k8sha.core import commands
from pytest_k8sha.core.errors import ApiError, WaitFailed
from pytest_k8sha.core.kubernetes.object_keys import Key
from pytest_k8sha.experiments.backups.manifests.apply import RestoreFailed, clean
from pytest_k8sha.experiments.backups.namespaces.method import BackupFailed, SavedNamespace
from pytest_k8sha.experiments.backups.namespaces.restore import require_bindable_claims
from pytest_k8sha.extension import Impact, WaitTimeout, annotations_of, name_of, value_at
from pytest_k8sha.models.backups.objects import ClusterObjects
from pytest_k8sha.systems.velero import operations, readiness, restore_scope
from pytest_k8sha.systems.velero.archive import API
from pytest_k8sha.systems.velero.installation import GROUP
from pytest_k8sha.systems.velero.operations import Operation
from pytest_k8sha.systems.velero.restore_scope import VeleroMethod

if TYPE_CHECKING:
    from contextlib import ExitStack

    from pytest_k8sha.core.clock import Deadline
    from pytest_k8sha.experiments.backups.namespaces.content import NamespaceContent
    from pytest_k8sha.experiments.backups.restore.destination import Destination
    from pytest_k8sha.experiments.backups.restore.safeguards import Safeguards
    from pytest_k8sha.extension import ConnectedCluster, Finding, Object

__tracebackhide__ = True  # hide this module's frames in pytest tracebacks

_CLAIM_NAME = "velero.io/pvc-name"
_EXCLUDED = {"metadata": {"labels": {"velero.io/exclude-from-backup": "true"}}}
_DEFINITIONS = "customresourcedefinitions.apiextensions.k8s.io"
"""Velero would add those of the namespace's custom resources to the other cluster, and nothing would delete them."""


class VeleroBackup(SavedNamespace, VeleroMethod):
    """The phase Completed is not enough: each bound claim must have been copied, in both directions."""

    method = "velero"
    title = "Velero"
    impact = Impact.DISRUPT

    def __init__(self, content: NamespaceContent) -> None:
        super().__init__(content)
        self._location: Object = {}
        self._backup: Object = {}
        self._volume_copies: list[Object] = []
        self.resources = {}
        self._revisions: dict[Key, Object] = {}
        self._is_kept = False

    @classmethod
    def is_installed(cls, cluster: ConnectedCluster) -> bool:
        return any(kind.group == GROUP for kind in cluster.kinds)

    def save(self, cluster: ConnectedCluster, cleanup: ExitStack, deadline: Deadline) -> None:
        content = self.content
        objects = _current_objects(cluster)
        self._location = readiness.source_location(objects)
        has_claims = bool(content.bound_claims)
        velero = readiness.working_velero(objects, self._location, copies_files=has_claims)

        for key in content.objects:
            self.resources[key] = objects.kinds[key.group, key.kind].qualified
        # Unlike the built-in copy, Velero restores these with their pods.
        revisions = cluster.resource("apps/v1", "ControllerRevision").list(content.namespace)
        self._revisions = {Key.of(obj): obj for obj in revisions}

        for key in content.service_copies:
            cluster.resource("v1", "Service").patch(key.name, _EXCLUDED, key.namespace)

        backup = Operation(cluster, velero.namespace, "Backup", self.name)
        entry = self._schedule_deletion(backup, cleanup)
        # The backup of a user's namespace may become the only copy, so it gets Velero's default lifetime.
        lifetime = {"ttl": f"{LIFETIME}s"} if content.is_own else {}
        backup.start_without_run_label(
            {
                "includedNamespaces": [content.namespace],
                "excludedResources": [_DEFINITIONS],
                "storageLocation": name_of(self._location),
                "defaultVolumesToFsBackup": velero.has_node_agent,
                "snapshotVolumes": False,
                **lifetime,
            }
        )
        self._backup = backup.await_end(deadline)
        failure = backup.failure(self._backup.get("status") or {}, velero.server)
        if failure:
            raise BackupFailed(failure)

        self._volume_copies = _completed(backup.volume_copies())
        saved_claims = {annotations_of(obj).get(_CLAIM_NAME) for obj in self._volume_copies}
        for claim in content.bound_claims:
            if claim not in saved_claims:
                raise readiness.skipped_claim(cluster, content, claim)

        self.not_saved = content.unsaved_volumes(set(map(_pod_and_volume, self._volume_copies)))

        # Velero takes no snapshot of an empty volume.
        snapshots = [obj for obj in self._volume_copies if value_at(obj, "status.snapshotID")]
        with_data = {annotations_of(obj).get(_CLAIM_NAME) for obj in snapshots}
        self.empty_claims = content.bound_claims.keys() - with_data

        if not content.is_own:
            # The test may now delete the original, so `k8sha recover` must leave the backup alone.
            undo.end(cluster, entry)

    def keep(self) -> str:
        self._is_kept = True
        namespace = self._backup["metadata"]["namespace"]
        expiry = value_at(self._backup, "status.expiration") or "it expires"
        command = commands.command("velero backup delete {} --namespace {}", self.name, namespace)
        return f"Velero on cluster {self.content.cluster} has it until {expiry}; to delete it now, run `{command}`"

    def _schedule_deletion(self, backup: Operation, cleanup: ExitStack) -> int:
        """Journals the backup, and returns the entry. Deleting only its object would leave its data, from which
        Velero creates it again."""
        way = {
            "of": operations.UNDO_NAME,
            "namespace": backup.namespace,
            "name": backup.name,
            "repository": self.content.namespace if self.content.is_own else "",
        }
        journal = partial(
            undo.begin, backup.cluster, f"Backup {backup.namespace}/{backup.name}", undo_spec=way
        )
        entry = journal()

        def delete() -> None:
            if not self._is_kept:
                # The first entry may have ended, and `k8sha recover` must be able to finish this.
                deletion = journal()
                operations.delete_backup(backup.cluster, way)
                undo.end(backup.cluster, deletion)
            undo.end(backup.cluster, entry)

        cleanup.callback(delete)
        return entry

    @override
    def create(
        self, destination: Destination, safeguards: Safeguards, deadline: Deadline
    ) -> list[Finding]:
        cluster, cleanup = destination.cluster, destination.cleanup
        objects = _current_objects(cluster)
        location = readiness.target_location(objects, self._location)
        velero = readiness.working_velero(objects, location, copies_files=bool(self._volume_copies))
        if cluster.capabilities.uid != self.origin:
            self._sync(cluster, location, cleanup)

        spec = self.spec(destination, safeguards)
        rules = restore_scope.rules(cluster, safeguards, {**self.objects, **self._revisions})
        restore = operations.start_restore(
            cluster, velero.namespace, self.name, spec, rules, cleanup
        )
        inspect = partial(self._require_progress, restore, destination, {})
        ended = restore.await_end(deadline, inspect)
        failure = restore.failure(ended.get("status") or {}, velero.server)
        if failure:
            raise RestoreFailed(failure)

        self._require_volumes(restore)
        return []

    def _sync(self, cluster: ConnectedCluster, location: Object, cleanup: ExitStack) -> None:
        """Creates the objects that describe the backup in another cluster. Velero does the same, but only once a
        minute. The restore reads the manifests and the files from the store."""
        namespace = location["metadata"]["namespace"]
        synced = Operation(cluster, namespace, "Backup", self.name)
        cleanup.callback(synced.delete)
        if self.content.is_own:
            cleanup.callback(
                operations.delete_repository, cluster, namespace, self.content.namespace
            )

        backup = _for_other_cluster(self._backup, namespace)
        backup["spec"]["storageLocation"] = name_of(location)
        backup["metadata"]["labels"]["velero.io/storage-location"] = name_of(location)
        with ApiError.suppress(409):  # Velero was faster
            cluster.resource(API, "Backup").create(backup)

        uid = cluster.resource(API, "Backup").get(self.name, namespace)["metadata"]["uid"]
        owner = {"apiVersion": API, "kind": "Backup", "name": self.name, "uid": uid}
        for original in self._volume_copies:
            volume_copy = _for_other_cluster(original, namespace)
            volume_copy["spec"]["backupStorageLocation"] = name_of(location)
            volume_copy["metadata"]["ownerReferences"] = [owner]
            volume_copy["metadata"]["labels"]["velero.io/backup-uid"] = uid
            with ApiError.suppress(409):
                cluster.resource(API, "PodVolumeBackup").create(volume_copy)

    def _require_progress(
        self, restore: Operation, destination: Destination, waits: dict[str, Wait]
    ) -> None:
        """Raises `RestoreFailed` if a pod that waits for its files cannot start. ``waits`` remembers, by pod, for how
        long each obstacle has lasted."""
        cluster = restore.cluster
        namespace = destination.namespaces[self.content.namespace]
        require_bindable_claims(destination, self.content)

        for pod, _ in map(_pod_and_volume, restore.volume_copies()):
            target = ObjectName(cluster.client, "Pod", pod, namespace)
            wait = Wait(cluster.client, target, conditions.parse(""), uncopied={}, steady=0.0)
            try:
                with suppress(WaitTimeout):
                    waits.setdefault(pod, wait).run(0)
            except WaitFailed as error:
                raise RestoreFailed(f"{restore} cannot finish: {error}") from None

    def _require_volumes(self, restore: Operation) -> None:
        restored = set(map(_pod_and_volume, _completed(restore.volume_copies())))
        for volume_copy in self._volume_copies:
            pod, volume = _pod_and_volume(volume_copy)
            # An empty volume may have no snapshot.
            if value_at(volume_copy, "status.snapshotID") and (pod, volume) not in restored:
                raise RestoreFailed(
                    f"{restore} is Completed, but did not restore the files of volume {volume} of pod {pod}",
                    remedy="check that nothing else creates this pod before Velero does",
                )


def _current_objects(cluster: ConnectedCluster) -> ClusterObjects:
    cluster.snapshot.forget()
    return ClusterObjects(cluster)


def _completed(volume_copies: list[Object]) -> list[Object]:
    return [obj for obj in volume_copies if value_at(obj, "status.phase") == "Completed"]


def _pod_and_volume(volume_copy: Object) -> tuple[str, str]:
    return volume_copy["spec"]["pod"]["name"], volume_copy["spec"]["volume"]


def _for_other_cluster(obj: Object, namespace: str) -> Object:
    """Returns a copy with its final status, so that no controller runs it again."""
    manifest = clean(obj)
    manifest["metadata"]["namespace"] = namespace
    manifest["metadata"].setdefault("labels", {})
    manifest["metadata"].pop("finalizers", None)
    manifest["status"] = obj["status"]
    return manifest
