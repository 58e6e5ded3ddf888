"""Has Velero run one Restore, and deletes the Restore afterwards."""

from __future__ import annotations

import json
from collections.abc import Iterator, Mapping, Sequence
from contextlib import contextmanager, suppress
from typing import TYPE_CHECKING, Any

from pytest_k8sha.core import clock
from pytest_k8sha.extension import (
    Impact,
    Inconclusive,
    K8shaError,
    NotEvaluated,
    WaitTimeout,
    eventually,
    nonce,
)
from pytest_k8sha.systems.velero import modifiers
from pytest_k8sha.systems.velero.archive import API, ENDED, Stored
from pytest_k8sha.systems.velero.operations import journalled_restore

if TYPE_CHECKING:
    from pytest_k8sha.clusters.kube.resources import Resource
    from pytest_k8sha.extension import ConnectedCluster, Object
    from pytest_k8sha.systems.velero.restore_plan_sections import VeleroPlan

_TIMES = ("startTimestamp", "completionTimestamp")
"""The status fields that together identify a backup."""
_SYNC_TIMEOUT = 150.0
"""Seconds for Velero to sync a backup from the store. By default it syncs every minute."""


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


@contextmanager
def restored(
    cluster: ConnectedCluster,
    stored: Stored,
    plan: VeleroPlan,
    spec: Mapping[str, Any],
    *,
    more_rules: Sequence[Object] = (),
) -> Iterator[Mapping[str, Any]]:
    """Runs a restore to its end, and yields its status. Afterwards deletes the Restore and its log in the store. The
    restored objects remain. ``more_rules`` are resource modifiers that follow those of the plan."""
    name = nonce("k8sha-restore")
    restores = cluster.resource(API, "Restore")
    rules = modifiers.rules_as_written(plan.modifiers) if plan.modifiers else []

    with (
        resource_modifiers(cluster, plan.namespace, name, [*rules, *more_rules]) as reference,
        journalled_restore(cluster, plan.namespace, name),
    ):
        # Do not restore snapshots: no job would delete the volumes created from them.
        spec = {"backupName": stored.name, "restorePVs": False, **spec, **reference}
        created = restores.create({"metadata": {"name": name}, "spec": spec}, plan.namespace)
        yield _await_completion(restores, created, plan.takes)


@contextmanager
def resource_modifiers(
    cluster: ConnectedCluster, namespace: str, name: str, rules: Sequence[Object]
) -> Iterator[Object]:
    """Stores ``rules`` in a ConfigMap for the block, and yields the field of a Restore that refers to it."""
    if not rules:
        yield {}
        return

    config_maps = cluster.resource("v1", "ConfigMap")
    data = {"modifiers": json.dumps({"version": "v1", "resourceModifierRules": rules})}
    config_maps.create({"metadata": {"name": name}, "data": data}, namespace)
    try:
        yield {"resourceModifier": {"kind": "ConfigMap", "name": name}}
    finally:
        with suppress(K8shaError):  # it has the run's label, so the run's cleanup deletes it
            config_maps.delete(name, namespace)


def _await_completion(
    restores: Resource, created: Mapping[str, Any], timeout: float
) -> Mapping[str, Any]:
    """Returns the first terminal status. Velero may repeat its last steps, and then loses the count of attempted hooks.
    Raises `WaitTimeout`."""
    deadline = clock.Deadline(timeout)
    status = dict[str, Any]()
    attempts = 0
    name = created["metadata"]["name"]
    namespace = created["metadata"]["namespace"]
    version = created["metadata"]["resourceVersion"]
    fields = f"metadata.name={name}"
    for event in restores.watch(namespace, fields=fields, timeout=timeout, version=version):
        # If the watch had to list again, the event holds a list of objects.
        objects = event.object if event.type == "RELISTED" else [event.object]
        for restore in objects:
            status = restore.get("status") or {}
            attempts = attempts + 1
            if status.get("phase") in ENDED:
                return status

    last = str(status.get("phase", "no phase"))
    raise WaitTimeout(
        "Velero has finished the restore", waited=deadline.spent, attempts=attempts, last=last
    )
