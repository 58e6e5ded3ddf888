"""Estimates when a share reaches 100 %. Only steady growth gives a forecast."""

from __future__ import annotations

from collections.abc import Sequence
from itertools import combinations
from statistics import median
from typing import NamedTuple

LONGEST_FORECAST = 60
"""Days. Two weeks of figures say little about a later time."""
_MIN_POINTS = 5
_MIN_DAYS = 3
_MIN_GROWTH = 0.01
_POINTS_FOR_OUTLIER = 7
_GROWTH_OVER_NOISE = {5: 25, 6: 14, 7: 14, 8: 10, 9: 7, 10: 6}
"""How many times the growth must exceed the largest distance from the line, by the number of points.

A cluster has thousands of series, so that a few points often form a line by chance. With these factors, about one
series of pure noise in 10,000 does.
"""
_GROWTH_OVER_NOISE_OF_MANY = 4


class Point(NamedTuple):
    day: float
    share: float


def days_until_full(points: Sequence[Point]) -> float | None:
    """Returns the days after the last point. The points are in order of time."""
    # Growth may have begun recently, or again after a cleanup.
    for count in dict.fromkeys([len(points), _POINTS_FOR_OUTLIER, _MIN_POINTS]):
        slope = _steady_growth(points[-count:])
        if slope:
            days = (1 - points[-1].share) / slope
            return days if 0 < days <= LONGEST_FORECAST else None
    return None


def describe(days: float) -> str:
    if round(days) <= 1:
        return "full in about a day"
    return f"full in about {round(days)} days"


def _steady_growth(points: Sequence[Point]) -> float | None:
    """Returns the growth in a day by the Theil-Sen estimator, which ignores outliers."""
    if len(points) < _MIN_POINTS:
        return None

    span = points[-1].day - points[0].day
    if span < _MIN_DAYS or points[-1].share - points[0].share < _MIN_GROWTH:
        return None
    if points[-1].share <= points[-4].share:  # it has levelled off
        return None

    pairs = [(a, b) for a, b in combinations(points, 2) if b.day > a.day]
    slope = median((b.share - a.share) / (b.day - a.day) for a, b in pairs)
    offsets = [point.share - slope * point.day for point in points]
    intercept = median(offsets)

    # The last point is never an outlier: it may show a cleanup.
    *distances, last_distance = (abs(offset - intercept) for offset in offsets)
    if len(points) >= _POINTS_FOR_OUTLIER:
        distances.remove(max(distances))

    noise = max(*distances, last_distance)
    factor = _GROWTH_OVER_NOISE.get(len(points), _GROWTH_OVER_NOISE_OF_MANY)
    return slope if slope * span >= max(factor * noise, _MIN_GROWTH) else None
