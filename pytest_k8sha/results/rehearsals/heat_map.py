"""The heat map of workload by loss. It has the worst rows and columns first, and counts those that have no room."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterable, Iterator, Sequence
from dataclasses import dataclass, field
from enum import IntEnum
from typing import TYPE_CHECKING

from pytest_k8sha.core.catalogue.check_index import check_with
from pytest_k8sha.core.catalogue.tags import Tag
from pytest_k8sha.core.model import Verdict
from pytest_k8sha.core.text import plural
from pytest_k8sha.results.rehearsals import rows

if TYPE_CHECKING:
    from pytest_k8sha.results.model import Result

_REST = "worst of"


class State(IntEnum):
    """What a scenario does to a workload. The worst is the highest."""

    UNAFFECTED, RECOVERS, FEWER_REPLICAS, INTERRUPTED, ACCEPTED, CONDITIONAL, FAILED = range(7)

    @property
    def symbol(self) -> str:
        return ".+-!a?X"[self]

    @property
    def label(self) -> str:
        return self.name.lower().replace("_", " ")


VERDICT_STATES = {Verdict.FAILED: State.FAILED, Verdict.INCONCLUSIVE: State.CONDITIONAL}


@dataclass(frozen=True, slots=True)
class Cell:
    """What one scenario does to one workload.

    ``replicas`` is ``after/before``, ``lowest→after/before``, or ``blocks`` for a workload that stops a drain.
    """

    state: State = State.UNAFFECTED
    replicas: str = ""
    reason: str = field(default="", compare=False)
    lost_share: float = field(default=0, compare=False)


@dataclass
class Column:
    """A scenario, or several node losses with the same cells. ``state`` is that of the scenario as a whole, if it has
    a finding: a drain can fail although no workload loses a replica."""

    action: str
    names: list[str]
    is_node: bool
    state: State
    cells: dict[str, Cell]

    @property
    def heading(self) -> tuple[str, str]:
        """Such as ``lose zone`` and ``eu-1a``."""
        if self.action == "upgrade":
            return "upgrade", "all nodes"
        if self.action == _REST:
            return _REST, f"{len(self.names):,} others"
        if self.names[1:]:
            return "lose 1 of", plural(len(self.names), "node")

        kind, _, name = self.names[0].partition(" ")
        return f"{self.action} {kind.rpartition('/')[2]}", name


@dataclass(frozen=True)
class HeatMap:
    """The part of a `Grid` that is shown. ``rows`` has the cells of each workload; ``omitted`` counts the others."""

    columns: list[Column]
    rows: dict[str, list[Cell]]
    omitted: str

    @property
    def states(self) -> list[State]:
        """The states for the legend."""
        in_cells = {cell.state for cells in self.rows.values() for cell in cells}
        return sorted(
            in_cells | {column.state for column in self.columns if column.state}, reverse=True
        )


class Grid:
    """All cells of one cluster."""

    def __init__(self, results: Iterable[Result]) -> None:
        self._columns = [column for result in results for column in _columns(result)]
        by_workload: defaultdict[str, list[Cell]] = defaultdict(list)
        for column in self._columns:
            for workload, cell in column.cells.items():
                by_workload[workload].append(cell)

        self._ranks = {workload: _rank(cells) for workload, cells in by_workload.items()}
        self.workloads = sorted(self._ranks, key=lambda workload: (self._ranks[workload], workload))

    def heat_map(self, max_rows: int, max_columns: int) -> HeatMap:
        """Returns the worst rows and columns. The last column combines those that have no room."""
        workloads = self.workloads[:max_rows]
        columns = self._merged_columns(set(workloads))
        columns.sort(key=lambda c: (-c.state, c.is_node, _rank(list(c.cells.values()))))
        if len(columns) > max_columns:
            columns[max_columns - 1 :] = [_worst_of(columns[max_columns - 1 :])]

        unaffected = Cell()
        by_workload = {}
        for workload in workloads:
            by_workload[workload] = [column.cells.get(workload, unaffected) for column in columns]

        # A rank starts with the negated worst state.
        omitted = [-self._ranks[workload][0] for workload in self.workloads[max_rows:]]
        return HeatMap(columns, by_workload, _count(omitted))

    def _merged_columns(self, workloads: set[str]) -> list[Column]:
        """Returns the columns for some workloads. Node losses with the same effect on them share a column."""
        merged: dict[object, Column] = {}
        for index, column in enumerate(self._columns):
            cells = {name: cell for name, cell in column.cells.items() if name in workloads}
            key = (column.state, frozenset(cells.items())) if column.is_node else index
            if key not in merged:
                merged[key] = Column(column.action, [], column.is_node, column.state, cells)
            merged[key].names += column.names
        return list(merged.values())


def _worst_of(columns: Sequence[Column]) -> Column:
    """Combines the columns that have no room. Without them, a workload that fails only there would look unaffected."""
    names = []
    cells: list[tuple[str, Cell]] = []
    for column in columns:
        names += column.names
        cells += column.cells.items()

    # The worst cell of a workload comes last, and so replaces its others in the dictionary.
    cells.sort(key=lambda item: (item[1].state, item[1].lost_share))
    return Column(_REST, names, is_node=False, state=columns[0].state, cells=dict(cells))


def _columns(result: Result) -> Iterator[Column]:
    """Yields a column for each scenario of a result."""
    cells = _cells(result)
    for row in rows.scenarios(result):
        affected = cells[row.action, row.scenario] or cells["", row.scenario]
        state = VERDICT_STATES.get(row.verdict, State.UNAFFECTED)
        if state is State.FAILED and result.accepted:
            state = State.ACCEPTED

        for cell in affected.values():
            if cell.state >= State.ACCEPTED:  # only these stand for a finding
                state = max(state, cell.state)
        is_node_loss = result.check == check_with(Tag.NODE_REHEARSAL)
        yield Column(row.action, [row.scenario], is_node_loss, state, affected)


def _cells(result: Result) -> defaultdict[tuple[str, str], dict[str, Cell]]:
    """Returns the cell of each affected workload, by action and scenario."""
    failed = result.with_verdict(Verdict.FAILED)
    unaccepted = {finding.subject for finding in failed if not finding.accepted}
    accepted = {finding.subject for finding in failed} - unaccepted

    effects = []
    for row in rows.effects(result):
        effects.append((row, _cell(row, accepted=(row.blocker or row.workload) in accepted)))

    # A workload that stops a drain has two rows. The worse one comes last, and replaces the other.
    effects.sort(key=lambda pair: (pair[1].state, pair[1].lost_share, not pair[0].blocker))
    cells: defaultdict[tuple[str, str], dict[str, Cell]] = defaultdict(dict)
    for row, cell in effects:
        cells[row.action, row.scenario][row.workload] = cell
    return cells


def _cell(effect: rows.EffectRow, *, accepted: bool) -> Cell:
    """Returns the cell for one workload in one scenario."""
    if effect.verdict is Verdict.FAILED:
        state = State.ACCEPTED if accepted else State.FAILED
    elif effect.verdict is not Verdict.PASSED:
        state = State.CONDITIONAL
    elif not effect.lowest:
        state = State.INTERRUPTED
    else:
        state = State.FEWER_REPLICAS if effect.after < effect.before else State.RECOVERS

    has_dipped = effect.lowest < effect.after and state is not State.RECOVERS
    lowest = f"{effect.lowest}→" if has_dipped else ""
    replicas = "blocks" if effect.blocker else f"{lowest}{effect.after}/{effect.before}"
    return Cell(state, replicas, effect.reason, 1 - effect.after / max(effect.before, 1))


def _rank(cells: Sequence[Cell]) -> tuple[int, float, int]:
    """Returns a sort key, worst first: by the worst state, its share of lost replicas, and how often it occurs."""
    state, lost_share = max(
        ((cell.state, cell.lost_share) for cell in cells), default=(State.UNAFFECTED, 0)
    )
    return -state, -lost_share, -sum(cell.state is state for cell in cells)


def _count(states: Sequence[int]) -> str:
    """Returns a text such as ``12 affected workloads (2 failed)``. Empty without any."""
    outages = (State.FAILED, State.CONDITIONAL, State.INTERRUPTED)
    counts = ", ".join(
        f"{states.count(state):,} {state.label}" for state in outages if state in states
    )
    if not states:
        return ""
    return plural(len(states), "affected workload") + (f" ({counts})" if counts else "")
