"""Formats the fleet's status as a table for the terminal, the record and the report's first page, without cluster
access."""

from __future__ import annotations

from collections.abc import Sequence
from enum import StrEnum
from typing import TYPE_CHECKING

from pytest_k8sha.core.durations import DAY

if TYPE_CHECKING:
    from pytest_k8sha.models.fleet.cluster_status import ClusterStatus
    from pytest_k8sha.models.fleet.overview import Overview, Remark

NAME = "fleet"
"""The table's name in the record."""

RIGHTS = "rights"
"""The name of the table of each context's permissions."""


FRAME = ("cluster", "state", "remarks")
"""The columns that have their own formatting."""

COLUMNS = (
    "API",
    "version",
    "nodes",
    "healthy",
    "credentials",
    "rights",
    "load balancers",
    "CPU",
    "memory",
)
"""The other columns in display order, since a record sorts its keys alphabetically."""


class ClusterHealth(StrEnum):
    """The state of a cluster. Users see its `label`. Records store its value, which therefore must not change."""

    HEALTHY = "well"
    WARNING = "note"
    DEGRADED = "wrong"
    UNREACHABLE = "no answer"

    @property
    def label(self) -> str:
        return self.name.lower()


def rows(overview: Overview, now: float) -> list[dict[str, str]]:
    """Returns the fleet's status as a table, with one row per cluster. All rows have the same columns.

    ``state`` is a value of `ClusterHealth`; ``remarks`` lists the problems, one per line.
    """
    return [
        _row(status, [remark for remark in overview.remarks if remark.cluster == status.name], now)
        for status in overview.statuses
    ]


def rights(overview: Overview) -> list[dict[str, str]]:
    """Returns each context's permissions: a row per cluster, and a column per resource with the allowed verbs. Empty if
    no cluster reported any."""
    verbs_by_kind: dict[str, list[str]] = {}
    for status in overview.statuses:
        for right in status.rights:
            verb, kind = right.split(" ")
            verbs = verbs_by_kind.setdefault(kind, [])
            if verb not in verbs:
                verbs.append(verb)

    if not verbs_by_kind:
        return []

    table = []
    for status in overview.statuses:
        row = {"cluster": status.name}
        for kind, verbs in sorted(verbs_by_kind.items()):
            row[kind] = _allowed(status, kind, verbs)
        table.append(row)
    return table


def _allowed(status: ClusterStatus, kind: str, verbs: Sequence[str]) -> str:
    """Returns the cell with the verbs that a cluster allows on one resource."""
    allowed = {verb: status.rights.get(f"{verb} {kind}") for verb in verbs}
    if "rights" in status.unread or None in allowed.values():
        return "?"
    if all(allowed.values()):
        return "all"

    return " ".join(filter(allowed.get, verbs)) or "none"


def _row(status: ClusterStatus, remarks: Sequence[Remark], now: float) -> dict[str, str]:
    cells = _cells(status, now) if status.is_reachable else dict.fromkeys(COLUMNS, "")
    errors_first = sorted(remarks, key=lambda remark: not remark.is_error)
    return {
        "cluster": status.name,
        "state": _state(status, remarks).value,
        **cells,
        "remarks": "\n".join(remark.what for remark in errors_first),
    }


def _state(status: ClusterStatus, remarks: Sequence[Remark]) -> ClusterHealth:
    if not status.is_reachable:
        return ClusterHealth.UNREACHABLE
    if any(remark.is_error for remark in remarks):
        return ClusterHealth.DEGRADED
    return ClusterHealth.WARNING if remarks else ClusterHealth.HEALTHY


def _cells(status: ClusterStatus, now: float) -> dict[str, str]:
    """Returns the cells of a row, by column. An unknown value is a question mark."""
    cells = dict.fromkeys(COLUMNS, "?")
    cells["credentials"] = _credentials_cell(status, now)

    if status.delay is not None:
        cells["API"] = f"{1000 * status.delay:.0f} ms"
    if status.version:
        cells["version"] = status.version
    if "nodes and resources" not in status.unread:
        cells["nodes"] = f"{sum(status.nodes.values())}/{len(status.nodes)}"
    if "rights" not in status.unread:
        cells["rights"] = f"{sum(status.rights.values())}/{len(status.rights)}"

    if status.failing:
        cells["healthy"] = "no"
    elif "health" not in status.unread:
        cells["healthy"] = "yes"

    if "load balancers" not in status.unread:
        addressed = status.balancers - len(status.pending_balancers)
        cells["load balancers"] = f"{addressed}/{status.balancers}" if status.balancers else "-"

    for column, resource in (("CPU", "cpu"), ("memory", "memory")):
        if resource in status.share:
            cells[column] = f"{status.share[resource]:.0%}"
    return cells


def _credentials_cell(status: ClusterStatus, now: float) -> str:
    if status.credentials_expiry is None:
        return status.credentials_type

    days = (status.credentials_expiry - now) / DAY
    if days <= 0:
        return f"{status.credentials_type}, expired"
    return f"{status.credentials_type}, {days:.0f} d"
