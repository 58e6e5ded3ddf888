"""The protocol of a database whose dumps can be restored, and the table digests that verify the restore."""

from __future__ import annotations

from collections import Counter
from dataclasses import dataclass
from typing import TYPE_CHECKING, Protocol, runtime_checkable

from pytest_k8sha.databases.operators import Database

if TYPE_CHECKING:
    from collections.abc import Mapping
    from contextlib import AbstractContextManager

    from pytest_k8sha.backup.plan import ApplicationPlan
    from pytest_k8sha.kube.resources import Object


@dataclass(frozen=True)
class Table:
    """A digest of a table. Duplicate rows are counted, and row order is ignored."""

    rows: int
    digest: str
    """A sum over the hashes of all rows."""
    writers: str
    """A sum over the transactions that wrote them; empty if the database does not record them."""
    sample: tuple[str, ...]
    """HASH:TRANSACTION of each row whose hash ends with ``width`` zeros."""
    width: int = 0

    def holds(self, other: Table) -> bool:
        """Whether both tables have the same rows, regardless of the transactions that wrote them."""
        return (self.rows, self.digest) == (other.rows, other.digest)

    def untouched(self, later: Table) -> Counter[str]:
        """Returns the hashes of the sampled rows that are unchanged in ``later``."""
        return _hashes(Counter(self.sample) & Counter(later.sample))

    def lacks(self, expected: Counter[str]) -> int:
        """Returns how many of the expected rows are missing from this table."""
        return (expected - _hashes(Counter(self.sample))).total()


def _hashes(sample: Counter[str]) -> Counter[str]:
    hashes: Counter[str] = Counter()
    for row, count in sample.items():
        hashes[row.partition(":")[0]] += count
    return hashes


class ScratchServer(Protocol):
    """A temporary database server in a pod that mounts the claim with the dump."""

    def dump(self) -> tuple[str, int]:
        """Returns the path of the dump and its size in bytes. The path is empty if there is no file."""

    def restore(self, path: str) -> str:
        """Loads the dump, and returns the errors that the restore printed."""

    def digests(self, like: Mapping[str, Table]) -> dict[str, Table]:
        """Returns the digest of each restored table, sampled as in ``like``."""


@runtime_checkable
class DumpRestore(Database, Protocol):
    """Optional for a `Database`: its dumps can be restored into a temporary server and compared with it."""

    def is_dump_source(self) -> bool:
        """Whether applications connect to this database, so that their dumps come from it."""

    def pods(self) -> list[Object]:
        """Returns the current pods of its members."""

    def digests(self, member: str, plan: ApplicationPlan, like: Mapping[str, Table] | None = None) -> dict[str, Table]:
        """Returns the digest of each table of the plan's database on one member, sampled as in ``like``."""

    def scratch_server(self, pod: Object, claim: str, plan: ApplicationPlan) -> AbstractContextManager[ScratchServer]:
        """Runs a helper pod with the image and the permissions of the member ``pod``, and with ``claim`` mounted."""
