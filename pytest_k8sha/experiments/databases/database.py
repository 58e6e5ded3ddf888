"""The protocol of a replicated database, and how to find its primary."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from contextlib import AbstractContextManager, closing
from typing import TYPE_CHECKING, Protocol

from pytest_k8sha.core.errors import Inconclusive
from pytest_k8sha.core.model import ObjectRef, nonce
from pytest_k8sha.core.wait import eventually

if TYPE_CHECKING:
    from pytest_k8sha.experiments.writes.data_loss.writes import Record, WriteOutcome

ELECTION_TIMEOUT = 10.0
"""Seconds to wait for a single primary before the writes are read back."""


class SplitBrain(Inconclusive):
    """Several members report that they are the leader. A single observation may be a failover in progress."""


class Connection(Protocol):
    """A client connection to one table on one member, primary or not. One thread uses it at a time.

    `Database.connect` returns it. The checks call it like this::

        with contextlib.closing(database.connect(primary, "ledger")) as connection:
            if connection.write(1, b"first") is WriteOutcome.OK:
                assert Record(1, b"first") in connection.read()
    """

    def write(self, seq: int, payload: bytes) -> WriteOutcome:
        """Returns ``OK`` if the write was acknowledged, ``FAIL`` if it certainly changed nothing (as on a replica), and
        ``INFO`` if the result is unknown. Reconnects if the connection was lost."""

    def read(self) -> list[Record]:
        """Returns all records of the table."""

    def term(self, seq: int) -> str:
        """Returns the term in which a write was acknowledged, or an empty string if it was not. The term of each
        primary sorts after that of the previous one."""

    def close(self) -> None: ...


class Database(Protocol):
    """A replicated database. Every method may raise `K8shaError`.

    Its members are the pods that hold data, so not arbiters or sentinels. A table is whatever holds a list of records,
    such as a collection or a key. A database may also implement
    `pytest_k8sha.checks.restore.databases.dump_restore.DumpRestore`.

    `DatabaseOperator.discover` returns it. The checks call it like this::

        [primary] = database.primaries()
        with database.temporary_tables(["ledger"]):
            with contextlib.closing(database.connect(primary, "ledger")) as connection:
                connection.write(1, b"first")
    """

    @property
    def name(self) -> str: ...

    @property
    def namespace(self) -> str: ...

    def __str__(self) -> str:
        """Returns the name for reports: ``ENGINE NAMESPACE/NAME``."""

    def members(self) -> Sequence[str]:
        """Returns the pod names of the current members."""

    def container(self, member: str) -> str:
        """Returns the container that runs the member's server. Faults target it."""

    def primaries(self) -> Sequence[str]:
        """Returns the members that report that they accept writes. The checks handle none, and more than one.

        If there is none and a member cannot be queried, raises `Inconclusive` with the reason.
        """

    def is_synchronous(self) -> bool:
        """Whether the primary waits for a replica before it acknowledges a write."""

    def lagging(self, timeout: float) -> Mapping[str, str]:
        """Returns the replicas that do not receive a new write within ``timeout`` seconds, each with the reason."""

    def temporary_tables(self, names: Sequence[str]) -> AbstractContextManager[object]:
        """Creates tables for test writes, and drops them on exit. Records the undo step in the journal first."""

    def connect(self, member: str, table: str) -> Connection:
        """Returns a connection to one member."""


def table_name() -> str:
    """Returns a new name for a test table, which every database accepts."""
    return nonce("k8sha").replace("-", "_")


def database_ref(database: Database) -> ObjectRef:
    """Returns the object of the findings about a database or its shards. Its kind is the name of the engine."""
    engine = str(database).partition(f" {database.namespace}/")[0]
    return ObjectRef(engine, database.name, database.namespace, api_version="")


def primary_of(database: Database) -> str:
    """Returns the only primary. Raises `SplitBrain` if there are several, and `Inconclusive` if there is none."""
    primaries = database.primaries()
    if len(primaries) > 1:
        raise SplitBrain(f"{database}: {' and '.join(primaries)} are leaders at the same time")
    if not primaries:
        raise Inconclusive(f"{database}: no member is the leader")
    return primaries[0]


def await_primary(database: Database, timeout: float = ELECTION_TIMEOUT) -> str:
    """Waits for a single primary and returns it, since a database has none for a while after losing one. Raises
    `WaitTimeout`."""

    def primary() -> str:
        try:
            return primary_of(database)
        except Inconclusive as error:
            raise AssertionError(str(error)) from error  # makes `eventually` retry

    return eventually(primary, what=f"{database} has one leader", timeout=timeout, interval=0.5)


def read_table(database: Database, table: str) -> list[Record]:
    """Returns the records of a table on the primary. Raises the errors of `await_primary` and of the connection."""
    with closing(database.connect(await_primary(database), table)) as connection:
        return connection.read()
