"""A table of a replicated database, as the store of a ledger."""

from __future__ import annotations

import logging
from collections.abc import Callable, Iterator
from contextlib import ExitStack, closing, contextmanager, suppress
from functools import partial
from typing import TYPE_CHECKING

from pytest_k8sha.clusters.cleanup import undo
from pytest_k8sha.core.errors import K8shaError
from pytest_k8sha.experiments.databases import discovery
from pytest_k8sha.experiments.databases.database import await_primary, primary_of, table_name
from pytest_k8sha.experiments.databases.engine import Status
from pytest_k8sha.experiments.databases.pod_database import PodDatabase, TableConnection
from pytest_k8sha.experiments.writes.data_loss.writes import Record, StoreUnavailable, WriteOutcome

if TYPE_CHECKING:
    from pytest_k8sha.experiments.databases.database import Connection, Database

__tracebackhide__ = True  # pytest shows the test's line, not this module's frames

ELECTION_TIMEOUT = 30.0
"""Seconds for a database to have a primary again, on which its table can be dropped."""


class DatabaseStore:
    """Writes to whichever member accepts writes, like a client with a list of hosts. Use it from one thread.

    A write to a replica that is not read-only would make it diverge. So a member is asked for its role first, unless it
    acknowledged the last write and no replica has been seen to accept writes.
    """

    def __init__(self, database: Database, table: str) -> None:
        self.database = database
        self.table = table
        self.primaries: set[str] = set()
        """The members that have acknowledged a write."""

        self._members: list[str] = []
        """In the order in which they get the next write."""
        self._primary = ""
        self._statuses: dict[str, Status | str] = {}
        self._has_writable_replica = False
        self._idle: dict[str, Connection] = {}
        """A write takes its connection out, since its caller may give up on it and send the next."""

    def write(self, seq: int, payload: bytes) -> WriteOutcome:
        """Offers a write to each member in turn, until one does not refuse it."""
        if not self._primary:
            self._find_members()

        for member in self._members:
            with self._connection(member) as connection:
                outcome = self._offer(member, connection, seq, payload)

            if outcome is WriteOutcome.OK:
                self._primary = member
                self.primaries.add(member)
                return outcome

            self._primary = ""
            self._members = sorted(self._members, key=member.__eq__)  # it goes to the end
            if outcome is not WriteOutcome.FAIL:  # only a refused write may be sent again
                return outcome
        return WriteOutcome.FAIL

    def read(self) -> list[Record]:
        with _unavailable_on_error():
            primary = primary_of(self.database)
        return self._read_member(primary)

    def members(self) -> dict[str, Callable[[], list[Record]]]:
        """Returns a function like `read` for each member that must hold all data, by name."""
        database = self.database
        delayed = database.delayed if isinstance(database, PodDatabase) else frozenset()
        members = [member for member in database.members() if member not in delayed]
        return {member: partial(self._read_member, member) for member in members}

    def statuses(self) -> dict[str, Status | str]:
        """Returns the last known status of each member, or why it is not known. Any thread may call this."""
        return self._statuses.copy()

    def ask_members(self) -> None:
        """Connects to each member and asks for its role, so that no write has to wait for that."""
        self._find_members()
        for member in self._members:
            with self._connection(member) as connection:
                self._may_write(member, connection)

    def close(self) -> None:
        while self._idle:
            self._idle.popitem()[1].close()

    def _offer(self, member: str, connection: Connection, seq: int, payload: bytes) -> WriteOutcome:
        if not self._may_write(member, connection):
            return WriteOutcome.FAIL

        outcome = connection.write(seq, payload)

        # Only the responses of another connection show the member's role.
        if not isinstance(connection, TableConnection):
            is_known = outcome is not WriteOutcome.INFO
            status = Status(primary=outcome is WriteOutcome.OK)
            self._statuses[member] = status if is_known else "it did not confirm a write"
        return outcome

    def _may_write(self, member: str, connection: Connection) -> bool:
        """Whether a write may be sent to this member. Asks for its role if necessary, and remembers it."""
        is_trusted = member == self._primary and not self._has_writable_replica
        if is_trusted or not isinstance(connection, TableConnection):
            return True

        try:
            status = self._statuses[member] = connection.status()
        except K8shaError as error:
            self._statuses[member] = error.problem
            return False

        self._has_writable_replica |= bool(status.writable_replica)
        return status.primary

    def _find_members(self) -> None:
        """Follows the pods that were replaced. The known ones stay if the API server does not respond."""
        with suppress(K8shaError):
            current = self.database.members() or self._members_after_rollout()
            known = [member for member in self._members if member in current]
            self._members = [*known, *(member for member in current if member not in known)]
            for member in self._statuses.keys() - current:
                self._statuses[member] = "its pod does not exist"

    def _members_after_rollout(self) -> list[str]:
        """Finds the pods again: a database knows them by their ReplicaSet, which a Deployment's rollout replaces."""
        database = self.database
        if not isinstance(database, PodDatabase):
            return []

        for current in discovery.discover(database.cluster, [database.namespace]):
            if str(current) == str(database):
                database.containers = current.containers
        return database.members()

    @contextmanager
    def _connection(self, member: str) -> Iterator[Connection]:
        with _unavailable_on_error():
            connection = self._idle.pop(member, None) or self.database.connect(member, self.table)
            try:
                yield connection
            finally:
                if self._idle.setdefault(member, connection) is not connection:
                    connection.close()

    def _read_member(self, member: str) -> list[Record]:
        with (
            _unavailable_on_error(),
            closing(self.database.connect(member, self.table)) as connection,
        ):
            return connection.read()


@contextmanager
def temporary_store(database: Database, table: str = "") -> Iterator[DatabaseStore]:
    """Creates a table in the database, and drops it after the block."""
    store = DatabaseStore(database, table or table_name())
    with _cleanup(store) as stack:
        stack.enter_context(database.temporary_tables([store.table]))
        stack.callback(_await_election, database)
        stack.callback(store.close)
        store.ask_members()
        yield store


@contextmanager
def standby_store(database: Database, table: str) -> Iterator[DatabaseStore]:
    """Like `temporary_store`, for a database that gets the table by replication."""
    store = DatabaseStore(database, table)
    with _cleanup(store) as stack:
        if isinstance(database, PodDatabase):
            step = database.drop_tables_undo([table])
            entry = undo.begin(database.cluster, f"tables of {database}", undo_spec=step)
            stack.callback(_drop_if_promoted, database, table, entry)
        stack.callback(store.close)
        yield store


def _await_election(database: Database) -> None:
    """A failed drill ends as soon as it has removed its fault."""
    with suppress(K8shaError):
        await_primary(database, ELECTION_TIMEOUT)


def _drop_if_promoted(database: PodDatabase, table: str, entry: int) -> None:
    # A standby that was not promoted replicates the drop.
    if database.primaries():
        database.drop_tables([table])
    undo.end(database.cluster, entry)


@contextmanager
def _cleanup(store: DatabaseStore) -> Iterator[ExitStack]:
    """Yields a stack whose failure changes no verdict. The journal has the table, so the run tries again at its end."""
    stack = ExitStack()
    try:
        yield stack
    finally:
        try:
            stack.close()
        except K8shaError as error:
            logger = logging.getLogger(__name__)
            logger.warning("the table %s was not dropped: %s", store.table, error)


@contextmanager
def _unavailable_on_error() -> Iterator[None]:
    try:
        yield
    except K8shaError as error:
        raise StoreUnavailable(str(error)) from error
