"""Draws a probe's timeline: faults, downtime with error bars, objective and latencies, on one time axis."""

from __future__ import annotations

import math
from dataclasses import dataclass, field
from itertools import groupby
from typing import TYPE_CHECKING

from pytest_k8sha.reports.timeline import Timeline, interval

if TYPE_CHECKING:
    from pytest_k8sha.reports.fields import Pair

WIDTH, LEFT, RIGHT = 1000.0, 96.0, 14.0
"""The width and margins of the drawing, in SVG units. The left margin holds the row labels."""
LEAST = 2.0
"""The minimum width of a box, so that a short outage is visible on a long timeline."""
LATENCY = 64.0
"""The height of the latency row."""
_CHARACTER_WIDTH = 7.0
"""The estimated width of one character of a label."""


@dataclass
class Box:
    """A rectangle, or a line if it has no height. ``title`` is its tooltip."""

    x: float
    y: float
    width: float
    height: float
    kind: str
    title: str = ""


@dataclass
class Label:
    """A text; ``anchor`` is start, middle or end."""

    x: float
    y: float
    text: str
    anchor: str = "start"
    kind: str = ""


@dataclass
class Path:
    """A line or an area, as SVG path data."""

    d: str
    kind: str


@dataclass
class Picture:
    """A drawing for the template to render. ``words`` is its description for screen readers."""

    height: float = 0.0
    words: str = ""
    boxes: list[Box] = field(default_factory=list)
    labels: list[Label] = field(default_factory=list)
    paths: list[Path] = field(default_factory=list)


def draw(line: Timeline) -> Picture:
    """Draws the rows from top to bottom: faults, service, objective, latencies and the time axis."""
    return _Drawing(line).picture()


