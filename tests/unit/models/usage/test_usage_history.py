"""Findings do not come and go with the load, and only steady growth gives a forecast."""

from __future__ import annotations

import json
from collections.abc import Iterable, Iterator
from random import Random
from typing import Any

import pytest

from pytest_k8sha.core.durations import DAY
from pytest_k8sha.core.model import ObjectRef
from pytest_k8sha.core.verdicts.judge import Judge
from pytest_k8sha.models.usage.figures import Figure, Gap, Observation, judge_usage
from pytest_k8sha.models.usage.history import DAYS_LEFT, TABLE, UsageHistory
from pytest_k8sha.models.usage.trend import Point, days_until_full


class Nights:
    """Each run gets only the table of the run before it."""

    def __init__(self, interval: float = DAY) -> None:
        self.interval = interval
        self.now = 1.8e9
        self.judge = Judge()

    def run(self, observations: Iterable[Observation], **options: bool) -> set[str]:
        self.now += self.interval
        rows = json.loads(json.dumps(self.judge.tables.get(TABLE, [])))
        self.judge = Judge()
        judge_usage(observations, UsageHistory(rows, self.now), self.judge, **options)
        return {finding.subject for finding in self.judge.findings if finding.is_failed}

    def pattern(self, values: Iterable[float], **fields: Any) -> str:
        return "".join("X" if self.run([figure(used, **fields)]) else "." for used in values)


def figure(used: float, limit: float = 100, name: str = "api", **fields: Any) -> Figure:
    return Figure(ObjectRef("Pod", name, "shop"), "memory", used, limit, "", remedy="", **fields)


@pytest.mark.parametrize("interval", [60, DAY, 7 * DAY])
def test_no_finding_closes_in_five_nights_with_usage_that_varies_by_20_percent(
    interval: int,
) -> None:
    random = Random(1)  # noqa: S311
    means = [30 + index / 5 for index in range(400)]
    nights = Nights(interval)

    reported: set[str] = set()
    for _ in range(5):
        factors = [random.choice([0.8, 1.2, random.uniform(0.8, 1.2)]) for _ in means]
        tonight = nights.run(
            figure(m * f, name=str(m)) for m, f in zip(means, factors, strict=True)
        )
        assert reported <= tonight
        reported = tonight

    assert len(reported) > 100
    assert min(float(subject.split("/")[1]) for subject in reported) > 74


def test_a_finding_closes_when_usage_is_clearly_lower_or_lower_for_a_week() -> None:
    assert Nights().pattern([80, 95, 70, 40, 80]) == ".XX.."
    assert Nights().pattern([95, *[80] * 8]) == "XXXXXXXX."
    assert Nights().pattern([95, 10, 10, 95, 10, 10, 10], is_volatile=True) == "XXXXXX."


def test_a_higher_limit_closes_the_finding_at_once() -> None:
    nights = Nights()
    assert nights.run([figure(95)])
    assert not nights.run([figure(95, 120)])


def test_missing_figures_close_nothing() -> None:
    def failing() -> Iterator[Observation]:
        yield from ()
        raise ConnectionError

    nights = Nights()
    nights.run([figure(95)])
    nights.run([Gap("containers", "no metrics", ("memory",))])
    assert "Pod shop/api" in [finding.subject for finding in nights.judge.findings]

    with pytest.raises(ConnectionError):
        nights.run(failing())
    assert nights.run([figure(10)], is_partial=True)
    assert nights.run([figure(80)])


def test_steady_growth_is_reported_below_the_threshold() -> None:
    nights = Nights()
    assert nights.pattern([48, 52.2, 55.9, 60.1, 64]) == "....X"
    assert nights.judge.tables[TABLE][0][DAYS_LEFT] == 9


def test_hourly_runs_give_the_same_forecast() -> None:
    nights = Nights(3600)
    nights.pattern(40 + hour / 6 for hour in range(145))
    assert nights.judge.tables[TABLE][0][DAYS_LEFT] == 9


@pytest.mark.parametrize(
    ("values", "days"),
    [
        ([40, 44, 85, 52, 56, 60, 64], 9),  # an outlier
        ([70, 80, 88, 48, 52, 56, 60, 64], 9),  # growth after a cleanup
        ([40, 44, 48, 52, 56, 60, 45], 0),  # a cleanup
        ([40, 40, 40, 70, 70, 70], 0),  # a step
        ([20, 50, 65, 72, 75, 76, 76.5], 0),  # a cache that fills
        ([50, 60, 70], 0),
    ],
)
def test_the_forecast_follows_only_a_line(values: list[float], days: int) -> None:
    points = [Point(day, value / 100) for day, value in enumerate(values)]
    assert round(days_until_full(points) or 0) == days


@pytest.mark.parametrize("count", [5, 7, 14])
def test_noise_hardly_ever_gives_a_forecast(count: int) -> None:
    random = Random(count)  # noqa: S311
    forecasts = 0
    for _ in range(5000):
        points = [Point(day, 0.6 * random.uniform(0.8, 1.2)) for day in range(count)]
        forecasts += days_until_full(points) is not None
    assert forecasts <= 2


@pytest.mark.parametrize("damage", [{"history": ""}, {"day": "nan"}, {"open": "x"}, {"limit": [1]}])
def test_a_damaged_row_is_ignored(damage: dict[str, Any]) -> None:
    nights = Nights()
    nights.run([figure(95)])
    nights.judge.tables[TABLE][0] |= damage
    assert not nights.run([figure(80)])
