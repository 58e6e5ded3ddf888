"""The store of a drill's database ledger: finds the database, and writes to its primary."""

from __future__ import annotations

from collections import deque
from collections.abc import Iterator, Sequence
from contextlib import ExitStack, contextmanager, suppress
from dataclasses import dataclass
from typing import TYPE_CHECKING

from pytest_k8sha.core.errors import Inconclusive, K8shaError
from pytest_k8sha.core.model import nonce
from pytest_k8sha.experiments.databases import operators, write_store
from pytest_k8sha.experiments.databases.engine import Status
from pytest_k8sha.experiments.databases.pod_database import PodDatabase, TableConnection
from pytest_k8sha.experiments.databases.write_store import temporary_store
from pytest_k8sha.experiments.writes.data_loss.writes import Record, WriteOutcome

if TYPE_CHECKING:
    from pytest_k8sha.drills import spec
    from pytest_k8sha.experiments.databases.database import Connection
    from pytest_k8sha.experiments.databases.operators import Database

ELECTION_TIMEOUT = 30.0


@contextmanager
def opened(databases: Sequence[Database], options: spec.Ledger) -> Iterator[Shards]:
    """Yields the store, with a temporary table in each shard. Raises as `find`."""
    with ExitStack() as stack:
        shards = find(databases, options)
        yield Shards([stack.enter_context(temporary_store(shard)) for shard in shards])


def find(databases: Sequence[Database], options: spec.Ledger) -> list[Database]:
    """Returns the one database that the ledger means, or its shards. A cache counts only if it is named, or if there is
    nothing else. Raises `Inconclusive` if there is no such database, or more than one."""
    if options.name:
        selected = [database for database in databases if database.name == options.name]
    else:
        selected = [
            d for d in databases if not (isinstance(d, PodDatabase) and d.exemption())
        ] or list(databases)

    count = len({_title(database) for database in selected})
    if count == 1:
        return selected

    description = (
        f"database named {options.name}" if options.name else f"{operators.engines()} cluster"
    )
    problem = f"the ledger needs one {description} in {options.namespace or 'default'}, and there are {count}"
    remedy = "select one with `ledger.name`, or name it under `databases` in the restore plan of the drill's cluster"
    raise Inconclusive(
        problem, allowed=sorted({database.name for database in databases}), remedy=remedy
    )


def _title(database: Database) -> str:
    """Returns the name for reports, without the shard."""
    return str(database).partition(", shard ")[0]


class LeaderStore:
    """Writes to whichever member of a database accepts writes, like a client with a list of hosts.

    A write to a replica that is not read-only would make it diverge. So a member is asked for its role first, unless it
    acknowledged the last write and no replica has been seen to accept writes.
    """

    def __init__(self, system: Database, stack: ExitStack) -> None:
        self.database = system
        self._table = nonce("k8sha").replace("-", "_")
        stack.enter_context(self.database.temporary_tables([self._table]))
        stack.callback(self._await_election)
        self._connections: deque[tuple[str, Connection]] = deque()
        for member in self.database.members():
            connection = self.database.connect(member, self._table)
            stack.callback(connection.close)
            self._connections.append((member, connection))

        self._members: dict[str, Status | str] = {}
        self._primary = ""
        self._has_writable_replica = False
        for member, connection in self._connections:
            self._may_write(member, connection)

    def _await_election(self) -> None:
        """The table can be dropped only on a primary, and a failed drill ends as soon as it has removed its fault."""
        with suppress(K8shaError):
            operators.await_primary(self.database, ELECTION_TIMEOUT)

    def members(self) -> dict[str, Status | str]:
        """Returns the last known status of each member, or why it is not known. Any thread may call this."""
        return self._members.copy()

    def write(self, seq: int, payload: bytes) -> WriteOutcome:
        """Offers a write to each member in turn, until one does not refuse it."""
        for member, connection in self._connections.copy():
            outcome = (
                connection.write(seq, payload)
                if self._may_write(member, connection)
                else WriteOutcome.FAIL
            )
            self._primary = member if outcome is WriteOutcome.OK else ""
            # Only its responses to writes show its role.
            if not isinstance(connection, TableConnection):
                is_known = outcome is not WriteOutcome.INFO
                self._members[member] = (
                    Status(outcome is WriteOutcome.OK) if is_known else "it did not confirm a write"
                )
            if outcome is not WriteOutcome.OK:
                self._connections.rotate(-1)
            if outcome is not WriteOutcome.FAIL:  # only a refused write may be sent again
                return outcome
        return WriteOutcome.FAIL

    def _may_write(self, member: str, connection: Connection) -> bool:
        """Whether a write may be sent to this member. Asks for its role if necessary, and remembers
        it.
        """
        if not isinstance(connection, TableConnection) or (
            member == self._primary and not self._has_writable_replica
        ):
            return True

        try:
            status = self._members[member] = connection.status()
        except K8shaError as error:
            self._members[member] = error.problem
            return False

        self._has_writable_replica |= bool(status.writable_replica)
        return status.primary

    def read(self) -> list[Record]:
        return operators.read_table(self.database, self._table)


@dataclass
class DatabaseStore:
    """Writes to the shards of a database in turn. Most databases have one."""

    shards: Sequence[LeaderStore]

    def __str__(self) -> str:
        first = self.shards[0].database
        if len(self.shards) == 1:
            return str(first)
        return f"the {len(self.shards)} shards of {_title(first)}"

    def write(self, seq: int, payload: bytes) -> WriteOutcome:
        return self.shards[seq % len(self.shards)].write(seq, payload)

    def read(self) -> list[Record]:
        return [record for shard in self.shards for record in shard.read()]


@dataclass
class Shards:
    """Writes to the shards of a database in turn. Most databases have one."""

    shards: Sequence[write_store.DatabaseStore]

    def __str__(self) -> str:
        first = self.shards[0].database
        if len(self.shards) == 1:
            return str(first)
        return f"the {len(self.shards)} shards of {_title(first)}"

    def write(self, seq: int, payload: bytes) -> WriteOutcome:
        return self.shards[seq % len(self.shards)].write(seq, payload)

    def read(self) -> list[Record]:
        return [record for shard in self.shards for record in shard.read()]
