"""Writes to all members of a database concurrently, with one ledger each. The member that accepts writes is the
leader."""

from __future__ import annotations

from bisect import bisect
from collections.abc import Callable, Sequence
from contextlib import ExitStack, closing
from dataclasses import dataclass, field
from functools import partial
from itertools import groupby, pairwise
from math import inf
from pathlib import Path
from typing import TYPE_CHECKING, Any, Self

from pytest_k8sha.core import clock
from pytest_k8sha.core.errors import Inconclusive, K8shaError, WaitTimeout
from pytest_k8sha.core.wait import eventually, wait_at_most
from pytest_k8sha.experiments.databases.clients import (
    RATE,
    EndpointClient,
    PrimaryReader,
    client_pod,
)
from pytest_k8sha.experiments.databases.database import (
    await_primary,
    primary_of,
    read_table,
    table_name,
)
from pytest_k8sha.experiments.databases.endpoints import endpoints_of
from pytest_k8sha.experiments.databases.pod_database import PodDatabase, require_read_only_replicas
from pytest_k8sha.experiments.probes.interval import Interval
from pytest_k8sha.experiments.writes.data_loss.read_anomalies import History, Read, as_bits
from pytest_k8sha.experiments.writes.data_loss.split_brain import (
    AcknowledgedWrite,
    find_split_brain,
    taken,
)
from pytest_k8sha.experiments.writes.data_loss.writer import LedgerWriter, new_ledger, writing
from pytest_k8sha.experiments.writes.data_loss.writes import Attempt, Record, WriteOutcome

if TYPE_CHECKING:
    from pytest_k8sha.experiments.databases.database import Connection
    from pytest_k8sha.experiments.databases.engine import Endpoint
    from pytest_k8sha.experiments.databases.operators import Database
    from pytest_k8sha.experiments.writes.data_loss.loss import Loss

MIN_WRITES = 5
"""Writes that must be acknowledged before a fault, so that there is data to lose."""


SETTLE_TIMEOUT = 60.0
"""Seconds after a fault for an old primary to step down."""


@dataclass(frozen=True)
class Overlap:
    """Two members acknowledged writes at the same time. ``duration`` runs from the first write of the ``new`` primary
    to the last write of the ``old`` one."""

    old: str
    new: str
    duration: Interval

    @classmethod
    def between(cls, first: AcknowledgedWrite, last: AcknowledgedWrite) -> Overlap:
        duration = Interval(max(0.0, last.invoked - first.settled), last.settled - first.invoked)
        return cls(last.member, first.member, duration)


@dataclass
class MemberWrites:
    """The writes to one member or endpoint. An endpoint has no ``connection``."""

    name: str
    table: str
    connection: Connection | None
    writer: LedgerWriter

    def sent(self) -> list[Attempt]:
        """Returns all attempts, ordered by sequence number."""
        return list(self.writer.ledger.attempts.values())

    def attempts(self) -> list[Attempt]:
        """Returns those that have ended."""
        return [attempt for attempt in self.sent() if attempt.settled is not None]

    def taken(self) -> list[AcknowledgedWrite]:
        """Returns the acknowledged writes, each with its term if the database has terms."""
        if self.connection:
            return taken(self.attempts(), lambda _: self.name, self.connection.term)
        return taken(self.attempts(), lambda _: self.name)

    def periods(self) -> list[list[AcknowledgedWrite]]:
        """Returns the acknowledged writes, split wherever the member refused one."""
        refused = [
            attempt.seq for attempt in self.attempts() if attempt.outcome is WriteOutcome.FAIL
        ]
        return [
            list(writes)
            for _, writes in groupby(self.taken(), lambda write: bisect(refused, write.seq))
        ]


