"""Backs up and restores one namespace for a test, with the clusters' own Velero and its File System Backup."""

from __future__ import annotations

from contextlib import suppress
from functools import partial
from typing import TYPE_CHECKING

from pytest_k8sha.clusters.cleanup import undo
from pytest_k8sha.clusters.run import LIFETIME
from pytest_k8sha.clusters.verbs import conditions
from pytest_k8sha.clusters.verbs.references import ObjectName
from pytest_k8sha.clusters.verbs.wait import Wait
from pytest_k8sha.core.errors import ApiError, WaitFailed
from pytest_k8sha.disaster_recovery.backup.coverage.objects import ClusterObjects
from pytest_k8sha.disaster_recovery.backup.manifests.restore import clean
from pytest_k8sha.disaster_recovery.backup.namespaces.method import (
    BackupFailed,
    RestoreFailed,
    SavedNamespace,
)
from pytest_k8sha.disaster_recovery.backup.namespaces.restore import require_bindable_claims
from pytest_k8sha.extension import Impact, WaitTimeout, annotations_of, name_of, nonce, value_at
from pytest_k8sha.systems.velero import external_effects, operations, readiness
from pytest_k8sha.systems.velero.archive import API
from pytest_k8sha.systems.velero.installation import GROUP
from pytest_k8sha.systems.velero.operations import Operation

if TYPE_CHECKING:
    from contextlib import ExitStack

    from pytest_k8sha.core.clock import Deadline
    from pytest_k8sha.disaster_recovery.backup.isolation.namespaces import RestoreIsolation
    from pytest_k8sha.disaster_recovery.backup.manifests.backup import Key
    from pytest_k8sha.disaster_recovery.backup.namespaces.content import NamespaceContent
    from pytest_k8sha.extension import Cluster, Object

__tracebackhide__ = True  # hide this module's frames in pytest tracebacks

_CLAIM_NAME = "velero.io/pvc-name"
_EXCLUDED = {"metadata": {"labels": {"velero.io/exclude-from-backup": "true"}}}
_DEFINITIONS = "customresourcedefinitions.apiextensions.k8s.io"
"""Velero would add those of the namespace's custom resources to the other cluster, and nothing would delete them."""


