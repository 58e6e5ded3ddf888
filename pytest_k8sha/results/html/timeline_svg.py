"""Draws timelines: faults, downtime with error bars, objectives, latencies and lost writes, on one time axis."""

from __future__ import annotations

import math
from collections.abc import Sequence
from dataclasses import dataclass, field
from itertools import groupby
from typing import TYPE_CHECKING

from pytest_k8sha.core.grouping import grouped
from pytest_k8sha.core.text import shorten
from pytest_k8sha.results.html.timeline import Clause, Timeline, interval
from pytest_k8sha.results.html.timeline_groups import Track, distinct_faults

if TYPE_CHECKING:
    from pytest_k8sha.results.fields import Pair

WIDTH, LEFT, RIGHT = 1000.0, 96.0, 14.0
"""The width and margins of the drawing, in SVG units. The left margin holds the row labels."""
LEAST = 2.0
"""The minimum width of a box, so that a short outage is visible on a long timeline."""
LATENCY = 64.0
"""The height of the latency row."""
_CHARACTER_WIDTH = 7.0
"""The estimated width of one character of a label."""
_BOLD_WIDTH = 7.6
_CLAUSES = 12
_SPANS = 200
"""The most boxes of one kind in a row."""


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
    return draw_together([Track(line)])


def draw_together(tracks: Sequence[Track]) -> Picture:
    """Like `draw`, for timelines that share their faults and their time axis."""
    return _Drawing(tracks).picture()


class _Drawing:
    """Builds a picture row by row. Each row is drawn at ``_y``, and then moves it down by its own height."""

    def __init__(self, tracks: Sequence[Track]) -> None:
        self._tracks = tracks
        self._all_faults = distinct_faults(tracks)
        self._until = _axis_length(tracks)
        self._offset = 0.0
        """Where the times of the current row begin on the axis."""
        self._picture = Picture()
        self._y = 4.0

    def picture(self) -> Picture:
        self._faults()
        top = self._y

        for line, offset in self._tracks:
            self._offset = offset
            self._timeline(line)

        self._offset = 0.0
        self._guides(top)
        self._axis()
        self._picture.height = round(self._y, 1)
        self._picture.words = ". ".join(_description(track.line) for track in self._tracks)
        return self._picture

    def _timeline(self, line: Timeline) -> None:
        """Draws the rows of one probe, below its subject."""
        self._picture.labels.append(Label(LEFT, self._y + 11, _caption(line), kind="tl-small"))
        self._y += 16

        if line.has_outages:
            self._service(line)
        if line.is_of_writes:
            self._writes(line)

        self._clusters(line)
        self._objective(line)
        if line.most:
            self._latencies(line)

    def _x(self, moment: float | None, otherwise: float = 0.0) -> float:
        """Returns the position of a moment on the time axis. ``otherwise`` stands for a moment that is unknown."""
        value = otherwise if moment is None else moment
        share = min(1.0, max(0.0, (value + self._offset) / self._until))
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
        for fault in self._all_faults:
            x = self._x(fault.start)
            text = shorten(fault.name, 60)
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

    def _service(self, line: Timeline) -> None:
        """Draws each outage twice: the span in which the service may have been down, and in which it certainly was."""
        self._row_label("service", self._y + 19)
        self._box(0.0, line.seconds, self._y, 28, "tl-up")
        for window in line.windows:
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

    def _clusters(self, line: Timeline) -> None:
        """Draws a row for each cluster, with the times in which it answered."""
        by_cluster = grouped((span.name, span) for span in line.answered[:_SPANS])
        for name, spans in by_cluster.items():
            # Clusters such as prod-eu-west-1 and prod-eu-west-2 differ at the end.
            label = f"from {name}" if len(name) <= 7 else name
            self._row_label(shorten(label, 12, keep_end=True), self._y + 9)
            for span in spans:
                self._box(span.start, span.end, self._y, 10, "tl-answered", f"answered by {name}")
            self._y += 17

    def _writes(self, line: Timeline) -> None:
        """Draws when writes were acknowledged, which of them were lost, and when they were read back."""
        self._row_label("writes", self._y + 15)
        self._box(0.0, line.seconds, self._y, 20, "tl-idle", "no write was acknowledged")
        for begin, last in (line.acknowledged_spans or ())[:_SPANS]:
            self._box(begin, last, self._y, 20, "tl-acknowledged", "acknowledged")

        writes = line.writes
        if writes:
            for begin, last in writes.lost_spans[:_SPANS]:
                self._box(begin, last, self._y, 20, "tl-lost", "acknowledged, and then lost")
            if writes.read_at is not None:
                title = f"read back from {writes.read_from}"
                self._box(writes.read_at, writes.read_at, self._y - 2, 24, "tl-read", title)

        self._y += 26

    def _objective(self, line: Timeline) -> None:
        """Draws a row for each clause, with its measurement and its verdict. A time limit also gets a bar."""
        for clause in line.objective[:_CLAUSES]:
            self._row_label("objective", self._y + 10)
            text = line.describe(clause)
            x = LEFT

            span = _limit_span(line, clause)
            if span:
                begin, end = span
                self._box(begin, end, self._y + 3, 4, "tl-limit", f"objective: {clause.text}")
                x = self._x(end) + 8
                if end + self._offset <= self._until:
                    self._picture.boxes.append(Box(self._x(end), self._y - 1, 1.5, 12, "tl-limit"))
                else:
                    text += "; the limit is beyond the end of this chart"

            label = Label(x, self._y + 10, text, kind=f"tl-{clause.verdict.name.lower()}")
            if span and x + _BOLD_WIDTH * len(text) > WIDTH:
                self._y += 14
                label = Label(WIDTH - RIGHT, self._y + 10, text, "end", label.kind)

            self._picture.labels.append(label)
            self._y += 20

    def _guides(self, top: float) -> None:
        """Draws a vertical line from the start of each fault through the rows below."""
        lines = [
            f"M{self._x(fault.start):g} {top - 10:g}V{self._y:g}" for fault in self._all_faults
        ]
        if lines:
            self._picture.paths.append(Path("".join(lines[:_SPANS]), "tl-guide"))

    def _latencies(self, line: Timeline) -> None:
        """Draws the highest latency of each interval as a bar, the median as a line, and failed requests below them."""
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


