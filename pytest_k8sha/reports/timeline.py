"""The recorded summary of a probe: faults, downtime with error bars, objective and latencies."""

from __future__ import annotations

from typing import Annotated, Any

from pydantic import AfterValidator, AliasPath, BaseModel, Field

from pytest_k8sha.reports.fields import Count, Counts, Else, Finite, Number, Pair, RecordedVerdict, Size, Text

COLUMNS = 2000
"""The maximum number of columns drawn for a time series."""

_Cut = AfterValidator(lambda columns: columns[:COLUMNS])
_Numbers = Annotated[tuple[Number, ...], _Cut, Else(())]
_Numbered = Annotated[tuple[Count, ...], _Cut, Else(())]


class Fault(BaseModel, frozen=True):
    """When it was injected, from ``start`` to ``end``, and removed; seconds, None where that was not marked."""

    name: Text
    start: Finite
    end: Number
    undone: Number


class Window(BaseModel, frozen=True):
    """A time without a success; each end lies between two moments, None where nothing bounds it. It lasted from ``lo``
    to ``hi`` seconds."""

    start: Pair
    end: Pair
    lo: Number
    hi: Number
    failures: Count
    said: Text

    @property
    def lasted(self) -> Pair:
        return self.lo, self.hi


class Clause(BaseModel, frozen=True):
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


class Timeline(BaseModel, frozen=True):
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
    step: Size = Field(validation_alias=AliasPath("strip", "step"))
    half: _Numbers = Field(validation_alias=AliasPath("strip", "half"))
    most: _Numbers = Field(validation_alias=AliasPath("strip", "most"))
    failed: _Numbered = Field(validation_alias=AliasPath("strip", "failed"))
    missed: _Numbered = Field(validation_alias=AliasPath("strip", "missed"))
    file: Text
    digest: Text

    @classmethod
    def read(cls, data: dict[str, Any]) -> Timeline:
        """Parses the data from a record."""
        return cls.model_validate(data)

    @property
    def lost(self) -> int:
        """The number of samples that the probe's own machine did not send in time."""
        return self.outcomes.get("missed", 0)

    @property
    def by_begin(self) -> list[Window]:
        return sorted(self.windows, key=lambda w: (w.start[1] or 0.0, w.end[0] or 0.0))


FIGURES = {
    "longest": "longest downtime",
    "error_rate": "error rate",
    "budget": "error budget used",
    "p50": "median latency",
}
"""The display name of each metric in a record."""


def called(figure: str) -> str:
    """Returns the display name of a metric."""
    return FIGURES.get(figure, f"latency {figure}" if figure.startswith("p9") else figure)


def measured(figure: str, value: Pair) -> str:
    """Formats a measured value with the unit of its metric."""
    if value == (None, None) and figure.startswith("p"):
        return "never answered"
    return interval(value, "%" if figure in {"error_rate", "availability", "budget"} else "s")


def interval(value: Pair, unit: str) -> str:
    """Formats an interval as ``[0.9, 1.1] s``. Rates are in percent, and an unbounded end is ``…``."""
    if value == (None, None):
        return "unbounded"
    factor = 100.0 if unit == "%" else 1.0
    ends = ["…" if end is None else _short(end * factor) for end in value]
    text = ends[0] if ends[0] == ends[1] and ends[0] != "…" else f"[{ends[0]}, {ends[1]}]"
    return f"{text} {unit}".rstrip()


def _short(value: float) -> str:
    if not value or abs(value) >= 100:
        return f"{value:.0f}"
    return f"{value:.{2 if abs(value) >= 1 else 3}f}".rstrip("0").rstrip(".")