class _Drawing:
    """Builds a picture row by row. Each row is drawn at ``_y``, and then moves it down by its own height."""

    def __init__(self, line: Timeline) -> None:
        self._line = line
        marks = [m for f in line.faults for m in (f.start, f.end, f.undone) if m is not None]
        self._until = max(line.seconds, *marks, 1e-3)
        """The last second on the time axis."""
        self._picture = Picture()
        self._y = 4.0

    def picture(self) -> Picture:
        self._faults()
        self._service()
        self._objective()
        if self._line.most:
            self._latencies()

        self._axis()
        self._picture.height = round(self._y, 1)
        self._picture.words = self._description()
        return self._picture

    def _x(self, moment: float | None, otherwise: float = 0.0) -> float:
        """Returns the position of a moment on the time axis. ``otherwise`` stands for a moment that is unknown."""
        value = otherwise if moment is None else moment
        share = min(1.0, max(0.0, value / self._until))
        return round(LEFT + share * (WIDTH - LEFT - RIGHT), 2)

    def _box(
        self,
        begin: float | None,
        end: float | None,
        y: float,
        height: float,
        kind: str,
        title: str = "",
    ) -> None:
        """Adds a box between two moments. An unknown one extends the box to that edge of the chart."""
        x = self._x(begin, 0.0)
        to = self._x(end, self._until)
        self._picture.boxes.append(Box(x, y, round(max(to - x, LEAST), 2), height, kind, title))

    def _row_label(self, text: str, y: float) -> None:
        self._picture.labels.append(Label(LEFT - 10, y, text, "end", "tl-name"))

    def _faults(self) -> None:
        """Draws a labelled bar for each fault. Faults whose labels would overlap go on separate levels, up to six."""
        reached: list[float] = []  # where the label of each level ends
        for fault in self._line.faults:
            x = self._x(fault.start)
            text = fault.name if len(fault.name) <= 60 else f"{fault.name[:59]}…"
            width = _CHARACTER_WIDTH * len(text)
            label_on_left = x + width > WIDTH  # it would not fit to the right of its beginning
            begin = max(LEFT, x - width) if label_on_left else x
            level = next((n for n, end in enumerate(reached) if end < begin), len(reached))
            if level > 5:
                continue  # the table beneath has all of them

            reached[level : level + 1] = [begin + width + 8]  # appends if the level is new
            y = self._y + level * 30
            label_x, anchor = (max(x, LEFT + width), "end") if label_on_left else (x, "start")
            self._picture.labels.append(Label(label_x, y + 11, text, anchor))
            if fault.undone is not None:
                self._box(
                    fault.start,
                    fault.undone,
                    y + 16,
                    8,
                    "tl-hold",
                    f"{fault.name}: until it was removed",
                )

            self._box(
                fault.start,
                fault.end,
                y + 16,
                8,
                "tl-fault",
                f"{fault.name}: injected at {fault.start:.3f} s",
            )

        if reached:
            self._row_label("fault", self._y + 24)
            self._y += len(reached) * 30 + 4

    def _service(self) -> None:
        """Draws each outage twice: the span in which the service may have been down, and in which it certainly was."""
        self._row_label("service", self._y + 19)
        self._box(0.0, self._line.seconds, self._y, 28, "tl-up")
        for window in self._line.windows:
            lasted = f"down for {interval(window.lasted, 's')}, {window.said}"
            earliest_start, latest_start = window.start
            earliest_end, latest_end = window.end
            self._box(earliest_start, latest_end, self._y, 28, "tl-maybe", lasted)

            if (
                latest_start is not None
                and earliest_end is not None
                and earliest_end > latest_start
            ):
                self._box(latest_start, earliest_end, self._y, 28, "tl-down", lasted)

        self._y += 34

    def _objective(self) -> None:
        """Draws each time limit of the objective as a bar from the first fault, or else from the first outage."""
        # Percentiles such as p99 are limits on latency, and are drawn in that row.
        timed = [
            d
            for d in self._line.objective
            if d.unit == "s" and d.limit and not d.figure.startswith("p")
        ]
        begin = min((f.start for f in self._line.faults), default=None)
        if begin is None:
            begin = min(
                (w.start[1] for w in self._line.windows if w.start[1] is not None), default=0.0
            )

        for clause in timed[:6]:
            assert clause.limit is not None  # noqa: S101 - filtered above
            end = begin + clause.limit
            self._row_label("objective", self._y + 10)
            self._box(
                begin,
                min(end, self._until),
                self._y + 3,
                4,
                "tl-limit",
                f"objective: {clause.text}",
            )
            if end < self._until:
                self._picture.boxes.append(Box(self._x(end), self._y - 1, 1.5, 12, "tl-limit"))

            text = (
                clause.text
                if end <= self._until
                else f"{clause.text}, beyond the end of this chart"
            )
            x = self._x(min(end, self._until))
            width = _CHARACTER_WIDTH * len(text)
            if x + 8 + width <= WIDTH:
                self._picture.labels.append(Label(x + 8, self._y + 10, text))
                self._y += 18
            else:
                self._y += 14
                self._picture.labels.append(Label(WIDTH - RIGHT, self._y + 8, text, "end"))
                self._y += 16

    def _latencies(self) -> None:
        """Draws the highest latency of each interval as a bar, the median as a line, and failed requests below them."""
        line = self._line
        measured = [v for v in line.most if v is not None]
        top = max([*measured, 1e-3])
        limits = [
            (c.text, c.limit)
            for c in line.objective
            if c.figure.startswith("p") and c.limit is not None
        ]
        # A limit near the measured latencies sets the scale. One far above them would flatten the plot.
        near = [(text, limit) for text, limit in limits if limit * 1000 <= 4 * top]
        top = max([top, *(limit * 1000 for _, limit in near)])
        base = self._y + LATENCY
        self._row_label("latency", self._y + LATENCY / 2 + 4)
        self._picture.labels.append(
            Label(LEFT - 10, self._y + 10, milliseconds(top), "end", "tl-small")
        )
        self._picture.labels.append(Label(LEFT - 10, base, "0", "end", "tl-small"))
        self._picture.boxes.append(Box(LEFT, base, WIDTH - LEFT - RIGHT, 0.8, "tl-rule"))
        bars = []
        middle = []
        pen = "M"  # in SVG path data, M starts a new line and L continues it
        edges = [self._x(n * line.step) for n in range(len(line.most) + 1)]
        for n, most in enumerate(line.most):
            x = edges[n]
            to = edges[n + 1]
            median = line.half[n] if n < len(line.half) else None
            if most is None or median is None:
                pen = "M"
                continue

            y = base - LATENCY * min(1.0, most / top)
            bars.append(f"M{x:g} {base:g}V{y:.1f}H{max(to, x + 0.5):g}V{base:g}z")
            middle.append(f"{pen}{x:g} {base - LATENCY * min(1.0, median / top):.1f}H{to:g}")
            pen = "L"

        self._picture.paths.append(Path("".join(bars), "tl-most"))
        self._picture.paths.append(Path("".join(middle), "tl-half"))
        for text, limit in near:
            y = round(base - LATENCY * limit * 1000 / top, 1)
            self._picture.boxes.append(
                Box(LEFT, y, WIDTH - LEFT - RIGHT, 1.2, "tl-limit", f"objective: {text}")
            )

        for counts, kind, label in (
            (line.failed, "tl-down", "failed"),
            (line.missed, "tl-missed", "missed"),
        ):
            for first, last, count in _runs(counts):
                title = f"{count} {label}"
                self._box(first * line.step, (last + 1) * line.step, base + 2, 5, kind, title)

        self._y = base + 10

    def _axis(self) -> None:
        """Draws the time axis, with at most eight intervals of a round length."""
        step = _nice(self._until / 8)
        for n in range(int(self._until / step + 1e-9) + 1):
            x = self._x(n * step)
            self._picture.boxes.append(Box(x, self._y, 0.8, 5, "tl-rule"))
            anchor = "end" if x > WIDTH - 40 else "middle"
            if n == 0:
                anchor = "start"
            text = f"{n * step:g} s" if n == 0 or step < 60 else f"{n * step / 60:g} min"
            self._picture.labels.append(Label(x, self._y + 17, text, anchor, "tl-small"))

        self._y += 22

    def _description(self) -> str:
        """Describes the drawing for screen readers."""
        line = self._line
        parts = [f"{line.seconds:.1f} seconds of {line.target or 'a probe'}"]
        parts += [f"fault {f.name} at {f.start:.2f} s" for f in line.faults[:5]]
        parts += [f"down from {_moment(w.start)} to {_moment(w.end)} s" for w in line.by_begin[:5]]
        if not line.windows:
            parts.append("no request failed")
        return "; ".join(parts)


