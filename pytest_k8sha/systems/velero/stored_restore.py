"""The restore methods for a backup in Velero's store."""

from __future__ import annotations

from abc import abstractmethod
from contextlib import ExitStack
from typing import TYPE_CHECKING, override

from pytest_k8sha.clusters.kube import manifests
from pytest_k8sha.core import clock
from pytest_k8sha.core.kubernetes.object_keys import Key
from pytest_k8sha.extension import (
    Finding,
    Impact,
    Inconclusive,
    NotEvaluated,
    ObjectRef,
    WaitTimeout,
    eventually,
    labels_of,
    value_at,
)
from pytest_k8sha.systems.velero import (
    expected,
    modifiers,
    operations,
    private_store,
    restore_scope,
    server,
    volumes,
)
from pytest_k8sha.systems.velero.archive import API, ENDED
from pytest_k8sha.systems.velero.restore_scope import CLAIMS, VOLUMES, VeleroMethod

if TYPE_CHECKING:
    from pathlib import Path

    from pytest_k8sha.core.safety.journal import Journal
    from pytest_k8sha.experiments.backups.restore.destination import Destination
    from pytest_k8sha.experiments.backups.restore.safeguards import Safeguards
    from pytest_k8sha.extension import ConnectedCluster, Object
    from pytest_k8sha.systems.velero.archive import Stored
    from pytest_k8sha.systems.velero.restore_plan_sections import VeleroPlan

_TIMES = ("startTimestamp", "completionTimestamp")
"""The status fields that together identify a backup."""
_SYNC_TIMEOUT = 150.0
"""Seconds for Velero to sync a backup from the store. By default it syncs every minute."""
_POD_SECURITY = "pod-security.kubernetes.io/"


class StoredRestore(VeleroMethod):
    """Has Velero restore the objects that `takes` selects, with the plan's resource modifiers."""

    def __init__(self, stored: Stored, plan: VeleroPlan) -> None:
        self.stored = stored
        self.plan = plan
        self.origin = ""
        self.status: Object = {}
        """That of Velero's Restore, once it has ended."""
        self.excluded = {
            resource: "the plan excludes its kind"
            for key, resource in stored.resources.items()
            if key.kind in plan.excluded
        }

        rules = modifiers.load(plan.modifiers) if plan.modifiers else None
        self.objects, self.resources = {}, {}
        for key in filter(self.takes, stored.objects):
            obj = expected.modified(stored.objects[key], stored.resources[key], rules)
            self.objects[Key.of(obj)] = obj
            self.resources[Key.of(obj)] = stored.resources[key]

        self.restorable = {
            key: obj for key, obj in self.objects.items() if not expected.unrestored_reason(obj)
        }

    @abstractmethod
    def takes(self, key: Key) -> bool:
        """Whether an object of the backup is part of the restore."""

    def _run(
        self, destination: Destination, safeguards: Safeguards, fields: Object, cleanup: ExitStack
    ) -> operations.Operation:
        """Runs a Restore to its end. ``cleanup`` deletes it. Raises `WaitTimeout`."""
        plan = self.plan
        spec = self.spec(destination, safeguards) | fields
        rules = modifiers.rules_as_written(plan.modifiers) if plan.modifiers else []
        rules += restore_scope.rules(destination.cluster, safeguards, self.objects)

        deadline = clock.Deadline(plan.takes)
        restore = operations.start_restore(
            destination.cluster, plan.namespace, self.stored.name, spec, rules, cleanup
        )
        self.status = restore.await_end(deadline).get("status") or {}
        phase = self.status.get("phase", "no phase")
        if phase not in ENDED:
            raise WaitTimeout(f"{restore} has ended", waited=deadline.spent, attempts=1, last=phase)
        return restore


