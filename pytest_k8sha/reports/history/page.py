"""Renders the history as one static page without scripts."""

from __future__ import annotations

from dataclasses import dataclass
from typing import TYPE_CHECKING

from pytest_k8sha import __version__
from pytest_k8sha.core import clock
from pytest_k8sha.reports import html
from pytest_k8sha.reports.history import text
from pytest_k8sha.reports.model import SEVERITIES

if TYPE_CHECKING:
    from pytest_k8sha.reports.history.model import History, Point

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
    slot = 100 / max(sum(min(point.days, _GAP_SLOTS) for point in points), 1)
    columns = []
    x = 0.0
    for point in points:
        width = slot * min(point.days, _GAP_SLOTS)
        if point.counts is None:
            columns.append((f"{point.label}: no data", [Shape("gap", x, 0, width, 100)]))
        else:
            heights = dict.fromkeys(
                ((name, evaluated) for name in SEVERITIES for evaluated in (True, False)), 0
            )
            for (owner, severity, evaluated), count in point.counts.items():
                heights[severity, evaluated] += count if team in {None, owner} else 0

            shapes = []
            y = 100.0
            bar = min(width * 0.84, 12)
            left = x + (width - bar) / 2
            for (severity, evaluated), count in heights.items():
                if count:
                    y -= (height := 100 * count / top)
                    style = f"sev-{severity or 'none'}{'' if evaluated else ' stale'}"
                    shapes.append(Shape(style, left, y, bar, height))

            tooltip = f"{point.label}: {sum(heights.values()):,} open"
            columns.append((tooltip, shapes or [Shape("zero", left, 98, bar, 2)]))
        x += width

    totals = [(point.label, point.total(team)) for point in points if point.counts is not None]
    description = ", ".join(
        f"{count:,} on {label}" for label, count in dict([totals[0], totals[-1]]).items()
    )
    return Chart(
        team, top, columns, f"Open problems: {description}. The tables below have every night."
    )


def _scale(maximum: int) -> int:
    """Returns an even, round number that is not below ``maximum``."""
    step: int = max(2, 10 ** (len(str(maximum)) - 1) // 5)
    return max(step, -(-maximum // step) * step)


def render(history: History) -> str:
    from markupsafe import Markup

    files = ("style.css", "fault_table.css", "history/page.css")
    style = "".join((html.TEMPLATES / name).read_text("utf-8") for name in files)
    nights = history.nights
    teams = history.team_names
    charts = (
        [chart(history.points, None, _scale(max(point.total() for point in nights)))]
        if nights
        else []
    )
    if nights and len(teams) > 1:
        top = _scale(max(point.total(team) for point in nights for team in teams[:TEAM_CHARTS]))
        charts += [chart(history.points, team, top) for team in teams[:TEAM_CHARTS]]

    return html._environment().get_template("history/page.html.j2").render(  # noqa: SLF001 - same package
        history=history,
        text=text,
        charts=charts,
        teams=teams,
        fault_table=history.faults,
        rows=ROWS,
        style=Markup(style),  # noqa: S704 - files of this package
        style_hash=html._csp_hash(style),  # noqa: SLF001
        generated=clock.wall(),
        version=__version__,
    )  # fmt: skip
