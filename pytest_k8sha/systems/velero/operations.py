"""Runs Backups and Restores on a cluster's own Velero, explains their failures, and deletes them."""

from __future__ import annotations

import json
import re
from collections.abc import Callable, Mapping, Sequence
from contextlib import ExitStack, suppress
from typing import TYPE_CHECKING, Any

from pytest_k8sha.clusters.cleanup import undo
from pytest_k8sha.core.errors import NodesSimulated, RequestError
from pytest_k8sha.core.wait import report_wait
from pytest_k8sha.extension import (
    EnvironmentFailure,
    K8shaError,
    UndoHandler,
    eventually,
    name_of,
    nonce,
    redact_text,
    value_at,
)
from pytest_k8sha.systems.velero.archive import API, ENDED
from pytest_k8sha.systems.velero.installation import GROUP

if TYPE_CHECKING:
    from pytest_k8sha.core import clock
    from pytest_k8sha.extension import ConnectedCluster, Object

__tracebackhide__ = True  # hide this module's frames in pytest tracebacks

UNDO_NAME = "velero-backup"
RESTORE_UNDO_NAME = "velero-restore"

_DELETION_TIMEOUT = 120.0
_INSPECTION_INTERVAL = 5.0
_LOG_LINES = 2000
_LOG_TEXT = re.compile(r'\b(?:msg|error)="((?:[^"\\]|\\.)*)"')
_COPY_ENDED = frozenset({"Completed", "Failed", "Canceled"})


class Operation:
    """One Backup or Restore, as ``kind`` says, in Velero's ``namespace``."""

    def __init__(self, cluster: ConnectedCluster, namespace: str, kind: str, name: str) -> None:
        self.cluster = cluster
        self.namespace = namespace
        self.kind = kind
        self.name = name
        self._resource = cluster.resource(API, kind)
        self._copies = cluster.resource(API, f"PodVolume{kind}")
        self._created: Object = {}

    def __str__(self) -> str:
        return f"Velero's {self.kind} {self.name} on cluster {self.cluster.name}"

    def find(self) -> Object | None:
        return self._resource.find(self.name, self.namespace)

    def start(self, spec: Object) -> None:
        manifest = {"metadata": {"name": self.name}, "spec": spec}
        self._created = self._resource.create(manifest, self.namespace)

    def start_without_run_label(self, spec: Object) -> None:
        """Like `start`, but the run's cleanup does not find the object. The caller journals its deletion."""
        self._created = self.cluster.client.request(
            "PATCH",
            self.cluster.client.discovery.find(API, self.kind).path(self.namespace, self.name),
            query={"fieldManager": "pytest-k8sha"},
            body={
                "apiVersion": API,
                "kind": self.kind,
                "metadata": {"name": self.name},
                "spec": spec,
            },
            content_type="application/apply-patch+yaml",
        )

    def volume_copies(self) -> list[Object]:
        """Returns its PodVolumeBackups or PodVolumeRestores."""
        selector = f"velero.io/{self.kind.lower()}-name={self.name}"
        return self._copies.list(self.namespace, labels=selector)

    def await_end(
        self, deadline: clock.Deadline, inspect: Callable[[], None] = lambda: None
    ) -> Object:
        """Returns the object as it first ends, or as it is at the deadline. Velero may repeat its last steps, and then
        loses the count of hooks, so this watches every change.

        Velero waits for hours for a pod that cannot start, so ``inspect`` is called every few seconds, and may raise.
        """
        latest = self._created
        while not deadline.passed:
            events = self._resource.watch(
                self.namespace,
                fields=f"metadata.name={self.name}",
                timeout=min(deadline.left, _INSPECTION_INTERVAL),
                version=latest["metadata"]["resourceVersion"],
            )
            for event in events:
                # If the watch had to list again, the event holds a list of objects.
                objects = event.object if event.type == "RELISTED" else [event.object]
                latest = next(iter(objects), latest)
                if value_at(latest, "status.phase") in ENDED:
                    return latest

            inspect()
            report_wait(f"{self} has ended", deadline)
        return latest

    def failure(self, status: Object, server: Object | None = None) -> str:
        """Describes why it did not succeed; empty if it did. ``server`` is Velero's Deployment, for its log."""
        phase = status.get("phase", "New")
        failed_hooks = value_at(status, "hookStatus.hooksFailed")
        if phase == "Completed" and not failed_hooks and not status.get("errors"):
            return ""

        reasons = [f"{failed_hooks} of its hooks failed"] if failed_hooks else []
        for volume_copy in self.volume_copies():
            copy_phase = value_at(volume_copy, "status.phase") or "New"
            if copy_phase != "Completed":
                spec = volume_copy["spec"]
                volume = f"volume {spec['volume']} of pod {spec['pod']['name']}"
                reasons.append(f"the copy of {volume} is {copy_phase}")

        messages = [status.get("failureReason"), *(status.get("validationErrors") or ())]
        messages += self._logged_errors(server) if server else []
        reasons += [redact_text(message) for message in messages if message]

        state = f"is {phase}" if phase in ENDED else f"is still {phase} after the timeout"
        return "; ".join([f"{self} {state}", *reasons])

    def _logged_errors(self, server: Object) -> list[str]:
        """Returns the first errors in the server's log. The status only counts them."""
        log = ""
        with suppress(RequestError, NodesSimulated):
            log = self.cluster.logs(server, tail=_LOG_LINES)

        lines = [line for line in log.splitlines() if self.name in line and "level=error" in line]
        return [": ".join(_LOG_TEXT.findall(line)).replace('\\"', '"') for line in lines[:3]]

    def stop(self) -> None:
        """Ends it early if it still runs. Velero refuses to delete such a Backup. If such a Restore is deleted, Velero
        keeps trying to update it, and finishes no other meanwhile."""

        def has_stopped() -> bool:
            self._cancel_copies()
            obj = self.find()
            return obj is None or value_at(obj, "status.phase") in {*ENDED, "Deleting"}

        eventually(has_stopped, what=f"{self} has ended", timeout=_DELETION_TIMEOUT)

    def _cancel_copies(self) -> None:
        """Cancels its unfinished copies of volumes, which would keep Velero from starting the next operation."""
        for volume_copy in self.volume_copies():
            phase = value_at(volume_copy, "status.phase") or "New"
            if phase in _COPY_ENDED:
                continue

            patch: Object = {"spec": {"cancel": True}}
            if phase == "New":
                # No node agent takes the copy of a pod that has not started, so none would cancel it.
                patch["status"] = {"phase": "Failed", "message": "the test has ended"}
            self._copies.patch(name_of(volume_copy), patch, self.namespace)

    def delete(self) -> None:
        """Deletes the object, and waits for Velero's finalizer. That leaves the data of a Backup in the store."""
        # A Restore may wait in Velero's queue for hours, and has changed nothing yet.
        phase = value_at(self.find(), "status.phase") or "New"
        if self.kind != "Restore" or phase != "New":
            self.stop()

        self._resource.delete(self.name, self.namespace, missing_ok=True)
        eventually(lambda: not self.find(), what=f"{self} is deleted", timeout=_DELETION_TIMEOUT)