def _axis_length(tracks: Sequence[Track]) -> float:
    """Returns the last second on the time axis."""
    moments: list[float | None] = [1e-3]
    for track in tracks:
        moments.append(track.end)
        if track.line.writes:
            moments.append(track.on_axis(track.line.writes.read_at))
        for fault in track.faults:
            moments += [fault.start, fault.end, fault.undone]
    return max(moment for moment in moments if moment is not None)


def _limit_span(line: Timeline, clause: Clause) -> tuple[float, float] | None:
    """Returns the time that a clause allows, from the first fault or else the first outage. None if it allows none."""
    # Percentiles such as p99 are limits on latency, and are drawn in that row.
    if clause.unit != "s" or not clause.limit or clause.figure.startswith("p"):
        return None

    faults = [fault.start for fault in line.faults]
    outages = [window.start[1] for window in line.windows if window.start[1] is not None]
    begin = min(faults or outages, default=0.0)

    if clause.figure == "rpo":  # it limits how old a lost write may be
        return begin - clause.limit, begin
    return begin, begin + clause.limit


def _caption(line: Timeline) -> str:
    subject = line.subject[:100]
    if line.writes:
        return f"{subject}, read back from {line.writes.read_from} (green: acknowledged; red: lost; grey: pause)"
    if line.is_of_writes:
        return f"{subject}, not read back (green: acknowledged; grey: pause)"

    if not line.objective and "downtime" in line.figures:
        return f"{subject}: down for {interval(line.figures['downtime'], 's')}, no objective"
    return subject


def _description(line: Timeline) -> str:
    """Describes a timeline for screen readers."""
    parts = [f"{line.seconds:.1f} seconds of {line.target or line.subject or 'a probe'}"]
    parts += [line.describe(clause) for clause in line.objective]
    parts += [f"fault {f.name} at {f.start:.2f} s" for f in line.faults[:5]]
    parts += [f"down from {_moment(w.start)} to {_moment(w.end)} s" for w in line.by_begin[:5]]
    parts += [f"{span.name} answered from {span.start:.2f} s" for span in line.answered[:3]]
    if not line.windows and not line.is_of_writes:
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
