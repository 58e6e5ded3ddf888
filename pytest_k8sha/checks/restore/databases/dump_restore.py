"""The protocols of a database whose dumps can be restored, and the table digests that verify the restore.

A database product derives its class from `checks.restore.databases.restorable.RestorableDatabase`, and
provides `DumpScripts` and a `Table` for each of its tables, collections or key spaces.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterable, Mapping
from dataclasses import dataclass
from pathlib import Path
from typing import TYPE_CHECKING, Protocol, runtime_checkable

from pytest_k8sha.experiments.databases.operators import Database

if TYPE_CHECKING:
    from contextlib import AbstractContextManager

    from pytest_k8sha.core.kubernetes.objects import Object
    from pytest_k8sha.experiments.backups.plan import ApplicationPlan
    from pytest_k8sha.experiments.databases.engine import Server

UNSUPPORTED = 93
"""The exit code of `DumpScripts.inspect` for a file in another format. The result is inconclusive."""

INCOMPLETE = 94
"""The exit code of `DumpScripts.inspect` for a dump without its end marker, or with a wrong checksum."""


def read_script(module_file: str, name: str, **values: object) -> str:
    """Reads a script next to a module, and replaces ``@NAME@`` with one of ``values`` or of the exit codes above."""
    script = Path(module_file).with_name(name).read_text()
    for key, value in {"UNSUPPORTED": UNSUPPORTED, "INCOMPLETE": INCOMPLETE, **values}.items():
        script = script.replace(f"@{key}@", str(value))
    return script


@dataclass(frozen=True)
class Table:
    """A digest of a table. Duplicate rows are counted, and row order is ignored.

    A stored dump is hours old, so its tables may differ from the source. The optional fields say what the source knows
    about its past; a scratch server needs only ``columns``. Times are seconds since the epoch, and are upper bounds: a
    time that is too late only weakens the check, while one that is too early fails a good dump.
    """

    rows: int
    digest: str
    """A sum over the hashes of all rows."""
    writers: str
    """A sum over the transactions that wrote them; empty if the database does not record them."""
    sample: tuple[str, ...]
    """HASH:TRANSACTION of each row whose hash ends with ``width`` zeros."""
    width: int = 0
    created: float | None = None
    """The table has existed since this time at the latest. A later dump that lacks it fails."""
    modified: float | None = None
    """No row has changed after this time. A later dump must have the same digest."""
    row_times: tuple[tuple[str, float], ...] = ()
    """The HASH of each sampled row, and a time since which the table has had a row with that hash. A later dump must
    have it. A product that knows only when a row was inserted samples the hashes of the keys."""
    columns: str = ""
    """The names and types of the columns, if changing them changes the hashes of unmodified rows."""
    written: float | None = None
    """No row has been inserted or updated after this time. A later dump must be equal, or have more rows."""

    def holds(self, other: Table) -> bool:
        """Whether both tables have the same rows, regardless of the transactions that wrote them."""
        return (self.rows, self.digest) == (other.rows, other.digest)

    def untouched(self, later: Table) -> Counter[str]:
        """Returns the hashes of the sampled rows that are unchanged in ``later``."""
        common = Counter(self.sample) & Counter(later.sample)
        return hashes(common.elements())

    def lacks(self, expected: Counter[str]) -> int:
        """Returns how many of the ``expected`` row hashes are not in the sample."""
        return (expected - hashes(self.sample)).total()


def sample_width(rows: int) -> int:
    """Returns the `Table.width` that samples at most about 4,096 rows. Each step keeps 1 row in 16."""
    width = 0
    while rows >> (4 * width) > 4096:
        width += 1
    return width


def hashes(sample: Iterable[str]) -> Counter[str]:
    """Counts the row hashes of a `Table.sample`."""
    return Counter(row.partition(":")[0] for row in sample)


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
    """Optional for a `Database`: its dumps can be restored into a temporary server and compared with it.

    The restore checks use each database that has these methods::

        if isinstance(database, DumpRestore) and database.is_dump_source():
            [primary] = database.primaries()
            tables = database.digests(primary, plan)
    """

    def is_dump_source(self) -> bool:
        """Whether applications connect to this database, so that their dumps come from it."""

    def pods(self) -> list[Object]:
        """Returns the current pods of its members."""

    def digests(
        self, member: str, plan: ApplicationPlan, like: Mapping[str, Table] | None = None
    ) -> dict[str, Table]:
        """Returns the digest of each table of the plan's database on one member, sampled as in ``like``."""

    def scratch_server(
        self, pod: Object, claim: str, plan: ApplicationPlan
    ) -> AbstractContextManager[ScratchServer]:
        """Runs a helper pod with the image and the permissions of the member ``pod``, and with ``claim`` mounted."""


