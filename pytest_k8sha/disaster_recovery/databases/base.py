"""The database protocols of earlier releases, which ``pytest_k8sha_stateful_plugs`` still accepts.

The checks use the protocols of `pytest_k8sha.disaster_recovery.databases.operators`, and so should new code.
"""

from __future__ import annotations

from collections.abc import Collection, Sequence
from typing import TYPE_CHECKING, Protocol

from pytest_k8sha.disaster_recovery.databases.operators import SplitBrain as SplitBrain

if TYPE_CHECKING:
    from pytest_k8sha.clusters.cluster import Cluster
    from pytest_k8sha.faults.probes.data_loss.writer import Writer
    from pytest_k8sha.faults.probes.data_loss.writes import Record


class Seat(Protocol):
    """A client connection to one member, leader or not. One thread uses it at a time."""

    @property
    def store(self) -> Writer:
        """The store that a ledger writes to. Writes return *fail* while the member is not the leader."""

    def term(self, seq: int) -> str:
        """Returns the term in which a write was acknowledged, or an empty string if it was not. The term of each leader
        sorts after that of the previous one."""

    def close(self) -> None: ...


class System(Protocol):
    """A replicated database whose members are pods. Every method may raise `K8shaError`."""

    @property
    def name(self) -> str: ...

    @property
    def namespace(self) -> str: ...

    def __str__(self) -> str:
        """Returns the name for reports, such as ``PostgreSQL NAMESPACE/NAME``."""

    def members(self) -> list[str]:
        """Returns the names of its current pods."""

    def leader(self) -> str:
        """Returns the member that reports that it accepts writes. Raises `SplitBrain` if there are several, and
        `Inconclusive` if there is none."""

    def guarded(self) -> bool:
        """Whether the leader waits for another member before it acknowledges a write."""

    def prepare(self, places: Sequence[str]) -> None:
        """Creates tables for test writes. Records them in the journal first."""

    def seat(self, member: str, place: str) -> Seat:
        """Returns a connection to one member that writes to the table ``place``."""

    def read(self, place: str) -> list[Record]:
        """Returns the records of a table on the leader."""

    def clear(self) -> None:
        """Drops the tables that `prepare` created."""

    def container(self, member: str) -> str:
        """Returns the container that runs the member's server. Faults target it."""

    def verify(self, within: float) -> dict[str, str]:
        """Returns the problem of each replica, by name. The text is empty if a write on the leader reached the replica
        within ``within`` seconds."""


class Plug(Protocol):
    """Finds the databases of one product, whose name is ``sort``."""

    @property
    def sort(self) -> str: ...

    @property
    def marks(self) -> str:
        """The labels that it looks for, as text for messages."""

    def find(self, cluster: Cluster, namespaces: Collection[str] = ()) -> list[System]:
        """Returns the databases in the namespaces, or in all but the system namespaces if none is given."""
