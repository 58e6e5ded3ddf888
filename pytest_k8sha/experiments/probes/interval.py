"""Intervals: the lower and upper bound of a value that could not be measured exactly."""

from __future__ import annotations

import math
from collections.abc import Iterable
from dataclasses import dataclass


@dataclass(frozen=True)
class Interval:
    """A measured value with its uncertainty: the true value lies in [``lo``, ``hi``]. ``hi`` is infinite where nothing
    bounds it.

    For example::

        downtime = Interval(1.5, 2.0) + Interval.exactly(1.0)
        assert downtime.hi <= 5  # certainly within the limit
        assert 2.75 in downtime
    """

    lo: float
    hi: float

    def __post_init__(self) -> None:
        if not self.lo <= self.hi:  # also for NaN, which compares with nothing
            raise ValueError(f"invalid interval: [{self.lo}, {self.hi}]")

    @classmethod
    def exactly(cls, value: float) -> Interval:
        return cls(value, value)

    @property
    def width(self) -> float:
        # Two infinite bounds would subtract to NaN.
        return 0.0 if self.lo == self.hi else self.hi - self.lo

    @property
    def bounded(self) -> bool:
        return math.isfinite(self.hi)

    @property
    def min_magnitude(self) -> float:
        """The smallest possible distance from 0, for example the minimum skew of two clocks."""
        return max(0.0, self.lo, -self.hi)

    def __contains__(self, value: float) -> bool:
        return self.lo <= value <= self.hi

    def __add__(self, other: Interval) -> Interval:
        return Interval(self.lo + other.lo, self.hi + other.hi)

    def __sub__(self, other: Interval) -> Interval:
        """Subtracts two intervals. Two bounds that are subtracted from each other must not both be infinite."""
        return Interval(self.lo - other.hi, self.hi - other.lo)

    def __truediv__(self, divisor: float) -> Interval:
        if divisor <= 0:
            raise ValueError(
                f"an interval can only be divided by a positive number, not by {divisor}"
            )
        return Interval(self.lo / divisor, self.hi / divisor)

    def at_least(self, floor: float) -> Interval:
        """Returns the interval with both bounds raised to at least ``floor``."""
        return Interval(max(self.lo, floor), max(self.hi, floor))

    def rounded(self) -> Interval:
        """The smallest interval of whole thousandths that contains this one."""
        # The inner rounding removes floating-point noise, which would widen an exact value by a thousandth.
        lo = math.floor(round(self.lo * 1000, 6)) / 1000 if math.isfinite(self.lo) else self.lo
        hi = math.ceil(round(self.hi * 1000, 6)) / 1000 if math.isfinite(self.hi) else self.hi
        return Interval(lo, hi)

    def __str__(self) -> str:
        return f"[{_format_bound(self.lo)}, {_format_bound(self.hi)}]"


def worst(intervals: Iterable[Interval]) -> Interval:
    """Returns the bounds of the largest of several values. There must be at least one."""
    lows, highs = zip(*((interval.lo, interval.hi) for interval in intervals), strict=True)
    return Interval(max(lows), max(highs))


def covered(spans: Iterable[tuple[float, float]]) -> float:
    """Returns the length of the union of (begin, end) spans. Overlaps count once."""
    total = 0.0
    reached = -math.inf
    for begin, end in sorted(spans):
        total += max(0.0, end - max(begin, reached))
        reached = max(reached, end)
    return total


def _format_bound(value: float) -> str:
    if not math.isfinite(value):
        return "unbounded"
    if abs(value) < 1000:
        return f"{value:.3f}".rstrip("0").rstrip(".")
    return f"{value:.1f}"
