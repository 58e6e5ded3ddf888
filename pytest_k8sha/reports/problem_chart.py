"""The picture on the first screen: the number of open problems by team and consequence."""

from __future__ import annotations

from collections import Counter
from collections.abc import Sequence
from dataclasses import dataclass

from pytest_k8sha.reports.problems import Consequence, Problem

ROWS = 7
HEADINGS = {
    Consequence.BROKEN: ("broken", "now"),
    Consequence.EXPOSED: ("open to", "tenants"),
    Consequence.MAINTENANCE: ("next", "drain"),
    Consequence.LOSS: ("node", "loss"),
    Consequence.HYGIENE: ("", "hygiene"),
}


@dataclass(frozen=True)
class ChartRow:
    """``value`` is the team, namespace or cluster to filter by. It is None for the row that sums up the rest."""

    label: str
    value: str | None
    counts: Counter[Consequence]


@dataclass(frozen=True)
class Chart:
    """``dimension`` is the attribute of a problem that the rows stand for."""

    dimension: str
    rows: list[ChartRow]

    @property
    def columns(self) -> dict[Consequence, tuple[str, str]]:
        return HEADINGS

    @property
    def description(self) -> str:
        """All figures, for a screen reader."""
        return "; ".join(
            f"{row.label[:80]}: "
            + ", ".join(f"{count} {kind.label}" for kind, count in sorted(row.counts.items()))
            for row in self.rows
        )

    def shade(self, count: int) -> int:
        """Returns 0 for no problem, and 1 to 3 for the thirds up to the largest count."""
        return -(-3 * count // max(max(row.counts.values()) for row in self.rows))


def chart(problems: Sequence[Problem]) -> Chart | None:
    """Counts by team. If all have the same team, counts by namespace or cluster. The most urgent row comes first."""
    if not problems:
        return None

    varied = (
        name
        for name in ("team", "namespace", "cluster")
        if len({getattr(p, name) for p in problems}) > 1
    )
    dimension = next(varied, "team" if problems[0].team else "namespace")
    counts: dict[str, Counter[Consequence]] = {}
    for problem in problems:
        counts.setdefault(getattr(problem, dimension), Counter())[problem.consequence] += 1

    rows = [
        ChartRow(value or f"no {dimension}", value, by_kind) for value, by_kind in counts.items()
    ]
    rows.sort(
        key=lambda row: ([-row.counts[consequence] for consequence in Consequence], row.label)
    )
    if len(rows) > ROWS:
        rest = rows[ROWS - 1 :]
        rows[ROWS - 1 :] = [
            ChartRow(f"{len(rest):,} others", None, sum((row.counts for row in rest), Counter()))
        ]
    return Chart(dimension, rows)
