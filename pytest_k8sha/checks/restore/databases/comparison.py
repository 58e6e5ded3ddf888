"""Compares the tables of a restored dump with a source that has changed since the dump was made.

A difference fails only if the source shows that the table or row existed before the dump began. What cannot be dated is
named, and is inconclusive if a whole table is missing or empty.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Collection, Iterable, Mapping
from dataclasses import dataclass
from typing import TYPE_CHECKING

from pytest_k8sha.checks.restore.databases.dump_restore import hashes
from pytest_k8sha.core.model import Verdict

if TYPE_CHECKING:
    from pytest_k8sha.checks.restore.databases.dump_restore import Table

_RETRY = "run the backup job and repeat the check, or list the table under `excluded` in the restore plan"


@dataclass(frozen=True)
class TableResult:
    """The verdict about one table. ``code`` is the cause code of a failure."""

    verdict: Verdict
    description: str
    code: str = ""
    shares_rows: bool = False
    """Whether the dump has at least one row that the source has now."""


def compare(
    source: Mapping[str, Table],
    restored: Mapping[str, Table],
    cutoff: float,
    excluded: Collection[str] = (),
) -> dict[str, TableResult]:
    """Returns a result for each table of either side. The dump must have everything from before ``cutoff``."""
    dropped = {name: table for name, table in restored.items() if name not in source}
    # After a clone or a failover every table looks new, so a late time says nothing.
    knows_past = any(time < cutoff for table in source.values() for time in _times(table))
    results = {}
    for name, table in sorted(source.items()):
        if any(f".{name}".endswith(f".{entry}") for entry in excluded):
            results[name] = TableResult(Verdict.NOT_EVALUATED, "the restore plan excludes it")
        elif name in restored:
            results[name] = _compare_rows(table, restored[name], cutoff, knows_past=knows_past)
        elif old_name := next(
            (old for old, other in dropped.items() if _is_renamed(table, other)), ""
        ):
            del dropped[old_name]
            results[name] = TableResult(
                Verdict.NOT_EVALUATED, f"the dump has its rows under the name {old_name}"
            )
        else:
            results[name] = _judge_missing_table(table, cutoff, knows_past=knows_past)

    for name, table in sorted(dropped.items()):
        description = f"{table.rows} rows were restored; the source no longer has it"
        results[name] = TableResult(Verdict.NOT_EVALUATED, description)
    return results


def _times(table: Table) -> Iterable[float]:
    """Yields every time at which the source knows the table to have existed."""
    yield from (time for time in (table.created, table.modified, table.written) if time is not None)
    yield from (time for _, time in table.row_times)


def _is_renamed(table: Table, other: Table) -> bool:
    """Whether two tables are one under two names: equal in rows and columns, or sharing most sampled rows."""
    if table.holds(other):
        return table.columns == other.columns

    shared = (hashes(table.sample) & hashes(other.sample)).total()
    return 2 * shared > min(len(table.sample), len(other.sample))


def _judge_missing_table(table: Table, cutoff: float, *, knows_past: bool) -> TableResult:
    problem = f"it is not in the dump, and has {table.rows} rows"
    times = list(_times(table))
    if times and min(times) < cutoff:
        return TableResult(
            Verdict.FAILED, f"{problem}; it existed before the dump began", "table-missing"
        )

    if times and knows_past:
        return TableResult(
            Verdict.NOT_EVALUATED, f"{problem}; the server knows it only from after the dump began"
        )

    return TableResult(
        Verdict.INCONCLUSIVE,
        f"{problem}; the server cannot tell whether it is newer; remedy: {_RETRY}",
    )


def _compare_rows(table: Table, restored: Table, cutoff: float, *, knows_past: bool) -> TableResult:
    """Judges a table that both sides have, by the strongest evidence: the whole table first, then sampled rows."""
    if restored.holds(table):
        return TableResult(
            Verdict.PASSED, f"all {table.rows} rows are equal", shares_rows=bool(table.rows)
        )

    counts = f"{restored.rows} rows were restored, and the source has {table.rows}"
    same_columns = table.columns == restored.columns
    # If the source has not changed since the dump began, the dump must be equal. After deletions it may have more rows.
    is_unchanged = table.modified is not None and table.modified < cutoff
    has_no_new_rows = (
        table.written is not None and table.written < cutoff and restored.rows <= table.rows
    )
    if (is_unchanged or has_no_new_rows) and (same_columns or restored.rows != table.rows):
        difference = "" if restored.rows != table.rows else " with different content"
        return TableResult(
            Verdict.FAILED, f"{counts}{difference}, all from before the dump", "rows-differ"
        )

    # Each sampled row from before the dump must be in it. With other columns the hashes differ, so only counts compare.
    older = Counter(row for row, time in table.row_times if time < cutoff)
    lost = restored.lacks(older) if same_columns else max(0, older.total() - restored.rows)
    if lost:
        problem = (
            f"{lost} of {older.total()} sampled rows from before the dump are missing or different"
        )
        return TableResult(Verdict.FAILED, f"{counts}; {problem}", "rows-differ")

    if not restored.rows:
        if knows_past and (
            table.row_times or (table.created is not None and table.created >= cutoff)
        ):
            return TableResult(
                Verdict.NOT_EVALUATED,
                f"{counts}; the server knows them only from after the dump began",
            )

        return TableResult(
            Verdict.INCONCLUSIVE,
            f"{counts}; it cannot tell whether they are newer; remedy: {_RETRY}",
        )

    if not same_columns:
        return TableResult(
            Verdict.NOT_EVALUATED, f"{counts}; its columns have changed, so no row can be compared"
        )

    equal = (hashes(table.sample) & hashes(restored.sample)).total()
    if older:
        proof = f"all {older.total()} sampled rows from before the dump were restored"
        newer = len(table.sample) - equal
        rest = (
            f"{newer} that may be newer could not be compared"
            if newer
            else "the other differences may be newer"
        )
        return TableResult(Verdict.PASSED, f"{counts}; {proof}, and {rest}", shares_rows=True)

    description = f"{counts}; {equal} of {len(table.sample)} sampled rows match, and the others may have changed since"
    return TableResult(Verdict.NOT_EVALUATED, description, shares_rows=bool(equal))
