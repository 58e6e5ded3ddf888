"""Detects names that point to the same cluster. A cluster is identified by the uid of its kube-system namespace."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass
from typing import TYPE_CHECKING

from pytest_k8sha.core.errors import Inconclusive, UsageError
from pytest_k8sha.core.model import ObjectRef

if TYPE_CHECKING:
    from pytest_k8sha.clusters.cluster import ConnectedCluster


class DuplicateCluster(UsageError):
    """Two names point to the same cluster."""

    def __init__(self, name: str, other: str) -> None:
        super().__init__(
            f"{name} is the same cluster as {other}",
            remedy="correct the one that points to the wrong cluster, or remove it",
        )


def duplicates(uids: Mapping[str, str]) -> dict[str, str]:
    """Maps each duplicate name to the earlier name of the same cluster. An empty uid is unknown, and not a
    duplicate."""
    first: dict[str, str] = {}
    return {
        name: other
        for name, uid in uids.items()
        if uid and (other := first.setdefault(uid, name)) != name
    }


def distinct(clusters: Mapping[str, ConnectedCluster]) -> None:
    """Verifies that every name points to a different cluster.

    Raises `DuplicateCluster`, and `Inconclusive` if a cluster's uid cannot be read.
    """
    uids = {name: cluster.capabilities.uid for name, cluster in clusters.items()}
    for name, other in duplicates(uids).items():
        raise DuplicateCluster(name, other)

    for name, uid in uids.items():
        if not uid:
            problem = f"it is unknown whether {name} is a distinct cluster"
            raise Inconclusive(problem, remedy="let its context read the namespace kube-system")


@dataclass(frozen=True)
class ClusterSubject:
    """A cluster of the fleet as the subject of a finding."""

    name: str

    @property
    def ref(self) -> ObjectRef:
        return ObjectRef.for_name(self.name, "Cluster")

    def __str__(self) -> str:
        return f"cluster {self.name}"