class VeleroBackup(SavedNamespace):
    """The phase Completed is not enough: each bound claim must have been copied, in both directions."""

    method = "velero"
    title = "Velero"
    impact = Impact.DISRUPT

    def __init__(self, content: NamespaceContent) -> None:
        super().__init__(content)
        self._location: Object = {}
        self._backup: Object = {}
        self._volume_copies: list[Object] = []
        self._resources: dict[Key, str] = {}
        self._excluded_policies: dict[tuple[str, str], dict[str, str]] = {}

    @classmethod
    def is_installed(cls, cluster: Cluster) -> bool:
        return any(kind.group == GROUP for kind in cluster.kinds)

    def save(self, cluster: Cluster, cleanup: ExitStack, deadline: Deadline) -> None:
        content = self.content
        objects = _current_objects(cluster)
        self._location = readiness.source_location(objects)
        has_claims = bool(content.bound_claims)
        velero = readiness.working_velero(objects, self._location, copies_files=has_claims)

        for key in content.restorable:
            self._resources[key] = objects.kinds[key.group, key.kind].qualified
        for key in content.service_copies:
            cluster.resource("v1", "Service").patch(key.name, _EXCLUDED, key.namespace)

        backup = Operation(cluster, velero.namespace, "Backup", self.name)
        self._schedule_deletion(backup, cleanup)
        backup.start(
            {
                "includedNamespaces": [content.namespace],
                "excludedResources": [_DEFINITIONS],
                "storageLocation": name_of(self._location),
                "defaultVolumesToFsBackup": velero.has_node_agent,
                "snapshotVolumes": False,
                "ttl": f"{LIFETIME}s",
            }
        )
        self._backup = backup.await_end(deadline, inspect=lambda: None)
        failure = backup.failure(self._backup, velero.server or {})
        if failure:
            raise BackupFailed(failure)

        self._volume_copies = _completed(backup.volume_copies())
        saved_claims = {annotations_of(obj).get(_CLAIM_NAME) for obj in self._volume_copies}
        for claim in content.bound_claims:
            if claim not in saved_claims:
                raise readiness.skipped_claim(cluster, content, claim)

        self.not_saved = content.unsaved_volumes(set(map(_pod_and_volume, self._volume_copies)))

    def _schedule_deletion(self, backup: Operation, cleanup: ExitStack) -> None:
        """Journals the backup. Deleting only its object would leave its data, from which Velero creates it again."""
        way = {
            "of": operations.UNDO_NAME,
            "namespace": backup.namespace,
            "name": backup.name,
            "repository": self.content.namespace if self.content.is_own else "",
        }
        entry = undo.begin(
            backup.cluster, f"Backup {backup.namespace}/{backup.name}", undo_spec=way
        )

        def delete() -> None:
            operations.delete_backup(backup.cluster, way)
            undo.end(backup.cluster, entry)

        cleanup.callback(delete)

    def isolate(self, cluster: Cluster, namespace: str) -> RestoreIsolation | None:
        # Read-only runs load this module too, and need no probes.
        from pytest_k8sha.disaster_recovery.backup.isolation import namespaces, policies

        content = self.content
        if content.is_own or self.is_original(cluster, namespace):
            return None

        # Velero also restores the policies that an operator owns.
        kinds = ClusterObjects(cluster).kinds
        served = [key for key in content.objects if (key.group, key.kind) in kinds]
        resources = {key: kinds[key.group, key.kind].qualified for key in served}
        excluded = policies.excluded_resources(cluster.kinds, resources)
        external = external_effects.of_objects(content.restorable, self._resources)
        restored = {key: content.objects[key] for key in served if resources[key] not in external}

        # If the original accepts all connections, so does the copy, which the test may send traffic to.
        allowed: dict[str, list[Object]] = {} if excluded else {"ingress": [{}]}
        opt_out = "call restore(…, isolated=False)"
        isolation = namespaces.RestoreIsolation(cluster, [namespace], opt_out, allowed)
        isolation.begin(restored)
        self._excluded_policies[cluster.name, namespace] = excluded
        return isolation

    def restore(
        self, cluster: Cluster, namespace: str, cleanup: ExitStack, deadline: Deadline
    ) -> dict[Key, str]:
        content = self.content
        objects = _current_objects(cluster)
        location = readiness.target_location(objects, self._location)
        velero = readiness.working_velero(objects, location, copies_files=bool(self._volume_copies))
        if cluster.capabilities.uid != content.cluster_uid:
            self._sync(cluster, location, cleanup)

        # The copy of a user's application must not take over the addresses or cloud resources of the original.
        excluded: dict[str, str] = {}
        if not content.is_own and not self.is_original(cluster, namespace):
            excluded = external_effects.of_objects(content.restorable, self._resources)
        excluded |= self._excluded_policies.pop((cluster.name, namespace), {})

        spec: Object = {
            "backupName": self.name,
            "includedNamespaces": [content.namespace],
            "excludedResources": sorted(excluded),
            "restorePVs": False,
        }
        if namespace != content.namespace:
            spec["namespaceMapping"] = {content.namespace: namespace}

        restore = Operation(cluster, velero.namespace, "Restore", nonce("k8sha-restore"))
        cleanup.enter_context(
            operations.journalled_restore(cluster, velero.namespace, restore.name)
        )
        restore.start(spec)
        ended = restore.await_end(deadline, partial(self._require_progress, restore, namespace, {}))
        failure = restore.failure(ended, velero.server or {})
        if failure:
            raise RestoreFailed(failure)

        self._require_volumes(restore)
        return {key: excluded[name] for key, name in self._resources.items() if name in excluded}

    def _sync(self, cluster: Cluster, location: Object, cleanup: ExitStack) -> None:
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

    def _require_progress(self, restore: Operation, namespace: str, waits: dict[str, Wait]) -> None:
        """Raises `RestoreFailed` if a pod that waits for its files cannot start. ``waits`` remembers, by pod, for how
        long each obstacle has lasted."""
        cluster = restore.cluster
        require_bindable_claims(cluster, namespace, self.content)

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


def _current_objects(cluster: Cluster) -> ClusterObjects:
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
    manifest["metadata"].pop("finalizers", None)
    manifest["status"] = obj["status"]
    return manifest
