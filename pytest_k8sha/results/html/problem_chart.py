"""The picture on the first screen: the number of open problems by team and consequence."""

from __future__ import annotations

from collections import Counter
from collections.abc import Sequence
from dataclasses import dataclass

from pytest_k8sha.results.problems import Consequence, Problem

ROWS = 7
HEADINGS = {
    Consequence.BROKEN: ("broken", "now"),
    Consequence.EXPOSED: ("open to", "tenants"),
    Consequence.MAINTENANCE: ("next", "drain"),
    Consequence.LOSS: ("lost node", "or data"),
    Consequence.DEPENDENCY: ("failed", "call"),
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
    """A table of open problems, with a column for each consequence.

    ``dimension`` is the attribute of a problem that the rows stand for.
    """

    dimension: str
    rows: list[ChartRow]

    @property
    def columns(self) -> dict[Consequence, tuple[str, str]]:
        columns = dict(HEADINGS)
        # Only a fault search fills this column. Without one, an empty column would look like a pass.
        if not any(row.counts[Consequence.DEPENDENCY] for row in self.rows):
            del columns[Consequence.DEPENDENCY]
        return columns

    @property
    def description(self) -> str:
        """All figures, for a screen reader."""
        sentences = []
        for row in self.rows:
            counts = [f"{count} {kind.label}" for kind, count in sorted(row.counts.items())]
            sentences.append(f"{row.label[:80]}: {', '.join(counts)}")
        return "; ".join(sentences)

    def shade(self, count: int) -> int:
        """Returns 0 for no problem, and 1 to 3 for the thirds up to the largest count."""
        return -(-3 * count // max(max(row.counts.values()) for row in self.rows))


def chart(problems: Sequence[Problem]) -> Chart | None:
    """Counts by team. If all have the same team, counts by namespace or cluster. The most urgent row comes first."""
    if not problems:
        return None

    dimension = _dimension(problems)
    rows_by_value: dict[str, ChartRow] = {}
    for problem in problems:
        value = getattr(problem, dimension)
        if value not in rows_by_value:
            rows_by_value[value] = ChartRow(value or f"no {dimension}", value, Counter())
        rows_by_value[value].counts[problem.consequence] += 1

    rows = sorted(rows_by_value.values(), key=_urgency)
    if len(rows) > ROWS:
        rest = rows[ROWS - 1 :]
        counts = sum((row.counts for row in rest), Counter[Consequence]())
        rows[ROWS - 1 :] = [ChartRow(f"{len(rest):,} others", None, counts)]
    return Chart(dimension, rows)


def _dimension(problems: Sequence[Problem]) -> str:
    """Returns the first attribute in which the problems differ."""
    for name in ("team", "namespace", "cluster"):
        values = {getattr(problem, name) for problem in problems}
        if len(values) > 1:
            return name
    return "team" if problems[0].team else "namespace"


def _urgency(row: ChartRow) -> tuple[list[int], str]:
    """Returns a sort key: the row with the most problems of the most urgent consequence comes first."""
    return [-row.counts[consequence] for consequence in Consequence], row.label
