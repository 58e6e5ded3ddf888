"""Parses cron expressions: five fields, six with seconds first, or a descriptor such as ``@every 10m``.

The dialect is that of robfig/cron, the Go library with which Kubernetes reads the schedule of a CronJob.
"""

from __future__ import annotations

import re
from dataclasses import dataclass
from datetime import date, timedelta
from functools import cache
from itertools import pairwise, product

from pytest_k8sha.core.durations import DAY, HOUR, MINUTE
from pytest_k8sha.core.kubernetes import go_durations
from pytest_k8sha.core.kubernetes.go_durations import SECOND

DESCRIPTORS = {
    "@yearly": 365 * DAY,
    "@annually": 365 * DAY,
    "@monthly": 28 * DAY,
    "@weekly": 7 * DAY,
    "@daily": DAY,
    "@midnight": DAY,
    "@hourly": HOUR,
}
"""The predefined schedules, each with its minimum interval in seconds."""

_LONGEST_INTERVALS = {"@monthly": 31 * DAY, "@yearly": 366 * DAY, "@annually": 366 * DAY}
"""The predefined schedules whose interval varies, each with its maximum."""

_MONTH_NAMES = ("jan", "feb", "mar", "apr", "may", "jun", "jul", "aug", "sep", "oct", "nov", "dec")
_MONTHS = {name: n for n, name in enumerate(_MONTH_NAMES, 1)}
_DAYS = {name: n for n, name in enumerate(["sun", "mon", "tue", "wed", "thu", "fri", "sat"])}
_FIELDS: tuple[tuple[str, int, int, dict[str, int]], ...] = (
    ("second", 0, 59, {}),
    ("minute", 0, 59, {}),
    ("hour", 0, 23, {}),
    ("day of the month", 1, 31, {}),
    ("month", 1, 12, _MONTHS),
    ("day of the week", 0, 6, _DAYS),
)
_SHORT_MONTHS = {2: 29, 4: 30, 6: 30, 9: 30, 11: 30}
_ZONE = re.compile(r"(?:CRON_)?TZ=\S+\s+")


class CronError(ValueError):
    """An invalid cron expression. The message gives the reason."""


@dataclass(frozen=True, slots=True)
class Cron:
    """A parsed schedule. ``interval`` is the minimum time between two runs, in nanoseconds."""

    interval: int
    never: bool = False


def parse(text: str, fields: int | None = None) -> Cron:
    """Parses a cron expression, which must have this number of ``fields``, if given. Raises `CronError`."""
    body = _without_zone(text)
    if body.startswith("@"):
        return _descriptor(body)

    schedule = _Schedule.parse(body, fields)
    return Cron(_least_gap(schedule.seconds, schedule.minutes, schedule.hours), schedule.never)


