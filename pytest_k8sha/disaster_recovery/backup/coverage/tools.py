"""What a backup tool says about a claim, and how a system declares such a tool."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Sequence
from dataclasses import dataclass
from enum import IntEnum, auto
from typing import TYPE_CHECKING

from pytest_k8sha.core.durations import DAY
from pytest_k8sha.core.registry import ExtensionPoint

if TYPE_CHECKING:
    from pytest_k8sha.core.kubernetes.objects import Object
    from pytest_k8sha.disaster_recovery.backup.coverage.claims import Claim
    from pytest_k8sha.disaster_recovery.backup.coverage.objects import ClusterObjects
    from pytest_k8sha.disaster_recovery.backup.namespaces.method import SavedNamespace

RECENT = 8 * DAY
"""Seconds for which a backup without a visible schedule shows that something makes backups, at least weekly."""


class State(IntEnum):
    """How a tool treats a claim. Of several answers for one claim, the first in this order counts."""

    COVERED = auto()
    UNREADABLE = auto()
    """A request for the tool's objects failed."""
    UNKNOWN = auto()
    """The tool may cover the claim, but its objects do not show that."""
    MISNAMED = auto()
    """A schedule names a namespace that does not exist, and that resembles the claim's."""
    NO_DATA = auto()
    """A schedule selects the claim, and does not copy its volume."""
    INACTIVE = auto()
    """A schedule selects the claim, and makes no backups."""
    EXCLUDED = auto()
    """A setting leaves out this claim in particular."""
    NOT_SELECTED = auto()


@dataclass(frozen=True)
class Coverage:
    """One tool's answer for one claim. ``reason`` and ``remedy`` name no single replica's claim or pod, so that the
    claims of a workload share them."""

    claim: Claim
    state: State
    reason: str
    remedy: str = ""
    schedule: Object | None = None
    is_overdue: bool = False
    """For `State.INACTIVE`, whether the schedule is meant to run, and has no recent success."""
    reported_as: tuple[Object, str] | None = None
    """The object and the cause under which another check reports an overdue backup, so that both make one problem."""


@dataclass(frozen=True)
class BackupTool:
    """A system that backs up claims. ``coverage`` gets the claims that ``handles`` accepts, and may give any number of
    answers for each. If it raises a `K8shaError`, none of them counts as uncovered."""

    name: str
    coverage: Callable[[ClusterObjects, Sequence[Claim]], Iterable[Coverage]]
    handles: Callable[[Claim], bool] = bool
    operator_group: str = ""
    """For a database operator, its API group. The tool then knows all that the operator does for backups."""
    namespace_backup: type[SavedNamespace] | None = None
    """Implements `Cluster.backup` on the clusters that have the tool."""


BACKUP_TOOLS: ExtensionPoint[BackupTool] = ExtensionPoint("StorageSystem.backup_tools", BackupTool)
