"""Formats the fleet's status as a table for the terminal, the record and the report's first page, without cluster
access."""

from __future__ import annotations

from collections.abc import Sequence
from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from pytest_k8sha.disaster_recovery.multicluster.cluster_status import ClusterStatus
    from pytest_k8sha.disaster_recovery.multicluster.overview import Overview, Remark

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


def rows(overview: Overview, now: float) -> list[dict[str, str]]:
    """Returns the fleet's status as a table, with one row per cluster. All rows have the same columns.

    ``state`` is ``well``, ``note``, ``wrong`` or ``no answer``; ``remarks`` lists the problems, one per line.
    """
    return [
        _row(status, [remark for remark in overview.remarks if remark.cluster == status.name], now)
        for status in overview.sights
    ]


def rights(overview: Overview) -> list[dict[str, str]]:
    """Returns each context's permissions: a row per cluster, and a column per resource with the allowed verbs. Empty if
    no cluster reported any."""
    verbs_by_kind: dict[str, list[str]] = {}
    for status in overview.sights:
        for right in status.rights:
            verb, kind = right.split(" ")
            verbs = verbs_by_kind.setdefault(kind, [])
            if verb not in verbs:
                verbs.append(verb)

    if not verbs_by_kind:
        return []

    table = []
    for status in overview.sights:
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
    cells = _cells(status, now) if status.answers else dict.fromkeys(COLUMNS, "")
    gravest_first = sorted(remarks, key=lambda remark: not remark.grave)
    return {
        "cluster": status.name,
        "state": _state(status, remarks),
        **cells,
        "remarks": "\n".join(remark.what for remark in gravest_first),
    }


def _state(status: ClusterStatus, remarks: Sequence[Remark]) -> str:
    if not status.answers:
        return "no answer"
    if any(remark.grave for remark in remarks):
        return "wrong"
    return "note" if remarks else "well"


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
        addressed = status.balancers - len(status.addressless)
        cells["load balancers"] = f"{addressed}/{status.balancers}" if status.balancers else "-"

    for column, resource in (("CPU", "cpu"), ("memory", "memory")):
        if resource in status.share:
            cells[column] = f"{status.share[resource]:.0%}"
    return cells


def _credentials_cell(status: ClusterStatus, now: float) -> str:
    if status.ends is None:
        return status.sort

    days = (status.ends - now) / 86400
    if days <= 0:
        return f"{status.sort}, expired"
    return f"{status.sort}, {days:.0f} d"