def start_restore(
    cluster: ConnectedCluster,
    namespace: str,
    backup: str,
    spec: Object,
    rules: Sequence[Object],
    cleanup: ExitStack,
) -> Operation:
    """Starts a Restore with the resource modifier ``rules``. ``cleanup`` ends and deletes it, and so does
    `k8sha recover` after SIGKILL.

    That must come before the deletion of its target namespace. Otherwise Velero may create the namespace again,
    without the NetworkPolicy, or wait for hours for the pods that were in it.
    """
    restore = Operation(cluster, namespace, "Restore", nonce("k8sha-restore"))
    config_maps = cluster.resource("v1", "ConfigMap")
    way = {"of": RESTORE_UNDO_NAME, "namespace": namespace, "name": restore.name}
    entry = undo.begin(cluster, f"Restore {namespace}/{restore.name}", undo_spec=way)

    @cleanup.callback
    def delete() -> None:
        # After an error, the run's cleanup tries again, and reports what remains.
        with suppress(K8shaError):
            delete_restore(cluster, way)
            undo.end(cluster, entry)
            if rules:
                config_maps.delete(restore.name, namespace, missing_ok=True)

    spec = {"backupName": backup, **spec}
    if rules:
        data = {"modifiers": json.dumps({"version": "v1", "resourceModifierRules": rules})}
        config_maps.create({"metadata": {"name": restore.name}, "data": data}, namespace)
        spec["resourceModifier"] = {"kind": "ConfigMap", "name": restore.name}

    restore.start(spec)
    return restore


def delete_restore(cluster: ConnectedCluster, way: Mapping[str, Any]) -> None:
    """Ends and deletes a Restore, with its log in the store. Idempotent; see `UndoHandler`."""
    if cluster.client.discovery.by_plural(GROUP, "restores"):
        Operation(cluster, way["namespace"], "Restore", way["name"]).delete()


def delete_backup(cluster: ConnectedCluster, way: Mapping[str, Any]) -> None:
    """Has Velero delete a Backup with its data in the store. Idempotent; see `UndoHandler`."""
    if not cluster.client.discovery.by_plural(GROUP, "backups"):
        return

    backup = Operation(cluster, way["namespace"], "Backup", way["name"])
    if backup.find():
        backup.stop()
        _request_deletion(backup)

    if way["repository"]:
        delete_repository(cluster, way["namespace"], way["repository"])


def _request_deletion(backup: Operation) -> None:
    requests = backup.cluster.resource(API, "DeleteBackupRequest")
    name = nonce(backup.name)
    request = {"metadata": {"name": name}, "spec": {"backupName": backup.name}}
    requests.create(request, backup.namespace)

    def is_deleted() -> bool:
        if not backup.find():
            return True

        errors = value_at(requests.find(name, backup.namespace), "status.errors")
        if errors:
            raise EnvironmentFailure(f"{backup} was not deleted: {redact_text(errors[0])}")
        return False

    eventually(is_deleted, what=f"{backup} is deleted", timeout=_DELETION_TIMEOUT, growth=1.1)


def delete_repository(cluster: ConnectedCluster, namespace: str, volume_namespace: str) -> None:
    """Deletes the BackupRepository of a temporary namespace, for which Velero would run maintenance Jobs forever."""
    repositories = cluster.resource(API, "BackupRepository")
    for repository in repositories.list(namespace):
        if value_at(repository, "spec.volumeNamespace") == volume_namespace:
            repositories.delete(name_of(repository), namespace, missing_ok=True)


UNDO_HANDLERS = [
    UndoHandler(UNDO_NAME, delete_backup),
    UndoHandler(RESTORE_UNDO_NAME, delete_restore),
]
