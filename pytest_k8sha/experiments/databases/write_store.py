"""A temporary table of a database, as the store of `Cluster.writes`."""

from __future__ import annotations

import logging
from collections.abc import Callable, Iterator
from contextlib import ExitStack, closing, contextmanager
from functools import partial
from typing import TYPE_CHECKING

from pytest_k8sha.clusters.cleanup import undo
from pytest_k8sha.core.errors import K8shaError
from pytest_k8sha.experiments.databases import discovery
from pytest_k8sha.experiments.databases.database import await_primary, primary_of
from pytest_k8sha.experiments.databases.pod_database import PodDatabase, require_read_only_replicas
from pytest_k8sha.experiments.writes.data_loss.writes import Record, WriteOutcome
from pytest_k8sha.experiments.writes.store import ClusterStore, StoreUnavailable

if TYPE_CHECKING:
    from pytest_k8sha.experiments.databases.database import Connection, Database

__tracebackhide__ = True  # pytest shows the test's line, not this module's frames


class DatabaseStore(ClusterStore):
    """Writes to one member until that fails, and then tries the next, as a client with several addresses does."""

    threads = 1

    def __init__(self, name: str, database: Database, table: str) -> None:
        super().__init__(name)
        self._database = database
        self._table = table
        self._member = ""
        self._idle: list[tuple[str, Connection]] = []
        """The connections whose last write succeeded. A write takes one out, since it may hang with it."""

    def write(self, seq: int, payload: bytes) -> None:
        with _unavailable_on_error():
            member, connection = self._take_connection()
            outcome = connection.write(seq, payload)
            if outcome is WriteOutcome.OK:
                self._idle.append((member, connection))
                return
            connection.close()

        verb = "refused" if outcome is WriteOutcome.FAIL else "did not acknowledge"
        raise StoreUnavailable(f"{member} {verb} the write")

    def read(self) -> list[Record]:
        with _unavailable_on_error():
            primary = primary_of(self._database)
        return self._read_member(primary)

    def members(self) -> dict[str, Callable[[], list[Record]]]:
        database = self._database
        delayed = database.delayed if isinstance(database, PodDatabase) else frozenset()
        members = [member for member in database.members() if member not in delayed]
        return {member: partial(self._read_member, member) for member in members}

    def leader(self) -> str:
        return await_primary(self._database) if len(self._database.members()) > 1 else ""

    def asynchronous_setting(self) -> str:
        database = self._database
        if not isinstance(database, PodDatabase):
            return "" if database.is_synchronous() else f"{database} waits for no replica"

        replication = database.replication()
        return "" if replication.synchronous else f"{database} has {replication.setting}"

    def waits_for_another_cluster(self) -> bool:
        return len(self._database.members()) == 1 and not self.asynchronous_setting()

    def close(self) -> None:
        for _, connection in self._idle:
            connection.close()

    def _take_connection(self) -> tuple[str, Connection]:
        if self._idle:
            return self._idle.pop()

        members = sorted(self._database.members() or self._members_after_rollout())
        if not members:
            raise StoreUnavailable(f"{self._database} has no pod")

        member = next((name for name in members if name > self._member), members[0])
        self._member = member
        return member, self._database.connect(member, self._table)

    def _members_after_rollout(self) -> list[str]:
        """Finds the pods again: a database knows them by their ReplicaSet, which a Deployment's rollout replaces."""
        database = self._database
        if not isinstance(database, PodDatabase):
            return []

        for current in discovery.discover(database.cluster, [database.namespace]):
            if str(current) == str(database):
                database.containers = current.containers
        return database.members()

    def _read_member(self, member: str) -> list[Record]:
        with (
            _unavailable_on_error(),
            closing(self._database.connect(member, self._table)) as connection,
        ):
            return connection.read()


@contextmanager
def primary_store(
    name: str, database: Database, table: str, timeout: float
) -> Iterator[DatabaseStore]:
    """Creates the table in the database of cluster ``name``, and drops it after the block."""
    await_primary(database, timeout)
    _require_read_only_replicas(database)

    with _cleanup(table) as stack:
        stack.enter_context(database.temporary_tables([table]))
        yield stack.enter_context(closing(DatabaseStore(name, database, table)))


@contextmanager
def standby_store(name: str, database: Database, table: str) -> Iterator[DatabaseStore]:
    """Like `primary_store`, for a database that gets the table by replication."""
    _require_read_only_replicas(database)

    with _cleanup(table) as stack:
        if isinstance(database, PodDatabase):
            step = database.drop_tables_undo([table])
            entry = undo.begin(database.cluster, f"tables of {database}", undo_spec=step)
            stack.callback(_drop_if_promoted, database, table, entry)
        yield stack.enter_context(closing(DatabaseStore(name, database, table)))


def _drop_if_promoted(database: PodDatabase, table: str, entry: int) -> None:
    # A standby that was not promoted replicates the drop.
    if database.primaries():
        database.drop_tables([table])
    undo.end(database.cluster, entry)


def _require_read_only_replicas(database: Database) -> None:
    if isinstance(database, PodDatabase):
        statuses, _ = database.statuses()
        require_read_only_replicas(statuses)


@contextmanager
def _cleanup(table: str) -> Iterator[ExitStack]:
    """Yields a stack whose failure changes no verdict. The journal has the table, so the run tries again at its end."""
    stack = ExitStack()
    try:
        yield stack
    finally:
        try:
            stack.close()
        except K8shaError as error:
            logging.getLogger(__name__).warning("the table %s was not dropped: %s", table, error)


@contextmanager
def _unavailable_on_error() -> Iterator[None]:
    try:
        yield
    except K8shaError as error:
        raise StoreUnavailable(str(error)) from error
