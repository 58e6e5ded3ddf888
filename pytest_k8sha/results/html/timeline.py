"""The recorded summary of a probe: faults, downtime with error bars, objective and latencies."""

from __future__ import annotations

from dataclasses import dataclass
from typing import Annotated, Any

from pytest_k8sha.results import fields
from pytest_k8sha.results.fields import (
    Count,
    Counts,
    Else,
    Finite,
    Number,
    Pair,
    RecordedVerdict,
    Size,
    Text,
)

COLUMNS = 2000
"""The maximum number of columns drawn for a time series."""

_Numbers = Annotated[tuple[Number, ...], Else(())]
_Numbered = Annotated[tuple[Count, ...], Else(())]


@dataclass(frozen=True)
class Fault:
    """A fault that was marked on a probe's timeline.

    When it was injected, from ``start`` to ``end``, and removed; seconds, None where that was not marked.
    """

    name: Text
    start: Finite
    end: Number
    undone: Number


@dataclass(frozen=True)
class Window:
    """An outage: a time in which no request succeeded.

    Its ``start`` and its ``end`` each lie between two moments, None where nothing bounds them. It lasted from
    ``lo`` to ``hi`` seconds.
    """

    start: Pair
    end: Pair
    lo: Number
    hi: Number
    failures: Count
    said: Text
    """A description of its failed requests."""

    @property
    def lasted(self) -> Pair:
        return self.lo, self.hi


@dataclass(frozen=True)
class Clause:
    """A clause of the objective, and between which values the figure was measured. ``limit``, ``lo`` and ``hi`` are in
    seconds, or shares of 1."""

    text: Text
    figure: Text
    limit: Number
    unit: Text
    lo: Number
    hi: Number
    verdict: RecordedVerdict
    reason: Text

    @property
    def value(self) -> Pair:
        return self.lo, self.hi

    @property
    def measured(self) -> str:
        """The interval, formatted for display."""
        return measured(self.figure, self.value)


@dataclass(frozen=True)
class AnsweredSpan:
    """A time in which one cluster answered the requests."""

    name: Text
    start: Finite
    end: Finite


@dataclass(frozen=True)
class ReadBack:
    """What became of the acknowledged writes. ``lost_spans`` are the times in which the lost ones were acknowledged."""

    acknowledged: int
    lost: int
    read_from: Text
    read_at: Number
    lost_spans: Annotated[tuple[Pair, ...], Else(())]