@dataclass
class ConcurrentWrites:
    """Writes to one database during a ``with`` block. Raises the errors of `Database.temporary_tables`.

    ``folder`` is a private folder for the ledgers. After the block, `lost` returns the lost writes, and `drop_tables`
    drops the tables. With ``as_application``, it also writes through the database's endpoints, and records reads.
    """

    system: Database
    folder: Path
    leader: str = ""
    """The leader when the writes began."""
    members: list[MemberWrites] = field(default_factory=list)
    as_application: bool = False
    multi_primary: bool = field(default=False, init=False)
    clients: list[EndpointClient] = field(default_factory=list, init=False)
    unusable: dict[str, tuple[str, bool]] = field(default_factory=dict, init=False)
    """For each endpoint without a client: the reason, and whether the plan names it."""
    reader: PrimaryReader | None = field(default=None, init=False)
    _final_reads: dict[str, Read] = field(default_factory=dict, init=False, repr=False)
    _tables: ExitStack = field(default_factory=ExitStack, init=False, repr=False, compare=False)

    def __enter__(self) -> Self:
        self.leader = primary_of(self.system)
        if isinstance(self.system, PodDatabase):
            statuses, _ = self.system.statuses()
            self.multi_primary = any(status.component for status in statuses.values())
            require_read_only_replicas(statuses)

        names = self.system.members()
        # Only a `PodDatabase` knows its endpoints.
        database = (
            self.system if self.as_application and isinstance(self.system, PodDatabase) else None
        )
        endpoints = endpoints_of(database) if database else []
        tables = [table_name() for _ in (*names, *endpoints)]
        self._tables.enter_context(self.system.temporary_tables(tables))
        with ExitStack() as stack:
            for name, table in zip(names, tables, strict=False):
                connection = stack.enter_context(closing(self.system.connect(name, table)))
                # One thread: a connection is not thread-safe, and a hung member blocks only its own writer.
                writer = stack.enter_context(writing(connection, self.folder, rate=RATE, threads=1))
                self.members.append(MemberWrites(name, table, connection, writer))

            if database:
                pod = client_pod(database, self.leader) if endpoints else ""
                for endpoint, table in zip(endpoints, tables[len(names) :], strict=True):
                    self._add_client(stack, database, endpoint, pod, table)
                self.reader = stack.enter_context(
                    PrimaryReader(database, self.leader, self._written_tables)
                )
            self._stack = stack.pop_all()
        return self

    def _add_client(
        self, stack: ExitStack, database: PodDatabase, endpoint: Endpoint, pod: str, table: str
    ) -> None:
        """Starts a client of an endpoint in the container of ``pod``, or records why that is not possible."""
        is_named = database.named_endpoints is not None
        if not pod:
            self.unusable[endpoint.name] = (
                "the client runs in a replica's container, and none is ready",
                is_named,
            )
            return

        ledger = stack.enter_context(new_ledger(self.folder))
        client = EndpointClient(database, endpoint, pod, table, ledger)
        try:
            client.connect(self.leader)
        except K8shaError as error:
            self.unusable[endpoint.name] = (
                f"a client in {pod} could not use it before the fault: {error}",
                is_named,
            )
        else:
            stack.callback(client.close)
            self.clients.append(stack.enter_context(client))

    def writes_of(self, client: EndpointClient) -> MemberWrites:
        return MemberWrites(client.endpoint.name, client.table, None, client)

    def _writers(self) -> list[MemberWrites]:
        """Returns the members and endpoints that have acknowledged a write."""
        endpoints = [self.writes_of(client) for client in self.clients]
        return [writer for writer in self.members + endpoints if writer.taken()]

    def _written_tables(self) -> list[str]:
        return [writer.table for writer in self._writers()]

    def histories(self) -> list[History]:
        """Returns the writes and reads of each table. Call `lost` first, which adds the final reads."""
        reads = {table: [read] for table, read in self._final_reads.items()}
        recorded = [
            *(self.reader.reads.items() if self.reader else ()),
            *((c.table, c.reads) for c in self.clients),
        ]
        for table, client_reads in recorded:
            reads.setdefault(table, []).extend(client_reads)
        return [History(w.name, w.sent(), reads.get(w.table, [])) for w in self._writers()]

    def __exit__(self, *details: Any) -> None:  # noqa: PYI036 - passed on to a typed method
        self._stack.__exit__(*details)

    def drop_tables(self) -> None:
        """Drops the tables, if they were created. Raises `K8shaError` if that fails."""
        self._tables.close()

    def taken(self, writers: Sequence[MemberWrites] = ()) -> list[AcknowledgedWrite]:
        """Returns the acknowledged writes of ``writers``, by default the members, ordered by acknowledgement."""
        return sorted(
            (write for w in writers or self.members for write in w.taken()),
            key=lambda write: write.settled,
        )

    def await_control(self, within: float) -> None:
        """Waits until the leader has acknowledged `MIN_WRITES` writes, and every other member has rejected one. Raises
        `WaitTimeout`."""

        def writes_accepted() -> bool:
            for member in self.members:
                if member.name == self.leader:
                    count = len(member.taken())
                    assert count >= MIN_WRITES, (  # noqa: S101
                        f"{member.name} is the leader, and accepted {count} writes"
                    )
                else:
                    assert any(map(_answered, member.attempts())), (  # noqa: S101
                        f"{member.name} is not responding"
                    )

            assert not self.reader or self.reader.reads, f"no read from {self.leader} has succeeded"  # noqa: S101
            return True

        eventually(writes_accepted, what=f"writes to {self.system} are accepted", timeout=within)

    def await_answers(self, since: float, within: float, down: Sequence[str] = ()) -> None:
        """Waits until every member has responded to a write sent after ``since``, and one member and every endpoint
        that is not ``down`` has acknowledged such a write. Gives up without an error after ``within`` seconds."""

        def all_answered() -> bool:
            if not any(write.invoked > since for write in self.taken()):
                return False

            clients = [client for client in self.clients if client.endpoint.name not in down]
            if not all(client.has_written_since(since) for client in clients):
                return False
            return all(_has_responded(member, since) for member in self.members)

        wait_at_most(all_answered, goal="every member has responded", timeout=within)

    def resumed(
        self, since: float, *, elsewhere: bool, began: float | None = None
    ) -> AcknowledgedWrite | None:
        """Returns the first write that was acknowledged after a fault whose injection lasted from ``began`` to
        ``since``.

        It counts if another member acknowledged it or, unless ``elsewhere`` is set, if the old leader did after a
        failed write. Writes that a terminating leader still accepts do not count.
        """
        began = since if began is None else began
        for write in self.taken():
            if write.invoked <= since:
                continue
            if write.member != self.leader or (
                not elsewhere and self._failed(began, write.invoked)
            ):
                return write
        return None

    def is_asked(self, since: float) -> bool:
        """Whether a write was sent to the original leader after ``since``, with or without a response."""
        return any(attempt.invoked > since for attempt in self._original_leader.sent())

    def has_responded(self, since: float) -> bool:
        """Whether the original leader has acknowledged or refused a write that was sent after ``since``."""
        return _has_responded(self._original_leader, since)

    @property
    def _original_leader(self) -> MemberWrites:
        return next(member for member in self.members if member.name == self.leader)

    def _failed(self, start: float, end: float) -> bool:
        """Whether a write to the original leader ended without an acknowledgement between these times."""
        attempts = self._original_leader.attempts()
        return any(
            a.outcome is not WriteOutcome.OK and start < (a.settled or 0.0) <= end for a in attempts
        )

    def halt(self, since: float, writers: Sequence[MemberWrites] = ()) -> Interval | None:
        """Returns the longest write outage of ``writers``, by default the members, between two acknowledged writes.
        Returns None if no write was acknowledged after ``since``.

        The outage began no later than the first failure on the old leader, and ended no earlier than the last rejection
        by the new one. An outage that lasted until the writes stopped has no upper bound.
        """
        writes = self.taken(writers)
        gaps = [(before, after) for before, after in pairwise(writes) if after.settled > since]
        if not gaps:
            return None

        before, after = max(gaps, key=lambda gap: gap[1].settled - gap[0].invoked)
        longest = after.settled - before.invoked

        failures = {writer.name: _failures(writer) for writer in writers or self.members}
        failed = [a.settled or 0.0 for a in failures[before.member] if a.invoked > before.invoked]
        refused = [a.invoked for a in failures[after.member] if a.invoked < after.invoked]
        shortest = 0.0
        if failed and refused:
            shortest = max(refused) - min(failed)

        last = writes[-1]
        still_failing = [a for a in failures[last.member] if a.invoked > last.invoked]
        if still_failing:
            so_far = still_failing[-1].invoked - (still_failing[0].settled or 0.0)
            return Interval(max(0.0, min(shortest, longest), so_far), inf)

        return Interval(min(max(0.0, shortest), longest), longest)

    def lost(self, inject: Interval) -> dict[str, Loss]:
        """Returns the loss among the writes that each member or endpoint acknowledged, by name. Omits those that
        acknowledged none.

        Raises `Inconclusive` if no write was acknowledged at all, and the errors of `read_table`.
        """
        read_records = self._reader()

        def read(table: str) -> list[Record]:
            invoked = clock.now()
            records = read_records(table)
            values = as_bits(record.seq for record in records)
            self._final_reads[table] = Read("the final read", invoked, clock.now(), values)
            return records

        losses = {
            each.name: each.writer.compare(partial(read, each.table), inject=inject)
            for each in self._writers()
        }
        if not losses:
            raise Inconclusive(f"{self.system} acknowledged no write, so none can be lost")
        return losses

    def _reader(self) -> Callable[[str], list[Record]]:
        """Returns a function that reads the records of a table.

        Reads from the primary. If two remain, it reads from the one that took over, as new clients would.
        """
        writes = self.taken()
        try:
            if writes:
                await_primary(self.system, SETTLE_TIMEOUT)
        except WaitTimeout:
            primaries = self.system.primaries()
            successors = [
                write.member
                for write in writes
                if write.member != self.leader and write.member in primaries
            ]
            if not successors:
                raise

            def read(table: str) -> list[Record]:
                with closing(self.system.connect(successors[-1], table)) as connection:
                    return connection.read()

            return read

        return partial(read_table, self.system)

    def overlap(self) -> Overlap | None:
        """Returns how long two members acknowledged writes at the same time, or None if they never did.

        Without terms, that is when one member's write lies between two writes of another that refused none in between.
        """
        writes = self.taken()
        if all(write.term for write in writes):
            rivals = find_split_brain(writes)
            if rivals is None:
                return None
            first, second = rivals
            return Overlap.between(
                first, [w for w in writes if (w.member, w.term) == (second.member, second.term)][-1]
            )

        periods = sorted(
            (p for member in self.members for p in member.periods()), key=lambda p: p[0].settled
        )
        for period in periods:
            begin = period[0]
            end = period[-1]
            for write in writes:
                if (
                    write.member != begin.member
                    and begin.settled < write.invoked
                    and write.settled < end.invoked
                ):
                    return Overlap.between(write, end)
        return None

    def overlap_of_sides(self, partition: Interval) -> Overlap | None:
        """Like `overlap`, for multi-primary replication: whether the original leader and the other members both
        acknowledged writes during a partition between them."""
        writes = [
            write
            for write in self.taken()
            if partition.lo < write.invoked and write.settled < partition.hi
        ]
        isolated = [write for write in writes if write.member == self.leader]
        remaining = [write for write in writes if write.member != self.leader]
        if isolated and remaining and remaining[0].settled < isolated[-1].invoked:
            return Overlap.between(remaining[0], isolated[-1])
        return None


def _answered(attempt: Attempt) -> bool:
    """Whether the member acknowledged or refused the write, so that its result is known."""
    return attempt.outcome is not WriteOutcome.INFO


def _has_responded(member: MemberWrites, since: float) -> bool:
    return any(attempt.invoked > since and _answered(attempt) for attempt in member.attempts())


def _failures(writer: MemberWrites) -> list[Attempt]:
    return [attempt for attempt in writer.attempts() if attempt.outcome is not WriteOutcome.OK]
