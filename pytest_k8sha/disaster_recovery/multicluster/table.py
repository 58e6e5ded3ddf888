"""Formats the fleet's status as a table for the terminal, the record and the report's first page, without cluster
access."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from typing import TYPE_CHECKING

from pytest_k8sha.core.grouping import grouped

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
    pairs = (
        right.split(" ")
        for right in dict.fromkeys(right for sight in overview.sights for right in sight.rights)
    )
    columns = sorted(grouped((kind, verb) for verb, kind in pairs).items())
    if not columns:
        return []
    return [
        {"cluster": status.name, **{kind: _allowed(status, kind, verbs) for kind, verbs in columns}}
        for status in overview.sights
    ]


def _allowed(status: ClusterStatus, kind: str, verbs: Sequence[str]) -> str:
    allowed = {verb: status.rights.get(f"{verb} {kind}") for verb in verbs}
    if "rights" in status.unread or None in allowed.values():
        return "?"
    if all(allowed.values()):
        return "all"

    return " ".join(filter(allowed.get, verbs)) or "none"


def _row(status: ClusterStatus, notes: Sequence[Remark], now: float) -> dict[str, str]:
    state = "note" if notes else "well"
    if any(remark.grave for remark in notes):
        state = "wrong"
    return {
        "cluster": status.name,
        "state": state if status.answers else "no answer",
        **(dict(_cells(status, now)) if status.answers else dict.fromkeys(COLUMNS, "")),
        "remarks": "\n".join(
            remark.what for remark in sorted(notes, key=lambda remark: not remark.grave)
        ),
    }


def _cells(status: ClusterStatus, now: float) -> Iterator[tuple[str, str]]:
    """Yields the cells of a row. An unknown value is a question mark."""

    def or_unread(part: str, text: str) -> str:
        return "?" if part in status.unread else text

    addressed = status.balancers - len(status.addressless)
    texts = (
        "?" if status.delay is None else f"{1000 * status.delay:.0f} ms",
        status.version or "?",
        or_unread("nodes and resources", f"{sum(status.nodes.values())}/{len(status.nodes)}"),
        "no" if status.failing else or_unread("health", "yes"),
        _credentials_cell(status, now),
        or_unread("rights", f"{sum(status.rights.values())}/{len(status.rights)}"),
        or_unread("load balancers", f"{addressed}/{status.balancers}" if status.balancers else "-"),
        *(
            f"{status.share[resource]:.0%}" if resource in status.share else "?"
            for resource in ("cpu", "memory")
        ),
    )
    yield from zip(COLUMNS, texts, strict=True)


def _credentials_cell(status: ClusterStatus, now: float) -> str:
    if status.ends is None:
        return status.sort

    days = (status.ends - now) / 86400
    if days <= 0:
        return f"{status.sort}, expired"
    return f"{status.sort}, {days:.0f} d"
