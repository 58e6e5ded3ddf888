"""Adapts the objects of a snapshot for a copy on which a change is rehearsed."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace
from typing import TYPE_CHECKING

from pytest_k8sha.clusters.kube.changes import managed_by
from pytest_k8sha.clusters.providers.twin.controllers import WORKLOADS
from pytest_k8sha.core.kubernetes.objects import group_of, value_at

if TYPE_CHECKING:
    from pytest_k8sha.clusters.providers.twin.snapshot import ClusterSnapshot
    from pytest_k8sha.core.kubernetes.objects import Object


def adapted(snapshot: ClusterSnapshot) -> ClusterSnapshot:
    """Returns the snapshot with Secrets that can be updated, and with rollouts that do not pause."""
    objects: dict[str, Sequence[Object]] = {}
    for resource, originals in snapshot.objects.items():
        objects[resource] = [with_valid_data(without_delay(obj)) for obj in originals]

    for resource in WORKLOADS.keys() & objects.keys():
        objects[resource] = [without_managers(obj) for obj in objects[resource]]
    return replace(snapshot, objects=objects)


def without_managers(obj: Object) -> Object:
    """Removes ``managedFields``. The API server tracks them only if there are some, which slows each update."""
    metadata = {key: value for key, value in obj["metadata"].items() if key != "managedFields"}
    stripped = {**obj, "metadata": metadata}

    # A field manager can be the only sign of the deployment tool, which decides what a change prunes.
    return stripped if managed_by(stripped) == managed_by(obj) else obj


def without_delay(obj: Object) -> Object:
    """Removes ``minReadySeconds``, which changes only how long a rollout takes."""
    seconds = value_at(obj, "spec.minReadySeconds")
    if group_of(obj) == "apps" and isinstance(seconds, int) and seconds > 0:
        return {
            **obj,
            "spec": {key: value for key, value in obj["spec"].items() if key != "minReadySeconds"},
        }
    return obj


def with_valid_data(obj: Object) -> Object:
    """Sets the values of a redacted Secret to ``{}``. The API server rejects an empty pull secret or SSH key."""
    if (group_of(obj), obj["kind"]) == ("", "Secret") and obj.get("data"):
        return {**obj, "data": dict.fromkeys(obj["data"], "e30=")}
    return obj
