"""The tables of a report: a truth table as a grid of sources and targets, any other as rows; both bounded in size.

A truth table has a row for each network path, with what was expected and observed: for example, from ``acme/web``
to ``globex/db``, expected to be blocked but observed to be open. All tables of a report share one budget, so those
of failed results are drawn first.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass, field
from itertools import groupby
from typing import TYPE_CHECKING, Any

from pytest_k8sha.core.grouping import grouped
from pytest_k8sha.core.model import Verdict
from pytest_k8sha.core.text import shorten
from pytest_k8sha.results import searches
from pytest_k8sha.results.model import WORST_FIRST
from pytest_k8sha.results.recovery.rows import TABLES as RECOVERY_TABLES
from pytest_k8sha.results.recovery.standby import TABLES as STANDBY_TABLES
from pytest_k8sha.results.rehearsals.rows import tables_for_output

if TYPE_CHECKING:
    from pytest_k8sha.results.model import Result

    Rows = Sequence[Mapping[str, Any]]

TRUTH = frozenset({"source", "target", "expected", "observed", "agrees"})
"""The columns that identify a truth table. ``agrees`` is yes or no. Any other value is inconclusive."""

FIRST = (
    "source",
    "source_node",
    "target",
    "target_node",
    "route",
    "protocol",
    "port",
    "placement",
    "expected",
    "observed",
    "lifted",
    "agrees",
    "why",
)
"""The column order of a truth table. A record sorts its keys alphabetically."""

GRID_SIDE = 40
"""The maximum number of sources, and of targets, in a grid. Mismatches have priority, and the rest are counted."""
ROWS_SHOWN = 200
"""The maximum rows of a table. In a truth table, it applies separately to mismatches and to the other rows."""
COLUMNS_SHOWN = 16
TEXT_SHOWN = 240
"""The maximum characters of one value."""
BUDGET = 1_500_000
"""The total characters for all table rows in a report. Beyond it, a table shows only its grid and row count."""
GRID_CELLS = 12_000
"""The total number of grid cells in a report."""
UNDEFINED = "not defined"


@dataclass(frozen=True)
class Square:
    """One grid cell: all paths from a source to a target. ``text`` appears next to the symbol."""

    verdict: Verdict | None
    text: str = ""
    note: str = ""


@dataclass(frozen=True)
class Place:
    """A source or target: its group (a namespace), its name in the group, and its node."""

    group: str
    name: str
    node: str = ""


@dataclass
class Grid:
    """Sources and targets, and a square for each pair, in the order of the targets."""

    targets: list[Place]
    groups: list[tuple[str, int]]
    """The groups of the targets, each with the number of adjacent columns that it spans."""
    rows: list[tuple[Place, list[Square]]]
    hidden: str
    """A description of what was omitted. Empty if everything is drawn."""


@dataclass
class Drawn:
    """One table of one result. ``rows`` hold one text for each of the ``columns``; ``omitted`` rows are not shown."""

    name: str
    total: int
    columns: list[str]
    rows: list[list[str]]
    omitted: int
    grid: Grid | None = None
    count: list[tuple[str, Verdict | None, int]] = field(default_factory=list)
    """For a truth table, the number of paths with each outcome."""
    differing: list[list[str]] = field(default_factory=list)
    """For a truth table, the rows that are not as expected. ``rows`` then has the others."""
    differing_omitted: int = 0
    narrowed: int = 0
    """The number of omitted columns."""


@dataclass
class Shown:
    """The tables of one result."""

    result: Result
    tables: list[Drawn]


def drawn(results: Iterable[Result]) -> list[Shown]:
    """The tables of all results, those of failed results first, within the budget of a report."""
    with_tables = [result for result in results if _without_own_section(result)]
    with_tables.sort(
        key=lambda result: (WORST_FIRST.index(result.verdict), result.name, result.cluster)
    )
    budget = _Budget(BUDGET, GRID_CELLS)
    return [
        Shown(r, [_draw(name, rows, budget) for name, rows in _without_own_section(r).items()])
        for r in with_tables
    ]


def _without_own_section(result: Result) -> dict[str, list[dict[str, Any]]]:
    tables = tables_for_output(result)
    return {
        name: rows
        for name, rows in tables.items()
        if name not in (*RECOVERY_TABLES, *STANDBY_TABLES)
    }


@dataclass
class _Budget:
    """What is left for the tables of a report: characters of rows, and cells of grids."""

    text: int
    cells: int


def _starting_with(first: Sequence[str], keys: Sequence[str]) -> list[str]:
    return [key for key in first if key in keys] + [key for key in keys if key not in first]


def _draw(name: str, rows: Rows, budget: _Budget) -> Drawn:
    """Returns a truth table with its grid and its mismatches first, and any other table as it is."""
    keys = list(dict.fromkeys(key for row in rows[:ROWS_SHOWN] for key in row))
    if searches.FAILING_FAULTS in keys:
        keys = _starting_with(searches.COLUMNS, keys)

    columns = _starting_with(FIRST, keys)[:COLUMNS_SHOWN]
    narrowed = len(keys) - len(columns)
    if not TRUTH.issubset(columns):
        columns = keys[:COLUMNS_SHOWN]
        cells = _take(rows, columns, budget)
        return Drawn(name, len(rows), columns, cells, len(rows) - len(cells), narrowed=narrowed)

    different = [row for row in rows if _differs(row)]
    matching = [row for row in rows if not _differs(row)]
    differing = _take(different, columns, budget)
    rest = _take(matching, columns, budget)
    return Drawn(
        name,
        total=len(rows),
        columns=columns,
        rows=rest,
        omitted=len(matching) - len(rest),
        grid=_grid(rows, budget),
        count=_count(rows),
        differing=differing,
        differing_omitted=len(different) - len(differing),
        narrowed=narrowed,
    )


def _take(rows: Rows, columns: Sequence[str], budget: _Budget) -> list[list[str]]:
    """Formats the first rows, as far as the budget allows, and subtracts their size from it."""
    cells: list[list[str]] = []
    for row in rows[:ROWS_SHOWN]:
        texts = [_text(row.get(column, "")) for column in columns]
        # The constants estimate the markup around a row and around each cell.
        budget.text -= 40 + sum(len(text) + 12 for text in texts)
        if budget.text < 0:
            break
        cells.append(texts)
    return cells


def _text(value: object) -> str:
    if isinstance(value, bool):
        return "yes" if value else "no"
    if value is None:
        return ""

    text = f"{value:,.4g}" if isinstance(value, float) else str(value)
    return shorten(text, TEXT_SHOWN)


def _differs(row: Mapping[str, Any]) -> bool:
    return row.get("agrees") == "no"


def _verdict(row: Mapping[str, Any]) -> Verdict | None:
    """Returns the verdict of a row, or None if it has no expected value."""
    if str(row.get("agrees")) in {"yes", "no"}:
        return Verdict.FAILED if _differs(row) else Verdict.PASSED
    if row.get("expected") == UNDEFINED:
        return None
    return Verdict.INCONCLUSIVE


def _count(rows: Rows) -> list[tuple[str, Verdict | None, int]]:
    """Returns the label, the verdict and the number of rows for each outcome that occurs."""
    count = Counter(_verdict(row) for row in rows)
    labels: list[tuple[str, Verdict | None]] = [
        ("different", Verdict.FAILED),
        ("not proved", Verdict.INCONCLUSIVE),
        ("as expected", Verdict.PASSED),
        (UNDEFINED, None),
    ]
    return [(label, verdict, count[verdict]) for label, verdict in labels if count[verdict]]


# --- the grid --------------------------------------------------------------------------------------------------------


def _grid(rows: Rows, budget: _Budget) -> Grid | None:
    """Arranges the rows by source and target. Returns None if the report's budget of grid cells is used up."""
    paths = grouped(((_place(row, "source"), _place(row, "target")), row) for row in rows)
    sources, hidden_sources = _chosen(paths, 0)
    targets, hidden_targets = _chosen(paths, 1)
    budget.cells -= len(sources) * len(targets)
    if budget.cells < 0:
        return None

    spans = []
    for group, members in groupby(target.group for target in targets):
        spans.append((group, len(list(members))))

    drawn_rows = []
    for source in sources:
        squares = [_square(paths.get((source, target), [])) for target in targets]
        drawn_rows.append((source, squares))

    sides = {"sources": hidden_sources, "targets": hidden_targets}
    hidden = [f"{count:,} further {side}" for side, count in sides.items() if count]
    return Grid(targets, spans, drawn_rows, " and ".join(hidden))


