"""The store of a drill's database ledger: finds the database, and writes to its primary."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from contextlib import ExitStack, contextmanager
from dataclasses import dataclass
from typing import TYPE_CHECKING

from pytest_k8sha.core.errors import Inconclusive
from pytest_k8sha.experiments.databases import operators
from pytest_k8sha.experiments.databases.pod_database import PodDatabase
from pytest_k8sha.experiments.databases.write_store import DatabaseStore, temporary_store

if TYPE_CHECKING:
    from pytest_k8sha.drills import spec
    from pytest_k8sha.experiments.databases.operators import Database
    from pytest_k8sha.experiments.writes.data_loss.writes import Record, WriteOutcome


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


@dataclass
class Shards:
    """Writes to the shards of a database in turn. Most databases have one."""

    shards: Sequence[DatabaseStore]

    def __str__(self) -> str:
        first = self.shards[0].database
        if len(self.shards) == 1:
            return str(first)
        return f"the {len(self.shards)} shards of {_title(first)}"

    def write(self, seq: int, payload: bytes) -> WriteOutcome:
        return self.shards[seq % len(self.shards)].write(seq, payload)

    def read(self) -> list[Record]:
        return [record for shard in self.shards for record in shard.read()]