def milliseconds(value: float) -> str:
    """Formats a latency for display."""
    if value < 1000:
        return f"{value:.0f} ms"
    return f"{value / 1000:.1f} s"


def _moment(pair: Pair) -> str:
    """Formats the two bounds of a moment, such as ``1.20 or 1.30``. Equal bounds are shown once."""
    return (
        " or ".join(f"{end:.2f}" for end in dict.fromkeys(pair) if end is not None)
        or "an unknown moment"
    )


def _nice(least: float) -> float:
    """Rounds ``least`` up to 1, 2, 5, 10… seconds, or to as many minutes if it is above 30 seconds."""
    unit = 60.0 if least > 30 else 1.0
    power = unit * 10.0 ** math.floor(math.log10(max(least / unit, 1e-6)))
    return next((power * n for n in (1, 2, 5, 10) if power * n >= least * (1 - 1e-9)), power * 10)


def _runs(counts: tuple[int, ...]) -> list[tuple[int, int, int]]:
    """Returns the first index, last index and sum of each run of positive numbers."""
    groups = groupby(range(len(counts)), lambda index: counts[index] > 0)
    runs = [list(indexes) for is_positive, indexes in groups if is_positive]
    return [(run[0], run[-1], sum(counts[index] for index in run)) for run in runs]
