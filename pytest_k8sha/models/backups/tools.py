"""What a backup tool says about a claim, and how a system declares such a tool."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Sequence
from dataclasses import dataclass
from enum import IntEnum, auto
from typing import TYPE_CHECKING

from pytest_k8sha.core.durations import DAY
from pytest_k8sha.core.registry import ExtensionPoint

if TYPE_CHECKING:
    from pytest_k8sha.core.finding import RootCause
    from pytest_k8sha.core.kubernetes.objects import Object
    from pytest_k8sha.core.model import ObjectRef
    from pytest_k8sha.models.backups.claims import Claim
    from pytest_k8sha.models.backups.objects import ClusterObjects

RECENT = 8 * DAY
"""Seconds for which a backup without a visible schedule shows that something makes backups, at least weekly."""
OUTSIDE = "an object store outside the cluster"
"""Where remedies advise to keep backups."""
NO_TOOL = "no backup tool or backup CronJob covers it"
THEN_BACK_UP = "then create a backup"
"""Ends a remedy after which the earlier backups still lack the data, or are still in the old store."""


class State(IntEnum):
    """How a tool treats a claim. Each state after `UNKNOWN` is a failure."""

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
    BLOCKED = auto()
    """Other objects show that the next backup cannot work, such as a network policy."""
    IN_CLUSTER = auto()
    """The backups are lost with the cluster, or with the storage of the claim. Only `survey` sets this."""
    EXCEEDS_RPO = auto()
    """The last backup is older than the RPO. Only `survey` sets this."""


class Survives(IntEnum):
    """The largest loss that a store is known to survive. The best comes first."""

    REGION = auto()
    CLUSTER = auto()
    UNKNOWN = auto()
    VOLUME = auto()
    """It survives the loss of the claim's volume, and is lost with the cluster."""
    NOTHING = auto()


@dataclass(frozen=True)
class Store:
    """The place where backups are kept. `stores.Stores` classifies it."""

    description: str
    survives: Survives = Survives.UNKNOWN
    claims: frozenset[tuple[str, str]] = frozenset()
    """The namespace and name of each claim in which it keeps the backups."""
    is_same_storage: bool = False
    """Whether it consists of snapshots in the storage system of their volume."""

    @property
    def is_in_cluster(self) -> bool:
        """Whether it is lost with the cluster or with its storage."""
        return self.survives > Survives.UNKNOWN

    def holds(self, claim: Claim) -> bool:
        """Whether the store keeps its backups in this claim."""
        return (claim.namespace, claim.name) in self.claims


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
    reported_as: tuple[Object | ObjectRef, str] | None = None
    """The object and the cause under which another check reports an overdue backup, so that both make one problem."""
    saved_by: str = ""
    """What makes the backups, such as ``Velero Schedule velero/nightly``."""
    last_success: str = ""
    """The timestamp of the last successful backup."""
    store: Store | None = None
    """Where the backups are. For a claim without any, where ``remedy`` would put them."""
    last_restore: str = ""
    """The timestamp of the last completed restore of this data that the cluster's objects show."""
    restored_by: str = ""
    is_continuous: bool = False
    """Whether the changes since ``last_success`` are saved too, as by WAL archiving."""
    doubt: str = ""
    """A sentence that says why the backups may survive although ``store`` does not. That makes it a suggestion."""
    is_age_minimum: bool = False
    """Whether the saved data is older than ``last_success``, which is then the time of a copy of the store."""
    caused_by: RootCause | None = None
    """The mistake in a schedule that leaves this claim, and possibly others, without a backup."""
    has_no_schedules: bool = False
    """Whether the tool has no schedule at all, for this claim or any other."""
    tool: str = ""
    """The name of the system that gave the answer. Only `survey` sets this."""
    misses_its_target: bool = False
    """Whether the schedule is set up for the volumes of the claim's namespace, and copies none of them."""
    then_back_up: str = THEN_BACK_UP
    """Replaces `THEN_BACK_UP` for a tool that needs further steps."""
    is_dump: bool = False
    """Whether the server writes the backup, which then has its data wherever it keeps that."""
    outdated_by: str = ""
    """What has changed since the last success, as `changes.change_since` describes it. `survey` applies it."""

    @property
    def survives(self) -> Survives:
        return self.store.survives if self.store else Survives.UNKNOWN

    def reason_with(self, problem: str) -> str:
        """Returns the reason, followed by a problem. Unless the claim is covered, it already names one."""
        separator = ", but" if self.state is State.COVERED else ";"
        return f"{self.reason}{separator} {problem}"

    def age(self, objects: ClusterObjects) -> float | None:
        """Returns the seconds since the last success. None if there is none, or its time is redacted or invalid."""
        try:
            return objects.age(self.last_success) if self.last_success else None
        except ValueError:
            return None


@dataclass(frozen=True)
class BackupTool:
    """A system that backs up claims. ``coverage`` gets the claims that ``handles`` accepts, and may give any number of
    answers for each. If it raises a `K8shaError`, none of them counts as uncovered."""

    name: str
    coverage: Callable[[ClusterObjects, Sequence[Claim]], Iterable[Coverage]]
    handles: Callable[[Claim], bool] = bool
    operator_group: str = ""
    """For a database operator, its API group. The tool then knows all that the operator does for backups."""
    snapshot_store: Callable[[ClusterObjects, Claim, str], Store] | None = None
    """For a storage system, implements `Stores.of_snapshot` for the claims that it handles."""


BACKUP_TOOLS: ExtensionPoint[BackupTool] = ExtensionPoint("StorageSystem.backup_tools", BackupTool)