@cache
def longest_interval(text: str) -> int | None:
    """The longest time between two runs of a schedule, in seconds; None if it never runs. Raises `CronError`."""
    body = _without_zone(text)
    if body.startswith("@"):
        cron = _descriptor(body)
        if cron.never:
            return None
        return _LONGEST_INTERVALS.get(body, cron.interval // SECOND)

    schedule = _Schedule.parse(body)
    if schedule.never:
        return None

    times = schedule.times_of_day()
    gaps = [later - earlier for earlier, later in pairwise(times)]

    # The last run of a day is followed by the first run of the next matching day.
    days = max((later - earlier).days for earlier, later in pairwise(schedule.dates()))
    gaps.append(days * DAY - (times[-1] - times[0]))
    return max(gaps)


@dataclass(frozen=True, slots=True)
class _Schedule:
    """The values that each field of an expression matches."""

    seconds: set[int]
    minutes: set[int]
    hours: set[int]
    days: set[int]
    months: set[int]
    weekdays: set[int]
    limits_days: bool
    limits_weekdays: bool

    @staticmethod
    def parse(body: str, fields: int | None = None) -> _Schedule:
        parts = body.split()
        if fields and len(parts) != fields:
            raise CronError(f"it has {len(parts)} fields instead of {fields}")
        if len(parts) not in {5, 6}:
            raise CronError(
                f"it has {len(parts)} fields; five are needed, or six with seconds first"
            )
        if len(parts) == 5:
            parts.insert(0, "0")

        values = [_field(part, *spec) for part, spec in zip(parts, _FIELDS, strict=True)]
        seconds, minutes, hours, days, months, weekdays = values
        return _Schedule(
            seconds,
            minutes,
            hours,
            days,
            months,
            weekdays,
            limits_days=not _has_wildcard(parts[3]),
            limits_weekdays=not _has_wildcard(parts[5]),
        )

    @property
    def never(self) -> bool:
        """Whether no date matches, as with the 30th of February."""
        if self.limits_weekdays:
            return False
        return all(min(self.days) > _SHORT_MONTHS.get(month, 31) for month in self.months)

    def times_of_day(self) -> list[int]:
        """Returns the times of the runs, in seconds after midnight."""
        times = product(self.hours, self.minutes, self.seconds)
        return sorted(HOUR * hour + MINUTE * minute + second for hour, minute, second in times)

    def dates(self) -> list[date]:
        """Returns the matching dates of 29 years. Weekdays and leap years repeat after 28."""
        calendar = (date(2024, 1, 1) + timedelta(offset) for offset in range(29 * 366))
        return [day for day in calendar if self._runs_on(day)]

    def _runs_on(self, day: date) -> bool:
        if day.month not in self.months:
            return False

        matches_day = day.day in self.days
        matches_weekday = day.isoweekday() % 7 in self.weekdays
        # If both fields are limited, cron runs when either of them matches.
        if self.limits_days and self.limits_weekdays:
            return matches_day or matches_weekday
        return matches_day and matches_weekday


def _has_wildcard(field: str) -> bool:
    """Whether a field counts as unlimited. A step of 1 keeps it so, and a larger step does not."""
    return any(part.removesuffix("/1") in {"*", "?"} for part in field.split(","))


def _without_zone(text: str) -> str:
    return _ZONE.sub("", text.strip(), count=1)


def _descriptor(body: str) -> Cron:
    if body in DESCRIPTORS:
        return Cron(DESCRIPTORS[body] * SECOND)
    if body.startswith("@every "):
        every = go_durations.parse(body.removeprefix("@every ").strip())
        if every is None:
            raise CronError(f"{body.removeprefix('@every ').strip()!r} is not a valid duration")
        return Cron(max(every // SECOND, 1) * SECOND, never=every <= 0)

    raise CronError(f"{body!r} is not one of @every DURATION, {', '.join(DESCRIPTORS)}")


def _field(text: str, name: str, low: int, high: int, names: dict[str, int]) -> set[int]:
    """Returns the numbers that one field matches, such as ``*/15``, ``1,3`` or ``mon-fri``."""
    numbers: set[int] = set()
    for part in text.split(","):
        body, slash, step_text = part.partition("/")
        first, dash, last = body.partition("-")
        if body in {"*", "?"}:
            start = low
            end = high
        else:
            start = _number(first, name, names)
            if dash:
                end = _number(last, name, names)
            else:  # "5/10" means from 5 to the end of the range
                end = high if slash else start

        step = _number(step_text, name, {}) if slash else 1
        if start < low or end > high:
            raise CronError(f"the {name} {body!r} is not in the range {low} to {high}")
        if start > end:
            raise CronError(f"the {name} {body!r} ends before it begins")
        if step < 1:
            raise CronError(f"the {name} {part!r} has a step of zero")
        numbers.update(range(start, end + 1, step))
    return numbers


def _number(text: str, name: str, names: dict[str, int]) -> int:
    if text.lower() in names:
        return names[text.lower()]
    if not re.fullmatch(r"[0-9]{1,9}", text, re.ASCII):
        raise CronError(f"the {name} {text!r} is not a number")
    return int(text)


def _least_gap(seconds: set[int], minutes: set[int], hours: set[int]) -> int:
    """Returns the shortest gap between two times of day, in nanoseconds. It is a lower bound, because days may be
    skipped."""
    if len(seconds) > 1:
        return _gap(seconds, 60) * SECOND
    if len(minutes) > 1:
        return _gap(minutes, 60) * MINUTE * SECOND
    return _gap(hours, 24) * HOUR * SECOND


def _gap(values: set[int], cycle: int) -> int:
    """Returns the smallest distance between two values that repeat after ``cycle``."""
    ordered = sorted(values)
    return min(
        (b - a for a, b in zip(ordered, [*ordered[1:], ordered[0] + cycle], strict=True)),
        default=cycle,
    )
