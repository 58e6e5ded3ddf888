"""The fleet overview of a report, from the ``fleet`` and ``rights`` tables that a check recorded."""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import dataclass
from typing import TYPE_CHECKING, Any

from pytest_k8sha.core.model import Verdict
from pytest_k8sha.models.fleet import VERBS
from pytest_k8sha.models.fleet.table import COLUMNS, FRAME, NAME, RIGHTS, ClusterHealth

if TYPE_CHECKING:
    from pytest_k8sha.results.model import Result

SHOWN = 200
LOOKS: dict[str, Verdict] = {
    ClusterHealth.WARNING: Verdict.INCONCLUSIVE,
    ClusterHealth.DEGRADED: Verdict.FAILED,
    ClusterHealth.UNREACHABLE: Verdict.FAILED,
}
"""A reachable cluster has no verdict's symbol, because it may fail every check."""
STATES: dict[str, str] = {
    ClusterHealth.HEALTHY: "reachable",
    ClusterHealth.WARNING: "reachable, with remarks",
    ClusterHealth.DEGRADED: "reachable, degraded",
    ClusterHealth.UNREACHABLE: "unreachable",
}
"""The displayed text of each stored state."""


@dataclass(frozen=True)
class FleetRow:
    """One cluster. ``look`` is the verdict whose symbol stands for its state."""

    name: str
    state: str
    look: Verdict | None
    cells: list[str]
    remarks: list[str]

    @property
    def label(self) -> str:
        return STATES.get(self.state, self.state)


@dataclass(frozen=True)
class FleetView:
    """The overview. ``omitted`` counts clusters that are only in the record. ``rights`` holds, by cluster name, the
    permissions on each of the ``kinds``."""

    result: Result
    columns: list[str]
    members: list[FleetRow]
    omitted: int
    kinds: list[str]
    rights: dict[str, list[str]]
    verbs: tuple[str, ...] = VERBS


def fleet(results: Iterable[Result]) -> FleetView | None:
    """Returns the most recent fleet overview, or None."""
    candidates = [result for result in results if _has_overview(result)]
    if not candidates:
        return None

    newest = max(candidates, key=lambda result: result.started)
    rows = newest.tables[NAME]
    # A record sorts the keys of a row alphabetically, so the known columns are put back in their order.
    columns = [key for key in COLUMNS if key in rows[0]]
    columns += [key for key in rows[0] if key not in FRAME and key not in COLUMNS]
    members = [_member(row, columns) for row in rows[:SHOWN]]

    kinds, rights = _rights(newest.tables.get(RIGHTS, [])[:SHOWN])
    return FleetView(newest, columns, members, len(rows) - len(members), kinds, rights)


def _has_overview(result: Result) -> bool:
    rows = result.tables.get(NAME, [])
    return bool(rows) and "state" in rows[0]


def _member(row: dict[str, Any], columns: list[str]) -> FleetRow:
    state = _cell(row, "state")
    cells = [_cell(row, column) for column in columns]
    remarks = _cell(row, "remarks").splitlines()
    return FleetRow(_cell(row, "cluster"), state, LOOKS.get(state), cells, remarks)


def _rights(rows: list[dict[str, Any]]) -> tuple[list[str], dict[str, list[str]]]:
    """Returns the kinds of the table, and the permissions on each of them by cluster."""
    if not rows:
        return [], {}

    kinds = [key for key in rows[0] if key != "cluster"]
    rights = {}
    for row in rows:
        rights[_cell(row, "cluster")] = [_cell(row, kind) for kind in kinds]
    return kinds, rights


def _cell(row: dict[str, Any], column: str) -> str:
    return str(row.get(column, ""))