@dataclass(frozen=True)
class DumpScripts:
    """How to load the dumps of one database product.

    The scripts run with ``sh`` in a helper pod that has the image of the source and the user of its server process. The
    pod has no credentials, DNS or data of the source. ``$HOME`` is the current directory, and the only writable one.
    ``$DUMP`` is the dump: a file that is already decompressed, or a directory. A tar archive is extracted to a
    directory, whose files keep their paths and their own compression; an archive of one file becomes that file. Without
    ``tar`` in the image, it stays a file. ``$DATABASE`` is the plan's database, or empty for all databases.

    Exit code 127 means that a program is missing, which is inconclusive. The core has already failed a dump that is
    empty, or whose compression or archive is damaged.
    """

    inspect: str
    """Exits with `UNSUPPORTED` or `INCOMPLETE`, or else with 0. It may print the line ``taken=SECONDS`` if the dump
    records when it began, and ``database=NAME`` if the plan names no database and the dump holds only that one."""
    start: str
    """Starts an empty server in the background, and waits for it. The server must listen only on a socket in ``$HOME``
    or on the loopback address, and must not replicate or run scheduled jobs, whatever the dump says. May be empty."""
    load: str
    """Loads the dump, and returns when the server can be queried. Any exit code other than 0 fails the dump, so the
    script exits with 0 after harmless errors."""
    error: str
    """A regular expression. A line of output of ``load`` in which it is found fails the dump. Messages quote data, so
    only its groups are reported: capture error codes, line numbers and fixed texts."""
    harmless: str = ""
    """A regular expression for the lines with errors that lose no data, such as an unknown owner."""
    directory: str = ""
    """For dumps that are directories: a regular expression for the whole path of one of their files, which starts with
    a slash. Its first group is the directory."""
    programs: frozenset[str] = frozenset()
    """The process names of the source's server, if its database has no `Engine`."""
    missing_extension: str = ""
    """A regular expression for the error about an extension that the source has and the scratch server lacks. Its first
    group is the extension. The result is then inconclusive."""


@runtime_checkable
class StoredDumpRestore(DumpRestore, Protocol):
    """Optional for a `Database`: the dumps that its backup job has stored can be restored and compared with it."""

    def dump_scripts(self, member: str) -> DumpScripts:
        """Returns the scripts. They may depend on the settings of ``member``, which is the primary."""

    def table_digests(
        self,
        server: Server,
        plan: ApplicationPlan,
        like: Mapping[str, Table] | None,
        *,
        scratch: bool,
    ) -> dict[str, Table]:
        """Returns the digest of each table of ``plan.only_database``, or of all databases if that is empty.

        ``server`` is a member, or with ``scratch`` the server that `DumpScripts` started in its ``$HOME``, which is
        `pytest_k8sha.experiments.backups.helper_pod.HOME`. A table in ``like`` is sampled with the same width.
        Leaves out system tables, and the test tables whose names start with ``k8sha_``. Only reads, for at most
        ``plan.takes`` seconds per request. Names reach the record, and values must not, even in an error.
        """
