"""The cluster and the namespaces that receive a restore."""

from __future__ import annotations

import copy
from contextlib import ExitStack, suppress
from dataclasses import dataclass, field, replace
from typing import TYPE_CHECKING

from pytest_k8sha.clusters.cleanup import volume_cleanup
from pytest_k8sha.clusters.kube import normalize
from pytest_k8sha.clusters.providers.local import sealing
from pytest_k8sha.core.errors import K8shaError, UsageError
from pytest_k8sha.core.kubernetes.object_keys import Key
from pytest_k8sha.core.kubernetes.objects import is_being_deleted
from pytest_k8sha.core.kubernetes.pod_status import is_terminated
from pytest_k8sha.core.text import listed
from pytest_k8sha.core.wait import await_no_problem, eventually
from pytest_k8sha.experiments.backups.manifests import backup as backups
from pytest_k8sha.experiments.backups.manifests.apply import apply_all, is_restorable

if TYPE_CHECKING:
    from collections.abc import Mapping

    from pytest_k8sha.clusters.cluster import ConnectedCluster
    from pytest_k8sha.core.clock import Deadline
    from pytest_k8sha.core.kubernetes.objects import Object
    from pytest_k8sha.experiments.backups.restore.saved import SavedObjects

__tracebackhide__ = True  # hide this module's frames in pytest tracebacks


@dataclass(frozen=True)
class Destination:
    """Some namespaces of a cluster, or the whole of a cluster that k8sha created."""

    cluster: ConnectedCluster
    namespaces: Mapping[str, str] = field(default_factory=dict)
    """The restored name of each original namespace; empty for the whole cluster."""
    cleanup: ExitStack = field(default_factory=ExitStack)
    """Removes the restored ``namespaces`` when the caller closes it."""
    simulate: bool = True
    """Whether a local cluster gets the nodes and volumes that the pods need."""

    @property
    def runs_nothing(self) -> bool:
        """Whether it is a whole local cluster, where neither containers nor operators run."""
        return not self.namespaces and sealing.is_local(self.cluster.state)

    def is_origin_of(self, backup: SavedObjects) -> bool:
        """Whether the backup is known to be of this cluster."""
        return bool(backup.origin) and backup.origin == self.cluster.capabilities.uid

    def foreign_objects(self, backup: SavedObjects) -> dict[Key, Object]:
        """Returns the objects that would be copies of somebody else's."""
        exempt = set(backup.own_namespaces)
        if self.is_origin_of(backup):
            exempt |= {original for original, name in self.namespaces.items() if original == name}
        return {key: obj for key, obj in backup.objects.items() if key.namespace not in exempt}

    def key_of(self, original: Key) -> Key:
        """Identifies an object of the backup after the restore."""
        namespace = self.namespaces.get(original.namespace, original.namespace)
        return replace(original, namespace=namespace)

    def moved(self, objects: Mapping[Key, Object]) -> dict[Key, Object]:
        """Returns copies of the objects in the restored namespaces. Like Velero, it moves the subjects of bindings."""
        copies = {self.key_of(key): copy.deepcopy(obj) for key, obj in objects.items()}
        for key, obj in copies.items():
            references = [obj["metadata"]]
            if key.qualified == "RoleBinding.rbac.authorization.k8s.io":
                references += obj.get("subjects") or ()

            for reference in references:
                if reference.get("namespace") in self.namespaces:
                    reference["namespace"] = self.namespaces[reference["namespace"]]
        return copies

    def inventory(self) -> tuple[dict[Key, Object], dict[str, str]]:
        """Returns its current objects, and the kinds that could not be listed."""
        self.cluster.snapshot.forget()
        self.cluster.client.discovery.forget()  # the restore may have added kinds

        objects: dict[Key, Object] = {}
        unlisted: dict[str, str] = {}
        for namespace in self.namespaces.values() or [""]:
            found, problems = backups.inventory(self.cluster, namespace)
            objects |= found
            unlisted |= problems
        return objects, unlisted

    def prepare(self, backup: SavedObjects, deadline: Deadline) -> None:
        """Seals a local cluster against the objects of another, and provides the namespaces."""
        state = self.cluster.state
        is_other_cluster = not self.is_origin_of(backup)
        if sealing.is_local(state) and is_other_cluster and self.foreign_objects(backup):
            sealing.seal(state)

        for original in self.namespaces:
            self._prepare_namespace(backup, original, deadline)

    def _prepare_namespace(self, backup: SavedObjects, original: str, deadline: Deadline) -> None:
        cluster = self.cluster
        name = self.namespaces[original]
        namespaces = cluster.resource("v1", "Namespace")
        existing = eventually(
            lambda: namespaces.find(name),
            what=f"the deletion of namespace {name} has finished",
            timeout=deadline.left,
            accept=lambda current: current is None or not is_being_deleted(current),
            describe=lambda _: cluster.deletion_blockers(name),
        )
        manifest = normalize.normal(backup.namespace_object(original))
        manifest.setdefault("metadata", {})["name"] = name

        # If this replaces a user's namespace, it is the only copy of their data, so no cleanup may delete it.
        is_original = name == original and self.is_origin_of(backup)
        belongs_to_user = is_original and original not in backup.own_namespaces
        if existing:
            if not belongs_to_user and not cluster.guard.owns(name):
                raise UsageError(
                    f"namespace {name} on cluster {cluster.name} was not created by this run",
                    remedy="restore into a new namespace, such as namespace=cluster.create_namespace()",
                )

            await_no_problem(
                lambda: listed(self.remnants(backup, backups.list_objects(cluster, name))),
                goal="the deleted objects of the backup are gone",
                timeout=deadline.left,
            )
            namespaces.patch(name, manifest)
        elif belongs_to_user:
            apply_all(cluster, {Key.of(manifest): manifest})
        else:
            namespaces.create(manifest)

        if not belongs_to_user:
            self.cleanup.callback(self._release, name, delete=not existing)
        cluster.await_namespace(name)

    def _release(self, namespace: str, *, delete: bool) -> None:
        # After an error, the run's cleanup tries again, and reports what remains.
        with suppress(K8shaError):
            # A class with the policy Retain would keep a copy of the data.
            volume_cleanup.release_all(self.cluster.client, namespace)
            if delete:
                self.cluster.delete_namespace(namespace, wait=False)

    def remnants(self, backup: SavedObjects, live: Mapping[Key, Object]) -> list[Key]:
        """Returns the objects of the backup that are about to leave ``live``. Raises `UsageError` if one stays."""
        staying = []
        leaving = []
        for original, obj in sorted(backup.objects.items()):
            key = self.key_of(original)
            if key not in live:
                continue

            # The garbage collector may not have reached a pod yet, which would answer with the old data.
            was_running = key.qualified == "Pod" and not is_terminated(obj)
            if original in backup.restorable and is_restorable(live[key]):
                staying.append(key)
            elif was_running or is_being_deleted(live[key]):
                leaving.append(key)

        if staying:
            names = listed([f"{key.kind} {key.name}" for key in staying])
            raise UsageError(
                f"namespace {staying[0].namespace} still has {names}, so a restore there would prove nothing",
                remedy="delete them first, or restore into another cluster or namespace, without applying them there",
            )
        return leaving
