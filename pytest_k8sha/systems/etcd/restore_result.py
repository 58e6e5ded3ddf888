"""The results of an etcd restore drill."""

from __future__ import annotations

from dataclasses import dataclass, field
from pathlib import Path
from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from pytest_k8sha.clusters.kube.etcd import KeyValue, WatchEnd
    from pytest_k8sha.experiments.backups.reliability import Rta
    from pytest_k8sha.experiments.probes.interval import Interval
    from pytest_k8sha.experiments.writes.data_loss.loss import Loss
    from pytest_k8sha.extension import Finding, K8shaError
    from pytest_k8sha.systems.etcd import content, snapshot


@dataclass(frozen=True)
class ExaminedSnapshot:
    """A snapshot, as read by a trial restore. ``refused`` is the reason why it cannot be restored, and ``untried`` the
    reason why that could not be tested. In both cases its content is empty."""

    path: Path
    integrity: snapshot.Integrity
    refused: str = ""
    untried: str = ""
    revision: int = 0
    content: dict[bytes, KeyValue] = field(default_factory=dict, repr=False)

    @property
    def good(self) -> bool:
        return not self.trouble

    @property
    def trouble(self) -> str:
        """Why the snapshot cannot be used. Empty if it can."""
        return self.integrity.problem or self.refused or self.untried


@dataclass(frozen=True)
class MemberAfter:
    """One member after the restore, before any API server wrote to it. ``watch`` resumed at the revision that an
    informer would use."""

    name: str
    difference: content.Difference
    digest: str
    revision: int
    watch: WatchEnd


@dataclass
class Drill:
    """The result of a restore drill.

    ``source`` holds the differences between the snapshot and its source, or None if the user supplied the snapshot.
    ``revision`` is the last revision before the disaster. ``inject`` is when the members were killed, on the monotonic
    clock. ``loss`` holds the lost writes, or the reason why they could not be read. ``rto`` is the seconds until the
    API served again: unbounded if it never did, None if the probe saw no outage. ``rta`` splits that time into phases,
    including verification.
    """

    taken: ExaminedSnapshot
    source: content.Difference | None
    revision: int
    digest: str
    members: list[MemberAfter]
    inject: Interval
    loss: Loss | K8shaError
    rto: Interval | None
    rta: Rta | None = None
    disagreements: list[str] = field(default_factory=list)
    """The lists that differ between API servers, or between etcd and a watch cache."""
    silent: list[str] = field(default_factory=list)
    """API servers that returned no list, each with the reason."""
    servers: int = 0
    """The number of API servers whose lists were compared."""
    listed: int = 0
    """The number of objects in those lists."""
    missing: list[str] = field(default_factory=list)
    """Workloads that were ready before the disaster and are not afterwards, and why."""
    workloads: int = 0
    """The number of earlier workloads that the snapshot contains. Set once the restored workloads were read."""
    younger: list[str] = field(default_factory=list)
    """User workloads that were created after the snapshot."""
    canary: str = ""
    """The node on which a new pod was placed afterwards."""
    unplaced: K8shaError | None = None
    """Why the new pod was not scheduled."""
    trouble: str = ""
    """The first error that prevented reading the state after the restore."""
    foreign: bool = False
    """Whether the snapshot is of another cluster."""
    foreign_nodes: list[str] = field(default_factory=list)
    """The other cluster's nodes. They were deleted, because they have no kubelet here."""
    local_nodes: set[str] = field(default_factory=set)
    """The nodes of this cluster, where the snapshot is of another one."""
    obstacle: str = ""
    """Why pods of the other cluster cannot run here. If set, a missing pod proves nothing about the snapshot."""
    outcome: list[Finding] = field(default_factory=list)
    """Whether the claims are bound, and the Services have endpoints."""

    @property
    def apart(self) -> bool:
        """Whether a member's data differs from the snapshot. Such members never converge, so no new workload is
        tested."""
        return any(member.difference for member in self.members)
