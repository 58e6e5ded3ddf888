"""How a system offers the recovery of a database's physical backups to drills."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass
from typing import TYPE_CHECKING, Protocol

from pytest_k8sha.core.errors import UsageError
from pytest_k8sha.core.registry import ExtensionPoint

if TYPE_CHECKING:
    from pytest_k8sha.api.cluster import Cluster
    from pytest_k8sha.core.finding import Finding
    from pytest_k8sha.experiments.backups.plan import Plan
    from pytest_k8sha.experiments.backups.real_restores import RealRestore


@dataclass(frozen=True)
class PhysicalRecoveryResult:
    """The findings of one recovery, and its entry for the table of recovery points."""

    findings: list[Finding]
    restore: RealRestore


class PhysicalBackup(Protocol):
    """A backup in the restore plan that can be recovered on this machine."""

    @property
    def name(self) -> str:
        """Its name in the plan."""

    @property
    def needs_cluster(self) -> bool:
        """Whether the address of its store is read from the cluster."""

    def recover(
        self, cluster: Cluster | None, check_abort: Callable[[], None]
    ) -> PhysicalRecoveryResult:
        """Recovers and checks the data, and removes it. ``check_abort`` stops that by raising `Inconclusive`."""


PHYSICAL_BACKUPS: ExtensionPoint[Callable[[Plan], list[PhysicalBackup]]] = ExtensionPoint(
    "StorageSystem.physical_backups", Callable
)


def find_backup(plan: Plan, name: str) -> PhysicalBackup:
    """Returns the backup with this name. Raises `UsageError`."""
    backups = {}
    for backups_of in PHYSICAL_BACKUPS:
        for backup in backups_of(plan):
            backups[backup.name] = backup

    if name not in backups:
        raise UsageError("the restore plan has no such backup", value=name, allowed=backups)
    return backups[name]
