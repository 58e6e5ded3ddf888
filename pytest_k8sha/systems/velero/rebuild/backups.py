"""The objects that Velero's recent backups include, and the Secrets without which they cannot be read."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from typing import TYPE_CHECKING

from pytest_k8sha.checks.restore.coverage.changes import change_since
from pytest_k8sha.checks.restore.rebuild.configuration import Configuration
from pytest_k8sha.checks.restore.rebuild.support import (
    Declaration,
    NeededObject,
    ObjectBackup,
    RebuildSupport,
    Use,
    secret_beside,
)
from pytest_k8sha.core.kubernetes.objects import group_in
from pytest_k8sha.core.kubernetes.pod_templates import pod_spec_of
from pytest_k8sha.extension import (
    Object,
    ObjectRef,
    value_at,
)
from pytest_k8sha.models.backups.tools import Survives
from pytest_k8sha.models.workloads.pod_references import references
from pytest_k8sha.systems.velero.completed_backups import defect_of, recovery_point
from pytest_k8sha.systems.velero.last_success import recency_of
from pytest_k8sha.systems.velero.rebuild import restores
from pytest_k8sha.systems.velero.recovery_points import locations
from pytest_k8sha.systems.velero.recovery_points.inputs import inputs_of
from pytest_k8sha.systems.velero.schedules import template_of
from pytest_k8sha.systems.velero.scope import has_redacted_scope
from pytest_k8sha.systems.velero.template import LEFT_OUT, Choice, includes, needs_pattern

if TYPE_CHECKING:
    from pytest_k8sha.models.backups.objects import ClusterObjects
    from pytest_k8sha.systems.velero.installation import Installation

_REPOSITORY_KEY = "velero-repo-credentials"


def _declarations(objects: ClusterObjects) -> Iterator[Declaration]:
    for velero, schedule in restores.active_schedules(objects):
        finished = velero.finished_backups(schedule)
        completed = [backup for backup in finished if backup["status"]["phase"] == "Completed"]
        usable = [backup for backup in completed if not defect_of(objects, backup)]
        if not usable or recency_of(velero, schedule).is_overdue:
            continue

        backup = max(usable, key=recovery_point)
        spec = backup.get("spec") or template_of(schedule)
        location = velero.location(spec)
        store = locations.store_of(velero, spec)
        inputs = inputs_of(velero, schedule, backup)
        is_outdated = bool(change_since(objects, backup, recovery_point(backup), inputs))
        if location and not store.is_in_cluster:
            is_confirmed = store.survives < Survives.UNKNOWN and not is_outdated
            yield _object_backup(velero, schedule, spec, is_confirmed=is_confirmed)
            yield from _keys(velero, location)


def _object_backup(
    velero: Installation, schedule: Object, spec: Object, *, is_confirmed: bool
) -> ObjectBackup:
    kinds = velero.objects.kinds
    choice = Choice.of(spec, kinds.values())
    is_redacted = has_redacted_scope(spec)

    def holds(ref: ObjectRef, labels: Mapping[str, str] | None) -> bool | None:
        kind = kinds.get((group_in(ref.api_version), ref.kind))
        if is_redacted or kind is None:
            return None
        if not (includes(spec, ref.namespace) and choice.takes_resource(kind.qualified)):
            return False
        if needs_pattern(spec, ref.namespace) and not velero.expands_patterns:
            return velero.expands_patterns
        if labels is None:
            return None
        if labels.get(LEFT_OUT) == "true" or not choice.takes(kind.qualified, labels):
            return False

        # A resource policy can exclude further kinds.
        return True if is_confirmed and not spec.get("resourcePolicy") else None

    return ObjectBackup(
        f"the last backup of Velero {ObjectRef.of(schedule)}", velero.namespace, holds
    )


def _keys(velero: Installation, location: Object) -> Iterator[NeededObject]:
    names = [value_at(location, "spec.credential.name")]
    if not names[0]:
        required = references(pod_spec_of(velero.server or {}))
        names = [reference.name for reference in required if reference.kind == "Secret"]

    for name in names:
        purpose = "the credentials of Velero's backups"
        yield NeededObject(
            secret_beside(location, name), Use.BACKUP, purpose, opens_object_backups=True
        )

    # The server creates this Secret with a fixed password, so it matters only if somebody else wrote to it.
    key = secret_beside(location, _REPOSITORY_KEY)
    writers = (
        value_at(velero.objects.shared(Configuration).find(key), "metadata.managedFields") or ()
    )
    if any(not entry.get("manager", "").startswith("velero") for entry in writers):
        purpose = "the password that encrypts Velero's copies of volumes"
        yield NeededObject(key, Use.BACKUP, purpose, opens_object_backups=True)


REBUILD_SUPPORT = RebuildSupport(_declarations, restores.pods, restores.settings)
