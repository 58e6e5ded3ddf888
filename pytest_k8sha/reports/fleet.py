"""The fleet overview of a report, from the ``fleet`` and ``rights`` tables that a check recorded."""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import dataclass
from typing import TYPE_CHECKING

from pytest_k8sha.core.model import Verdict
from pytest_k8sha.disaster_recovery.multicluster import VERBS
from pytest_k8sha.disaster_recovery.multicluster.table import COLUMNS, FRAME, NAME, RIGHTS

if TYPE_CHECKING:
    from pytest_k8sha.reports.model import Result

SHOWN = 200
LOOKS = {"note": Verdict.INCONCLUSIVE, "wrong": Verdict.FAILED, "no answer": Verdict.FAILED}
"""A reachable cluster has no verdict's symbol, because it may fail every check."""
STATES = {
    "well": "reachable",
    "note": "reachable, with remarks",
    "wrong": "reachable, degraded",
    "no answer": "unreachable",
}
"""The displayed text of each stored state."""


@dataclass(frozen=True)
class Member:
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
    members: list[Member]
    omitted: int
    kinds: list[str]
    rights: dict[str, list[str]]
    verbs: tuple[str, ...] = VERBS


def fleet(results: Iterable[Result]) -> FleetView | None:
    """Returns the most recent fleet overview, or None."""
    with_table = [
        result
        for result in results
        if result.tables.get(NAME) and "state" in result.tables[NAME][0]
    ]
    if not with_table:
        return None

    newest = max(with_table, key=lambda result: result.started)
    rows = newest.tables[NAME]
    columns = [
        *filter(rows[0].__contains__, COLUMNS),
        *(key for key in rows[0] if key not in {*FRAME, *COLUMNS}),
    ]
    members = [
        Member(
            str(row.get("cluster", "")),
            str(row.get("state", "")),
            LOOKS.get(str(row.get("state", ""))),
            [str(row.get(column, "")) for column in columns],
            str(row.get("remarks", "")).splitlines(),
        )
        for row in rows[:SHOWN]
    ]
    rights_rows = newest.tables.get(RIGHTS, [])[:SHOWN]
    kinds = [key for key in rights_rows[0] if key != "cluster"] if rights_rows else []
    rights = {
        str(row.get("cluster", "")): [str(row.get(kind, "")) for kind in kinds]
        for row in rights_rows
    }
    return FleetView(newest, columns, members, len(rows) - len(members), kinds, rights)
