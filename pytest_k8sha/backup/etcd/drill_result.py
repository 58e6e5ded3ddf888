"""What a restore of etcd led to."""

from __future__ import annotations

from dataclasses import dataclass, field
from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from pathlib import Path

    from pytest_k8sha.backup.etcd import content, snapshot
    from pytest_k8sha.backup.reliability import Rta
    from pytest_k8sha.errors import K8shaError
    from pytest_k8sha.kube.etcd import KeyValue, WatchEnd
    from pytest_k8sha.probes.interval import Interval
    from pytest_k8sha.probes.loss import Loss


@dataclass(frozen=True)
class ExaminedSnapshot:
    """A snapshot, read by a trial restore. ``refused`` says why it cannot be restored, ``untried`` why it is open
    whether it can; its content is empty then."""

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
        """Why it cannot be used; empty when it can."""
        return self.integrity.problem or self.refused or self.untried


@dataclass(frozen=True)
class MemberAfter:
    """One member after the restore, before any API server wrote to it. ``watch`` resumed where an informer would."""

    name: str
    difference: content.Difference
    digest: str
    revision: int
    watch: WatchEnd


@dataclass
class Drill:
    """What a restore led to. ``source`` is what the snapshot lacks of what it was taken of, None for one that was
    given; ``revision`` the newest one before the disaster; ``inject`` is when the members were killed, on the monotonic
    clock; ``loss`` which writes were lost, or why they could not be read; ``rto`` the seconds until the API served
    again, without an end where it did not, None when a probe saw no outage; ``rta`` has it by its parts, verification
    included."""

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
    silent: list[str] = field(default_factory=list)
    """API servers that gave no list, and why."""
    servers: int = 0
    listed: int = 0
    missing: list[str] = field(default_factory=list)
    """Workloads that were ready before the disaster and are not afterwards, and why."""
    workloads: int = 0
    """How many there were before that the snapshot holds, once those of afterwards were read."""
    younger: list[str] = field(default_factory=list)
    """Users' workloads that the snapshot does not hold: they were made since."""
    canary: str = ""
    """The node on which a new pod was placed afterwards."""
    unplaced: K8shaError | None = None
    """Why there is none."""
    trouble: str = ""
    foreign: bool = False
    """Whether the snapshot is of another cluster."""
    foreign_nodes: list[str] = field(default_factory=list)
    """The other cluster's nodes, which were deleted: no kubelet here answers for them."""
    local_nodes: set[str] = field(default_factory=set)
    """The nodes of this cluster, where the snapshot is of another one."""
    obstacle: str = ""
    """Why pods of the other cluster cannot run here: a pod that does not come then says nothing of the snapshot."""

    @property
    def apart(self) -> bool:
        """Whether a member holds other data than the snapshot: such members never agree, and nothing new is tried."""
        return any(member.difference for member in self.members)
