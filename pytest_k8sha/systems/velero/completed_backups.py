"""What a Backup with the phase Completed can restore. A field that is absent or redacted is no defect."""

from __future__ import annotations

from collections.abc import Sequence
from typing import TYPE_CHECKING

from pytest_k8sha.core.text import listed
from pytest_k8sha.extension import value_at
from pytest_k8sha.systems.velero.installation import started
from pytest_k8sha.systems.velero.scope import has_redacted_scope
from pytest_k8sha.systems.velero.template import includes

if TYPE_CHECKING:
    from pytest_k8sha.extension import Object
    from pytest_k8sha.models.backups.objects import ClusterObjects


def recovery_point(backup: Object) -> str:
    """Returns the start of a Backup, since it may lack any later change. Without one, returns its end."""
    status = backup["status"]
    return str(status.get("startTimestamp") or status.get("completionTimestamp") or started(backup))


def defect_of(objects: ClusterObjects, backup: Object) -> str:
    """Says why a Backup does not count as a success. Empty if it does."""
    if has_expired(objects, backup):
        return f"expired at {backup['status']['expiration']}"
    if value_at(backup, "status.progress.itemsBackedUp") == 0:
        return "completed with 0 items"
    return ""


def has_expired(objects: ClusterObjects, backup: Object) -> bool:
    """Whether Velero may delete a Backup at any time."""
    try:
        return objects.age(value_at(backup, "status.expiration") or "") > 0
    except ValueError:  # absent or redacted
        return False


def doubt_about(backup: Object, namespaces: Sequence[str]) -> str:
    """Says why a Backup is no evidence for any of these namespaces. Empty if it is."""
    # A count of 0 may be omitted.
    if backup["status"].get("progress") == {}:
        return "reports no items"

    spec = backup.get("spec") or {}
    if not namespaces or has_redacted_scope(spec):
        return ""
    if any(includes(spec, namespace) for namespace in namespaces):
        return ""
    return f"does not include {listed(namespaces)}"
