"""Finds out whether the primary waits for the standby before it acknowledges a write.

A failover cannot show that. If the lag is shorter than the time between two writes, most failovers lose nothing.
"""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass
from typing import TYPE_CHECKING

from pytest_k8sha.core.errors import WaitTimeout
from pytest_k8sha.core.model import Verdict
from pytest_k8sha.core.wait import eventually
from pytest_k8sha.experiments.databases.pod_database import PodDatabase
from pytest_k8sha.experiments.databases.write_store import DatabaseStore

if TYPE_CHECKING:
    from contextlib import AbstractContextManager

    from pytest_k8sha.experiments.writes.read_back import ReadBack
    from pytest_k8sha.experiments.writes.store import TimedStore

__tracebackhide__ = True  # pytest shows the test's line, not this module's frames

SHORTEST_FREEZE = 1.0
LONGEST_FREEZE = 4.0
"""The seconds for which a write may wait for a frozen standby. Its controllers exit after 10 s without their Lease."""

ALLOW_LOSS = 'or allow the loss of the latest writes, as with objective="rpo <= 5s"'


@dataclass(frozen=True)
class ReplicationResult:
    """Whether the replication prevents lost writes: not evaluated if nothing shows it either way."""

    verdict: Verdict = Verdict.NOT_EVALUATED
    problem: str = ""
    remedy: str = f"make the primary wait for the standby, {ALLOW_LOSS}"


UNTESTED = ReplicationResult(
    Verdict.INCONCLUSIVE,
    "the replication was not tested, because another fault was active when the primary was lost",
    f"inject one fault at a time, {ALLOW_LOSS}",
)


@dataclass(frozen=True)
class ReplicationCheck:
    """``freeze`` freezes the standby's cluster during a block, if that is possible. ``write_seconds`` is how long the
    slowest recent write took."""

    primary: TimedStore
    standby: str
    read_back: ReadBack
    freeze: Callable[[], AbstractContextManager[None]] | None
    write_seconds: float

    def run(self) -> ReplicationResult:
        """Passes only if the primary waits for a frozen standby, or says that it waits for another cluster."""
        primary = self.primary.name
        reported = reported_replication(self.primary)
        if reported.problem:
            return reported

        if self.freeze:
            with self.freeze():
                is_acknowledged = self._acknowledges_write()
            if not is_acknowledged:
                return ReplicationResult(Verdict.PASSED)

            # Not a failure, because a third place may hold the writes, such as a quorum or shared storage.
            return ReplicationResult(
                Verdict.INCONCLUSIVE,
                f"{primary} acknowledged a write while {self.standby} was frozen, "
                "so it does not wait for its standby, and another failover can lose writes",
            )

        # A synchronous database without a replica in its own cluster can only wait for another.
        if _member_count(self.primary) == 1:
            return ReplicationResult(Verdict.PASSED)
        return ReplicationResult(
            Verdict.INCONCLUSIVE,
            f"nothing shows that {primary} waits for {self.standby}, which cannot be frozen to test that, "
            "so another failover may lose writes",
            f"use a kind cluster with the impact ceiling disrupt as the standby, {ALLOW_LOSS}",
        )

    def _acknowledges_write(self) -> bool:
        timeout = min(max(SHORTEST_FREEZE, 3 * self.write_seconds), LONGEST_FREEZE)
        try:
            eventually(lambda: self.read_back.write_control(self.primary, timeout), timeout=timeout)
        except WaitTimeout:
            return False
        return True


def reported_replication(primary: TimedStore) -> ReplicationResult:
    """Returns a failure if the store is a database that says itself that it waits for no replica."""
    if not isinstance(primary.store, DatabaseStore):
        return ReplicationResult()

    database = primary.store.database
    if isinstance(database, PodDatabase):
        replication = database.replication()
        is_synchronous = replication.synchronous
        setting = f"{database} has {replication.setting}"
    else:
        is_synchronous = database.is_synchronous()
        setting = f"{database} waits for no replica"
    if is_synchronous:
        return ReplicationResult()

    problem = f"{primary.name} replicates asynchronously, so a failover can lose writes: {setting}"
    return ReplicationResult(Verdict.FAILED, problem)


def replication_within(primary: TimedStore) -> ReplicationResult:
    """Like `reported_replication`, for a failover within one cluster, which takes several members."""
    return reported_replication(primary) if _member_count(primary) > 1 else ReplicationResult()


def has_changed_primary(primary: TimedStore) -> bool:
    """Whether several members of a database have acknowledged writes, even if the first one leads again."""
    return isinstance(primary.store, DatabaseStore) and len(primary.store.primaries) > 1


def _member_count(primary: TimedStore) -> int:
    """Returns 0 for the functions of a test, whose members are unknown."""
    store = primary.store
    return len(store.database.members()) if isinstance(store, DatabaseStore) else 0