@dataclass(frozen=True)
class Timeline:
    """What one probe saw. Times are in seconds from its first success on."""

    subject: Text
    target: Text
    rate: Size
    timeout: Size
    started: Text
    seconds: Size
    samples: Count
    outcomes: Counts
    instances: Counts
    broken: Text
    faults: Annotated[tuple[Annotated[Fault, Else()], ...], Else(())]
    windows: Annotated[tuple[Annotated[Window, Else()], ...], Else(())]
    windows_all: Count
    figures: Annotated[dict[Text, Pair], Else({})]
    objective: Annotated[tuple[Annotated[Clause, Else()], ...], Else(())]
    step: Size
    """The seconds per column. The next four fields have one value for each column."""
    half: _Numbers
    """The median latency, in milliseconds."""
    most: _Numbers
    """The highest latency, in milliseconds."""
    failed: _Numbered
    missed: _Numbered
    file: Text
    digest: Text
    answered: Annotated[tuple[Annotated[AnsweredSpan, Else()], ...], Else(())] = ()
    """Only for traffic with a standby."""
    writes: Annotated[ReadBack | None, Else(None)] = None
    """Only for continuous writes that were read back."""
    acknowledged_spans: Annotated[tuple[Pair, ...] | None, Else(None)] = None
    """The times in which writes were acknowledged. None for requests."""

    @classmethod
    def read(cls, data: dict[str, Any]) -> Timeline:
        """Parses the data from a record."""
        strip = data["strip"] if isinstance(data.get("strip"), dict) else {}
        strip = {
            key: value[:COLUMNS] if isinstance(value, list | tuple) else value
            for key, value in strip.items()
        }
        return fields.read(
            cls,
            data | {key: strip.get(key) for key in ("step", "half", "most", "failed", "missed")},
        )

    @property
    def lost(self) -> int:
        """The number of samples that the probe's own machine did not send in time."""
        return self.outcomes.get("missed", 0)

    @property
    def is_of_writes(self) -> bool:
        """Whether it shows continuous writes, also if they could not be read back."""
        return self.writes is not None or self.acknowledged_spans is not None

    @property
    def has_outages(self) -> bool:
        """Whether outages were measured. For writes, that takes an objective such as ``recovery <= 10s``."""
        return not self.is_of_writes or "downtime" in self.figures

    def describe(self, clause: Clause) -> str:
        """Returns a text such as ``recovery <= 10s: passed ([1.9, 2.1] s)``."""
        return f"{clause.text[:80]}: {clause.verdict} ({self.outcome_of(clause)})"

    @property
    def write_pause(self) -> str:
        """A text such as ``longest pause 8.1 s``. Empty for requests, and if the record does not say."""
        pause = self.figures.get("write_pause")
        return f"longest pause {interval(pause, 's')}" if pause else ""

    def outcome_of(self, clause: Clause) -> str:
        """Returns what was measured for one of its clauses."""
        is_about_data = clause.unit == "writes" or clause.figure in {"rpo", "outages"}
        if not (self.is_of_writes and is_about_data):
            return clause.measured
        if self.writes is None:
            return "not read back"

        total = f"of {self.writes.acknowledged:,} writes"
        if clause.figure == "outages":
            return self.write_pause
        if clause.unit == "writes":
            # The clause for one member of a database has its own count.
            states = {"lost_writes": "lost", "reordered_writes": "out of order"}
            state = states.get(clause.figure, "altered")
            outcome = f"{interval(clause.value, '')} {total} {state}"
        else:
            outcome = f"{clause.measured}, {self.writes.lost:,} {total} lost"

        if self.write_pause and clause == self.objective[0]:
            return f"{outcome}, {self.write_pause}"
        return outcome

    @property
    def by_begin(self) -> list[Window]:
        """The outages in the order in which they began."""
        return sorted(self.windows, key=lambda w: (w.start[1] or 0.0, w.end[0] or 0.0))


FIGURES = {
    "longest": "longest downtime",
    "error_rate": "error rate",
    "budget": "error budget used",
    "p50": "median latency",
    "rpo": "RPO",
    "write_pause": "longest pause of the writes",
}
"""The display name of each metric in a record."""


def called(figure: str) -> str:
    """Returns the display name of a metric."""
    return FIGURES.get(figure, f"latency {figure}" if figure.startswith("p9") else figure)


def measured(figure: str, value: Pair) -> str:
    """Formats a measured value with the unit of its metric."""
    if value == (None, None) and figure.startswith("p"):
        return "never answered"
    if figure == "crashes":
        return f"crashed containers: {interval(value, '')}"
    return interval(value, "%" if figure in {"error_rate", "availability", "budget"} else "s")


def interval(value: Pair, unit: str) -> str:
    """Formats an interval as ``[0.9, 1.1] s``. Rates are in percent, and an unbounded end is ``…``."""
    if value == (None, None):
        return "unbounded"

    factor = 100.0 if unit == "%" else 1.0
    lo, hi = ("…" if end is None else _short(end * factor) for end in value)
    text = lo if lo == hi and lo != "…" else f"[{lo}, {hi}]"
    return f"{text} {unit}".rstrip()


def _short(value: float) -> str:
    """Formats a number with fewer decimals the larger it is, and without trailing zeros."""
    if not value or abs(value) >= 100:
        return f"{value:.0f}"

    decimals = 2 if abs(value) >= 1 else 3
    return f"{value:.{decimals}f}".rstrip("0").rstrip(".")
