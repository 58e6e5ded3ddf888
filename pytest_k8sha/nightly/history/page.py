"""Renders the history as one static page without scripts."""

from __future__ import annotations

from dataclasses import dataclass
from itertools import product
from pathlib import Path
from typing import TYPE_CHECKING

from pytest_k8sha.core import clock
from pytest_k8sha.nightly.history import text
from pytest_k8sha.results.html import rendering
from pytest_k8sha.results.model import SEVERITIES

if TYPE_CHECKING:
    from pytest_k8sha.nightly.history.model import History, Point

TEMPLATES = Path(__file__).with_name("templates")
FILE = "history.html"
ROWS = 300
"""The maximum rows of a list. The rest are counted, and `--json` has all."""
TEAM_CHARTS = 12
_GAP_SLOTS = 14
"""A longer gap is drawn only this many nights wide."""


@dataclass(frozen=True)
class Shape:
    """A rectangle, in percent of the plot."""

    style: str
    x: float
    y: float
    width: float
    height: float


@dataclass(frozen=True)
class Chart:
    """Stacked bars, one for each night. ``team`` is None for all teams."""

    team: str | None
    top: int
    columns: list[tuple[str, list[Shape]]]
    """The tooltip and the shapes of each night or gap."""
    description: str


def chart(points: list[Point], team: str | None, top: int) -> Chart:
    """Draws the open problems of a team, on a scale from 0 to ``top``."""
    slots = [min(point.days, _GAP_SLOTS) for point in points]
    slot_width = 100 / max(sum(slots), 1)
    columns = []
    x = 0.0
    for point, count in zip(points, slots, strict=True):
        width = slot_width * count
        if point.counts is None:
            columns.append((f"{point.label}: no data", [Shape("gap", x, 0, width, 100)]))
        else:
            tooltip = f"{point.label}: {point.total(team):,} open"
            columns.append((tooltip, _bar(point, team, top, x, width)))
        x += width

    nights = [point for point in points if point.counts is not None]
    ends = {night.label: night.total(team) for night in (nights[0], nights[-1])}
    totals = ", ".join(f"{count:,} on {label}" for label, count in ends.items())
    return Chart(team, top, columns, f"Open problems: {totals}. The tables below have every night.")


def _bar(point: Point, team: str | None, top: int, x: float, width: float) -> list[Shape]:
    """Returns the stacked bar of a night, in the middle of its column. The most severe problems are at the bottom."""
    bar_width = min(width * 0.84, 12)
    left = x + (width - bar_width) / 2

    shapes = []
    y = 100.0
    for severity, evaluated in product(SEVERITIES, (True, False)):
        count = point.total(team, severity, evaluated=evaluated)
        if count:
            height = 100 * count / top
            y -= height
            style = f"sev-{severity or 'none'}" if evaluated else f"sev-{severity or 'none'} stale"
            shapes.append(Shape(style, left, y, bar_width, height))

    # A night without problems must look different from one without data.
    return shapes or [Shape("zero", left, 98, bar_width, 2)]


def _charts(history: History, teams: list[str]) -> list[Chart]:
    """Returns the chart of all problems, and those of the first teams on a common scale."""
    nights = history.nights
    if not nights:
        return []

    top = _scale(max(night.total() for night in nights))
    charts = [chart(history.points, None, top)]
    if len(teams) > 1:
        shown = teams[:TEAM_CHARTS]
        top = _scale(max(night.total(team) for night, team in product(nights, shown)))
        charts += [chart(history.points, team, top) for team in shown]
    return charts


def _scale(maximum: int) -> int:
    """Returns an even, round number that is not below ``maximum``."""
    step: int = max(2, 10 ** (len(str(maximum)) - 1) // 5)
    return max(step, -(-maximum // step) * step)


def render(history: History) -> str:
    """Returns the page as HTML."""
    history = history.without_suggestions or history
    files = (
        rendering.TEMPLATES / "style.css",
        TEMPLATES / "fault_table.css",
        TEMPLATES / "page.css",
    )
    style = "".join(path.read_text("utf-8") for path in files)
    teams = history.team_names
    template = rendering.template("page.html.j2", TEMPLATES)
    return template.render(
        history=history,
        text=text,
        charts=_charts(history, teams),
        teams=teams,
        fault_table=history.faults,
        rows=ROWS,
        **rendering.inline("style", style),
        generated=clock.wall(),
    )