def _chosen(paths: Mapping[tuple[Place, Place], Rows], side: int) -> tuple[list[Place], int]:
    """Returns the sources (``side`` 0) or targets (1) to draw, by group and name, and the number omitted.

    Those with the most mismatches are kept. Groups keep the table's order.
    """
    broken: Counter[Place] = Counter()
    for pair, rows in paths.items():
        broken[pair[side]] += sum(map(_differs, rows))

    kept = sorted(broken, key=lambda endpoint: -broken[endpoint])[:GRID_SIDE]
    groups = list(dict.fromkeys(endpoint.group for endpoint in broken))
    groups.sort(key=lambda group: not group)  # the unnamed group comes last
    kept.sort(key=lambda endpoint: (groups.index(endpoint.group), endpoint.name))
    return kept, len(broken) - len(kept)


def _place(row: Mapping[str, Any], side: str) -> Place:
    """Parses a source or target. A pod is NAMESPACE/NAME. All other names share one unnamed group."""
    name = str(row.get(side, ""))
    node = str(row.get(f"{side}_node", "") or "")
    group, slash, inner = name.partition("/")
    if slash and " " not in name:
        return Place(group, inner, node)

    return Place("", name, "" if node in name else node)


def _square(rows: Rows) -> Square:
    """Returns the cell for all paths from one source to one target. The worst outcome among them decides."""
    if not rows:
        return Square(None)

    different = [row for row in rows if _differs(row)]
    if different:
        note = f"not {_common_value(different, 'expected')}, {len(different)}/{len(rows)}"
        return Square(Verdict.FAILED, _common_value(different, "observed"), note)

    unproved = [row for row in rows if _verdict(row) is Verdict.INCONCLUSIVE]
    if unproved:
        note = f"{len(unproved)}/{len(rows)} not proved"
        return Square(Verdict.INCONCLUSIVE, _common_value(unproved, "observed"), note)

    kept = [row for row in rows if _verdict(row) is Verdict.PASSED]
    if not kept:
        return Square(None, UNDEFINED)

    return Square(Verdict.PASSED, _common_value(kept, "expected"), f"{len(kept)}")


def _common_value(rows: Rows, key: str) -> str:
    """Returns the value that all rows have in a column, or ``mixed``."""
    values = list(dict.fromkeys(str(row.get(key, "")) for row in rows))
    return values[0] if len(values) == 1 else "mixed"
