"""Formats the table of recovery points for a terminal, and as Markdown."""

from __future__ import annotations

import re
import shutil
import textwrap
from typing import TYPE_CHECKING

from pytest_k8sha.core.tables import aligned_table, markdown_table
from pytest_k8sha.core.text import one_line, plural, shorten
from pytest_k8sha.results.recovery.entry import (
    LOST_WITH_CLUSTER,
    UNKNOWN,
    DataEntry,
    DataState,
    format_age,
)
from pytest_k8sha.results.terminal.priorities import ENTRY, ESSENTIAL, EXPLANATION, EXTRA
from pytest_k8sha.results.terminal.screen import COLUMNS as SCREEN_WIDTH
from pytest_k8sha.results.terminal.screen import ScreenSection

if TYPE_CHECKING:
    from pytest_k8sha.results.recovery.table import RecoveryTable

WIDTH = 80
FEWEST_ROWS = 3
"""The rows next to a long to-do list."""
MOST_ROWS = 10
MARKDOWN_ROWS = 50
COLUMNS = ("Saved by", "Last success", "Copy is in", "Copy survives", "Last real restore")

_HEADER = ("DATA", "SAVED BY", "AGE", "COPY IN", "SURVIVES", "RESTORE")
_SHORTENED_COLUMNS = {0: 1.0, 1: 1.7, 3: 1.7}
"""The columns that can be shortened, with a weight for their width: the name of the data is shortened last."""
_MARKDOWN_SYNTAX = re.compile(r"[\\`*_|<>\[\]&~$@]")


def section(table: RecoveryTable) -> ScreenSection:
    """Returns the counts, and as many of the worst rows as the screen has room for."""
    summary = wrapped(table.summary)
    versions = [(ESSENTIAL, summary)]
    if table.entries:
        versions.append((ENTRY, [*summary, *_compact(table, 1)]))
        versions.append((EXPLANATION, ["", *summary, *_compact(table, FEWEST_ROWS)]))
        for count in range(FEWEST_ROWS + 1, min(MOST_ROWS, len(table.entries)) + 1):
            versions.append((EXTRA + 1, ["", *summary, *_compact(table, count)]))
    return ScreenSection(versions)


def details(table: RecoveryTable) -> list[str]:
    """Returns every entry in full."""
    if not table:
        return []

    lines = wrapped(table.summary)
    for entry in table.entries:
        lines += wrapped(f"{_title(table, entry)}: {entry.state.value}")
        facts = []
        if not entry.has_no_copy or entry.restore_details:
            facts = [f"{name}: {cell}" for name, cell in zip(COLUMNS, _cells(entry), strict=True)]
        for text in (entry.point.reason, *facts, *entry.restore_details):
            lines += wrapped(text, "    ")
    return [*lines, ""]


def markdown(table: RecoveryTable) -> list[str]:
    """Returns the worst entries as a table under a heading. Empty without entries."""
    if not table.entries:
        return []

    rows = []
    for entry in table.entries[:MARKDOWN_ROWS]:
        cells = [_title(table, entry), entry.state.value, *_cells(entry)]
        rows.append([_MARKDOWN_SYNTAX.sub(r"\\\g<0>", one_line(cell)) for cell in cells])

    lines = ["### Recovery points", "", *markdown_table(("Data", "State", *COLUMNS), rows)]
    rest = len(table.entries) - len(rows)
    if rest:
        lines += ["", f"The HTML report has {plural(rest, 'more row')}."]
    return lines


def wrapped(text: str, indent: str = "") -> list[str]:
    """Wraps a text to `WIDTH`, with a hanging indent."""
    return textwrap.wrap(
        one_line(text),
        WIDTH,
        initial_indent=indent,
        subsequent_indent=f"{indent}  ",
        break_on_hyphens=False,
    )


def _title(table: RecoveryTable, entry: DataEntry) -> str:
    cluster = f" on {entry.cluster}" if table.has_several_clusters else ""
    remark = f" ({entry.remark})" if entry.remark else ""
    return f"{entry.point.data}{cluster}{remark}"


def _cells(entry: DataEntry) -> list[str]:
    return [entry.saved_by, entry.last_success, entry.store, entry.survives, entry.restored]


def _compact(table: RecoveryTable, count: int) -> list[str]:
    """Returns a line for each of the worst entries. It is wider than `WIDTH` only if the terminal is."""
    width = min(max(shutil.get_terminal_size().columns, WIDTH), SCREEN_WIDTH)
    rows = [list(_HEADER)]
    rows += [_short_cells(table, entry) for entry in table.entries[:count]]

    widths = [max(map(len, column)) for column in zip(*rows, strict=True)]
    excess = sum(widths) + 2 * (len(widths) - 1) - width
    for _ in range(excess):
        widest = max(_SHORTENED_COLUMNS, key=lambda at: widths[at] * _SHORTENED_COLUMNS[at])
        widths[widest] -= 1
    lines = aligned_table([list(map(_shortened, row, widths, strict=True)) for row in rows])

    rest = len(table.entries) - count
    if rest > 0:
        lines.append(f"and {rest:,} more: see the report, or run with --details")
    elif excess > 0:
        lines.append("in full: see the report, or run with --details")
    return lines


def _short_cells(table: RecoveryTable, entry: DataEntry) -> list[str]:
    point = entry.point
    name = f"{entry.cluster}:{entry.name}" if table.has_several_clusters else entry.name
    tool = entry.saved_by.partition(" ")[0]

    survives = entry.survives
    if survives not in {"-", UNKNOWN}:
        survives = point.survives

    store = entry.store.removeprefix("the ").removeprefix("bucket ")
    if point.survives in LOST_WITH_CLUSTER:
        store = "in-cluster"

    restored = f"{entry.restore_result} {entry.restore_age.replace(' ', '')}"
    cells = [name, tool, _short_age(entry), store, survives, restored]
    return [one_line(cell) for cell in cells]


def _short_age(entry: DataEntry) -> str:
    """Returns the age of the backup, with what is wrong with it: the short form has no column for the state."""
    point = entry.point
    if point.age is None:
        return entry.last_success

    suffixes = {
        DataState.NO_BACKUP.code: " stopped",
        DataState.OVERDUE.code: " late",
        DataState.EXCEEDS_RPO.code: " >RPO",
        DataState.UNKNOWN.code: "?",
    }
    archiving = " +WAL" if point.is_continuous else ""
    return format_age(point.age).replace(" ", "") + suffixes.get(point.status, archiving)


def _shortened(text: str, width: int) -> str:
    """Drops the middle, because the names of claims and buckets often differ only at their end."""
    return shorten(text, width, keep_end=True)
