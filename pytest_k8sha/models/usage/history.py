"""The figures of earlier runs, which keep a finding from coming and going with the load, and give the trend.

Each record has a table with the last two weeks of each figure. A run reads that of the record with which it is
compared, and writes it again with its own figures, so it needs no other record.
"""

from __future__ import annotations

import math
from collections.abc import Callable, Iterable, Mapping
from contextlib import suppress
from dataclasses import dataclass, field
from typing import TYPE_CHECKING, Any

from pytest_k8sha.core.durations import DAY
from pytest_k8sha.models.usage import trend
from pytest_k8sha.models.usage.trend import Point

if TYPE_CHECKING:
    from pytest_k8sha.clusters.usage.model import Days
    from pytest_k8sha.core.verdicts.judge import Judge

TABLE = "usage figures"
DAYS_LEFT = "days until full"

WARNING_DAYS = 14
"""What will be full within this time is reported, also below its threshold."""
CLEARLY_LOWER = 0.6
"""A finding ends at this part of the level that opened it. Usage that varies by 20 % stays above 0.8 / 1.2."""
QUIET_NIGHTS = 7
"""A finding also ends when it has been below its threshold for a week, which covers a weekly cycle."""
LOW_RUNS_IF_VOLATILE = 3
"""CPU usage is clearly lower on any weekend."""

_POINTS_KEPT = 14
_DAYS_KEPT = 14
_ROWS_KEPT = 500
_SMALLEST_KEPT = 0.05
_DAYS_BETWEEN_POINTS = 0.8


@dataclass(frozen=True)
class Assessment:
    """Whether a figure is a finding. ``note`` is empty, or a clause for the end of its message."""

    is_reported: bool
    note: str = ""


@dataclass(slots=True)
class _Series:
    """One figure over time. ``level`` is the share that opened its finding, and 0 without a finding."""

    points: list[Point] = field(default_factory=list)
    limit: float = 0
    level: float = 0
    quiet_nights: int = 0
    low_runs: int = 0
    basis: str = "not measured in this run"
    days_left: float | None = None

    def set_limit(self, limit: float) -> None:
        """Converts the earlier shares to a new limit. A higher limit is the usual remedy, and ends the finding."""
        if self.limit and limit and not math.isclose(self.limit, limit, rel_tol=0.02):
            self.points = [Point(day, share * self.limit / limit) for day, share in self.points]
            if limit > self.limit:
                self.level = 0
        self.limit = limit

    def add(self, point: Point) -> None:
        """Adds a point. Of several runs in a day, the latest counts."""
        points = [earlier for earlier in self.points if earlier.day < point.day]
        if len(points) > 1 and points[-1].day - points[-2].day < _DAYS_BETWEEN_POINTS:
            points.pop()

        if points and point.day - points[-1].day >= _DAYS_BETWEEN_POINTS:
            self.quiet_nights += 1
        self.points = [*points, point][-_POINTS_KEPT:]