class ScratchRestore(StoredRestore):
    """Restores the plan's namespaces under other names, with the destination's own Velero. ``origin`` is the UID of the
    cluster that was backed up."""

    def __init__(self, stored: Stored, plan: VeleroPlan, origin: str) -> None:
        super().__init__(stored, plan)
        self.origin = origin
        self.disks = list(filter(self.takes, volumes.on_disks(stored)))
        """The claims whose volume would be a new cloud disk or the application's own, and be deleted with the copy."""
        if self.disks:
            reason = "a trial restore in the same cluster skips the application's disks"
            self.excluded = {**self.excluded, VOLUMES: reason, CLAIMS: reason}

    @override
    def takes(self, key: Key) -> bool:
        return key.namespace in self.plan.namespaces

    @override
    def namespace_object(self, original: str) -> Object:
        # With other labels, the policies and controllers of production might take the copy for the original.
        saved = labels_of(self.stored.objects.get(Key("", "Namespace", "", original), {}))
        labels = {name: value for name, value in saved.items() if name.startswith(_POD_SECURITY)}
        return {"apiVersion": "v1", "kind": "Namespace", "metadata": {"labels": labels}}

    @override
    def create(
        self, destination: Destination, safeguards: Safeguards, deadline: clock.Deadline
    ) -> list[Finding]:
        restore = self._run(destination, safeguards, {}, destination.cleanup)

        # Hooks have their own finding, and each failed one is also an error.
        failed_hooks = value_at(self.status, "hookStatus.hooksFailed") or 0
        has_only_hook_errors = failed_hooks >= max(self.status.get("errors", 0), 1)
        failure = "" if has_only_hook_errors else restore.failure(self.status)
        return [Finding.inconclusive(ObjectRef.for_name("Restore"), failure)] if failure else []


class NewClusterRestore(StoredRestore):
    """Restores everything but volumes and Velero itself, with a server on this machine. ``folder`` is private."""

    def __init__(
        self, stored: Stored, plan: VeleroPlan, folder: Path, journal: Journal | None
    ) -> None:
        super().__init__(stored, plan)
        self.excluded = {**self.excluded, VOLUMES: "volumes are simulated"}
        self._folder = folder
        self._journal = journal

    @override
    def takes(self, key: Key) -> bool:
        # The new cluster has its own Velero, on which the schedules and storage locations would take effect.
        if key.kind == "CustomResourceDefinition":
            return not key.name.endswith(".velero.io")
        return self.plan.namespace != (key.name if key.kind == "Namespace" else key.namespace)

    @override
    def create(
        self, destination: Destination, safeguards: Safeguards, deadline: clock.Deadline
    ) -> list[Finding]:
        cluster, stored, plan = destination.cluster, self.stored, self.plan
        cluster.apply(manifests.load(plan.new_cluster.apply if plan.new_cluster else []))
        with (
            private_store.serving(plan.store, stored.name) as store,
            server.running(
                cluster,
                self._folder,
                namespace=plan.namespace,
                restores_only=True,
                journal=self._journal,
                environment=store.environment,
            ) as velero,
            ExitStack() as cleanup,
        ):
            velero.keep(store.plan, stored.location, read_only=True)
            # This server does not sync backups from the store, so it needs the Backup object to be created for it.
            metadata = {"name": stored.name, "labels": stored.labels}
            about = {"metadata": metadata, "spec": stored.spec, "status": stored.status}
            cluster.resource(API, "Backup").apply(about, plan.namespace)

            # With a namespace filter, cluster-scoped resources must be included explicitly.
            fields = {"excludedNamespaces": [plan.namespace], "includeClusterResources": True}
            self._run(destination, safeguards, fields, cleanup)
        return []


def await_backup(cluster: ConnectedCluster, stored: Stored, plan: VeleroPlan) -> None:
    """Waits until Velero in another cluster has synced the backup from the store. Raises `NotEvaluated` if the impact
    ceiling is below *disrupt* or Velero is missing, and `Inconclusive` if the backup does not appear."""
    if cluster.ceiling < Impact.DISRUPT:
        raise NotEvaluated(
            f"cluster {cluster.name} has the impact ceiling {cluster.ceiling}; a restore needs disrupt"
        )

    velero_backups = cluster.resource(API, "Backup")

    def is_synced() -> bool:
        # That cluster may have its own backup with this name, created by a schedule of the same name.
        status = (velero_backups.find(stored.name, plan.namespace) or {}).get("status") or {}
        return bool(status) and all(status.get(key) == stored.status.get(key) for key in _TIMES)

    try:
        eventually(is_synced, what="Velero has found the backup", timeout=_SYNC_TIMEOUT)
    except WaitTimeout as error:
        raise Inconclusive(
            f"Velero in cluster {cluster.name} has not synced the backup {stored.name}",
            remedy="give it a storage location on the same store, with accessMode: ReadOnly; if it has another backup "
            "of that name, create one with a unique name",
        ) from error
