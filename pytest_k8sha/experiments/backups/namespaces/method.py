"""What a way to back up a namespace must implement."""

from __future__ import annotations

from abc import abstractmethod
from dataclasses import dataclass
from typing import TYPE_CHECKING, ClassVar, override

from pytest_k8sha.core.errors import ImpactRefused, K8shaError
from pytest_k8sha.core.model import Impact, nonce
from pytest_k8sha.experiments.backups.restore.method import RestoreMethod
from pytest_k8sha.models.backups.tools import BackupTool

if TYPE_CHECKING:
    from contextlib import ExitStack

    from pytest_k8sha.clusters.cluster import ConnectedCluster
    from pytest_k8sha.core.clock import Deadline
    from pytest_k8sha.core.kubernetes.objects import Object
    from pytest_k8sha.experiments.backups.namespaces.content import NamespaceContent

__tracebackhide__ = True  # hide this module's frames in pytest tracebacks


class BackupFailed(K8shaError, AssertionError):
    """A backup was not created, or is incomplete."""


class SavedNamespace(RestoreMethod):
    """One backup of a namespace. Each subclass is a method of `Cluster.backup`."""

    method: ClassVar[str]
    """The value of the argument ``method``."""
    title: ClassVar[str]
    """Completes "restoring with …"."""
    impact: ClassVar[Impact]
    """Its impact if the run has created the namespace. Otherwise it is *disrupt*."""

    def __init__(self, content: NamespaceContent) -> None:
        self.name = nonce("k8sha-backup")
        self.content = content
        self.origin = content.cluster_uid
        self.objects = content.objects
        self.restorable = content.restorable
        self.own_namespaces = [content.namespace] if content.is_own else []
        self.not_saved = content.unsaved_volumes()
        self.warnings: dict[str, str] = {}
        self.empty_claims: set[str] = set()

    @property
    def claims_with_data(self) -> tuple[str, ...]:
        return tuple(name for name in self.content.bound_claims if name not in self.empty_claims)

    @classmethod
    @abstractmethod
    def is_installed(cls, cluster: ConnectedCluster) -> bool:
        """Whether the cluster has the tool, even if it is broken."""

    @abstractmethod
    def save(self, cluster: ConnectedCluster, cleanup: ExitStack, deadline: Deadline) -> None:
        """Saves the objects and the data of every bound claim, or raises. ``cleanup`` deletes the backup."""

    @abstractmethod
    def keep(self) -> str:
        """Makes the backup outlive the run. Returns where it is, and how to delete it."""

    @override
    def namespace_object(self, original: str) -> Object:
        return self.content.namespace_object

    @classmethod
    def permit(cls, cluster: ConnectedCluster, verb: str, *, is_own: bool) -> None:
        """Raises `ImpactRefused` above the impact ceiling. The guard does not see what a tool or a node does."""
        impact = cls.impact if is_own else Impact.DISRUPT
        if impact <= cluster.ceiling:
            return

        cause = f"with {cls.title}" if is_own else "of a namespace that this run did not create"
        raise ImpactRefused(
            f"a {verb} {cause} has the impact {impact}, but the impact ceiling of {cluster.name} is {cluster.ceiling}",
            remedy=f'raise its ceiling, or skip the test on it with the marker k8sha_impact("{impact}")',
        )


@dataclass(frozen=True, kw_only=True)
class NamespaceBackupTool(BackupTool):
    """A backup tool that also implements `Cluster.backup`, on the clusters that have it."""

    method: type[SavedNamespace]