class UsageHistory:
    """The figures of one check on one cluster. ``rows`` are the earlier table, and ``now`` is in epoch seconds."""

    def __init__(self, rows: Iterable[Mapping[str, Any]] = (), now: float = 0) -> None:
        self._day = round(now / DAY, 2)
        self._current: dict[tuple[str, str], _Series] = {}
        self._earlier: dict[tuple[str, str], _Series] = {}
        for row in rows:
            with suppress(LookupError, TypeError, ValueError):  # the figure then starts anew
                self._earlier[str(row["subject"]), str(row["measure"])] = _parse(row)

    def knows(self, subject: str, measure: str) -> bool:
        return (subject, measure) in self._earlier

    def assess(
        self,
        subject: str,
        measure: str,
        share: float,
        threshold: float,
        *,
        basis: str = "",
        limit: float = 0,
        forecast: bool = False,
        daily: Days = (),
        is_volatile: bool = False,
        is_partial: bool = False,
    ) -> Assessment:
        """Decides whether a share of a limit is reported. Call it once for each figure, also for a low one.

        ``limit`` is the absolute limit, if only a person changes it. ``daily`` are the shares that a monitoring system
        has recorded. ``is_partial`` says that a source was unavailable, so that a low figure proves nothing.
        """
        series = self._earlier.pop((subject, measure), None) or _Series()
        self._current[subject, measure] = series
        series.basis = basis
        series.set_limit(limit)
        series.add(Point(self._day, share))

        note = _forecast(series, daily) if forecast else ""
        is_full_soon = series.days_left is not None and series.days_left <= WARNING_DAYS
        # Rounded as in the message, so that "90 %" never passes a threshold of 90 %.
        if round(share, 2) >= threshold or is_full_soon:
            series.level = min(share, threshold)
            series.quiet_nights = 0
            series.low_runs = 0
            return Assessment(is_reported=True, note=note)

        if series.level and not is_partial:
            is_low = share < CLEARLY_LOWER * series.level
            series.low_runs = series.low_runs + 1 if is_low else 0
            needed = LOW_RUNS_IF_VOLATILE if is_volatile else 1
            if series.low_runs >= needed or series.quiet_nights > QUIET_NIGHTS:
                series.level = 0

        if series.level:
            note += "; open since an earlier run, until it is clearly lower or has been lower for a week"
        return Assessment(bool(series.level), note)

    def record(self, judge: Judge, why_missing: Callable[[str, str], str] = lambda *_: "") -> None:
        """Writes the table for the next run.

        ``why_missing`` gets the subject and measure of each earlier figure that was not assessed. With a reason, the
        figure is kept and its finding stays open. Without one, its object is gone.
        """
        figures = dict(self._current)
        for (subject, measure), series in self._earlier.items():
            reason = why_missing(subject, measure)
            if reason and series.level:
                judge.skipped(subject, reason)
            if reason and (series.level or self._day - series.points[-1].day <= _DAYS_KEPT):
                figures[subject, measure] = series

        rows: list[dict[str, Any]] = []
        for key, series in sorted(figures.items(), key=lambda item: _rank(item[1])):
            has_room = len(rows) < _ROWS_KEPT and series.points[-1].share >= _SMALLEST_KEPT
            if series.level or has_room:
                rows.append(_row(*key, series))
        if rows:
            judge.table(TABLE, rows)


def _forecast(series: _Series, daily: Days) -> str:
    """Sets the days that are left, and returns the clause that says so."""
    recorded = [Point(-age, share) for age, share in enumerate(daily) if share is not None]
    for points, origin in ((recorded[::-1], "daily peaks"), (series.points, "earlier runs")):
        series.days_left = trend.days_until_full(points)
        if series.days_left is not None:
            return f"; {trend.describe(series.days_left)}, by the trend of the {origin}"
    return ""


def _rank(series: _Series) -> tuple[bool, bool, float]:
    return not series.level, series.days_left is None, -series.points[-1].share


def _row(subject: str, measure: str, series: _Series) -> dict[str, Any]:
    """``history`` has ``AGE:PERCENT`` for each point, with its age in days before ``day``."""
    last = series.points[-1]
    points = [f"{round(last.day - day, 2):g}:{share * 100:.4g}" for day, share in series.points]
    state = f"{series.level:.4g} {series.quiet_nights} {series.low_runs}" if series.level else ""
    return {
        "subject": subject,
        "measure": measure,
        "percent": round(last.share * 100, 1),
        "basis": series.basis,
        DAYS_LEFT: "" if series.days_left is None else max(1, round(series.days_left)),
        "limit": f"{series.limit:.6g}" if series.limit else "",
        "day": last.day,
        "history": " ".join(points),
        "open": state,
    }


def _parse(row: Mapping[str, Any]) -> _Series:
    points = []
    for text in str(row["history"]).split(" ")[-_POINTS_KEPT:]:
        age, percent = text.split(":")
        points.append(Point(round(_finite(row["day"]) - _finite(age), 2), _finite(percent) / 100))

    level, quiet_nights, low_runs = str(row["open"] or "0 0 0").split()
    limit = _finite(row["limit"] or 0)
    return _Series(sorted(points), limit, _finite(level), int(quiet_nights), int(low_runs))


def _finite(value: Any) -> float:
    number = float(value)
    if not math.isfinite(number):
        raise ValueError(value)
    return number
