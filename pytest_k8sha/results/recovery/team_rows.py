"""Selects a team's rows of the tables about recovery."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import asdict, dataclass
from functools import cached_property
from typing import TYPE_CHECKING, Any

from pytest_k8sha.results.fields import read
from pytest_k8sha.results.recovery import standby
from pytest_k8sha.results.recovery.rows import POINTS, RESTORE_TABLES, PointRow, RestoreRow

if TYPE_CHECKING:
    from pytest_k8sha.core.finding import Finding
    from pytest_k8sha.results.model import Result

_TEXTS = {"reason", "saved_by", "store", "restored_by", "backup", "not_compared"}
"""The columns that can name the objects of other teams."""


@dataclass(frozen=True)
class TeamRows:
    """Selects by the owner of the data or workload. A row stays if its backup tool or store belongs to others."""

    result: Result
    hidden: list[Finding]
    """The findings of other teams, which the result no longer has."""
    owns: Callable[[str, str], bool]
    """Whether an object is selected, given its namespace and the team of its own label, if any."""
    mask: Callable[[str], str]

    def tables(self) -> dict[str, list[dict[str, Any]]]:
        """Returns the selected rows of each table, without the names of other teams."""
        tables = {}
        for name in (POINTS, standby.WORKLOADS):
            tables[name] = list(filter(self._is_own, self._rows(name)))
        for name in RESTORE_TABLES:
            tables[name] = list(filter(self._is_own_restore, self._rows(name)))

        primaries = [row.get("primary") for row in tables[standby.WORKLOADS]]
        pairs = [read(standby.StandbyPair, row) for row in self._rows(standby.SUMMARY)]
        tables[standby.SUMMARY] = [asdict(pair) for pair in pairs if pair.primary in primaries]

        return {name: list(map(self._masked, rows)) for name, rows in tables.items()}

    def _rows(self, table: str) -> list[dict[str, Any]]:
        return self.result.tables.get(table, [])

    @cached_property
    def _teams(self) -> dict[str, str]:
        """By workload. Its label can name another team than its namespace does."""
        findings = (*self.hidden, *self.result.findings)
        return {str(finding.object or finding.subject): finding.team for finding in findings}

    @cached_property
    def _points(self) -> dict[str, dict[str, Any]]:
        return {name: row for row in self._rows(POINTS) for name in read(PointRow, row).names}

    def _is_own(self, row: dict[str, Any]) -> bool:
        team = self._teams.get(str(row.get("workload")), "")
        return self.owns(str(row.get("namespace")), team)

    def _is_own_restore(self, row: dict[str, Any]) -> bool:
        return self._is_own(self._points.get(read(RestoreRow, row).data, row))

    def _masked(self, row: dict[str, Any]) -> dict[str, Any]:
        return row | {key: self.mask(str(row[key])) for key in row.keys() & _TEXTS}
