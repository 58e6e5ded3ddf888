"""The objects of a cluster at one time, without secret values."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass, field
from typing import TYPE_CHECKING

from pytest_k8sha.clusters.kube.listing.list_cache import compacted
from pytest_k8sha.clusters.usage.model import NOT_RECORDED, Usage

if TYPE_CHECKING:
    from pytest_k8sha.clusters.dependencies.graph import DependencyMap
    from pytest_k8sha.core.kubernetes.objects import Object

CONNECTION_REMEDY = (
    "check the connection to the API server and its health, and copy the cluster again"
)
ONLY_POD_OWNERS = "too large for a rehearsal, which copies only those that own running pods"
"""A reason in `ClusterSnapshot.unread`. It keeps a check from taking the copied objects for all."""


@dataclass
class ClusterSnapshot:
    """The redacted objects of a cluster, from which a copy is made.

    ``objects`` and ``unread`` are keyed by resource, such as ``pods`` or ``deployments.apps``.
    Objects may share equal parts: do not change them.
    """

    source: str
    version: str
    """The ``gitVersion`` of the API server."""
    taken: str
    """An RFC 3339 timestamp."""
    objects: dict[str, Sequence[Object]] = field(default_factory=dict)
    """A very large custom kind is a `CompressedList`. Loop over it here: ``snapshot[resource]`` parses it all."""
    unread: dict[str, str] = field(default_factory=dict)
    """The resources that could not be listed, each with the reason."""
    notes: list[str] = field(default_factory=list)
    """Gaps that the objects do not show, such as the differences between a copy and its source."""
    dependencies: DependencyMap | None = None
    """The map that was computed before the redaction. None if the snapshot has none, as in a rehearsal."""
    usage: Usage = NOT_RECORDED

    def __getitem__(self, resource: str) -> list[Object]:
        objects = self.objects.get(resource, [])
        if not isinstance(objects, list):
            objects = self.objects[resource] = compacted(objects)
        return objects

    def of_kind(self, group: str, kind: str) -> list[Object]:
        for resource, objects in self.objects.items():
            if objects and resource.partition(".")[2] == group and objects[0]["kind"] == kind:
                return self[resource]
        return []


def is_forbidden(reason: str) -> bool:
    """Whether a resource of ``unread`` may not be listed.

    For a rejected request, a snapshot stores only the status and the reason of the API server: ``403 Forbidden``.
    """
    return reason.startswith("403")


def remedy_for(reason: str) -> str:
    """Returns the remedy for a resource of ``unread``."""
    if is_forbidden(reason):
        return "grant the role that `k8sha rbac` prints, and copy the cluster again"
    if reason == ONLY_POD_OWNERS:
        return "use --cluster NAME=twin:CONTEXT, which copies all of them"
    return CONNECTION_REMEDY


def annotated(obj: Object, annotations: dict[str, str]) -> Object:
    """Returns the object with additional annotations."""
    metadata = obj.get("metadata") or {}
    return {
        **obj,
        "metadata": {
            **metadata,
            "annotations": {**(metadata.get("annotations") or {}), **annotations},
        },
    }
