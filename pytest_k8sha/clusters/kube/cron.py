"""Parses cron expressions: five fields, six with seconds first, or a descriptor such as ``@every 10m``."""

from __future__ import annotations

import re
from dataclasses import dataclass
from datetime import date, timedelta
from functools import cache
from itertools import pairwise

from pytest_k8sha.clusters.kube.units import SECOND, duration

DESCRIPTORS = {
    "@yearly": 365 * 86400,
    "@annually": 365 * 86400,
    "@monthly": 28 * 86400,
    "@weekly": 7 * 86400,
    "@daily": 86400,
    "@midnight": 86400,
    "@hourly": 3600,
}
"""The predefined schedules, each with its minimum interval in seconds."""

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
_LONGEST = {2: 29, 4: 30, 6: 30, 9: 30, 11: 30}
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
    body = _ZONE.sub("", text.strip(), count=1)
    if body.startswith("@"):
        return _descriptor(body)

    parts = body.split()
    if fields and len(parts) != fields:
        raise CronError(f"it has {len(parts)} fields instead of {fields}")
    if len(parts) not in {5, 6}:
        raise CronError(f"it has {len(parts)} fields; five are needed, or six with seconds first")

    parts = ["0", *parts] if len(parts) == 5 else parts
    sets = [_field(part, *spec) for part, spec in zip(parts, _FIELDS, strict=True)]
    # The days of the month and of the week are alternatives as soon as both are limited.
    weekly = parts[5] not in {"*", "?"}
    never = not weekly and all(min(sets[3]) > _LONGEST.get(month, 31) for month in sets[4])
    return Cron(_least_gap(sets[0], sets[1], sets[2]), never)


@cache
def longest_interval(text: str) -> int | None:
    """The longest time between two runs of a schedule, in seconds; None if it never runs. Raises `CronError`."""
    schedule = parse(text)
    body = _ZONE.sub("", text.strip(), count=1)
    if schedule.never:
        return None
    if body.startswith("@"):
        longer = {"@monthly": 31 * 86400, "@yearly": 366 * 86400, "@annually": 366 * 86400}
        return longer.get(body, schedule.interval // SECOND)

    parts = ["0", *body.split()][-6:]
    seconds, minutes, hours, days, months, weekdays = (
        _field(p, *spec) for p, spec in zip(parts, _FIELDS, strict=True)
    )
    combine = all if {parts[3], parts[5]} & {"*", "?"} else any
    calendar = (date(2024, 1, 1) + timedelta(offset) for offset in range(5 * 366))
    dates = [
        d
        for d in calendar
        if d.month in months and combine((d.day in days, d.isoweekday() % 7 in weekdays))
    ]
    times = sorted(
        3600 * hour + 60 * minute + second
        for hour in hours
        for minute in minutes
        for second in seconds
    )
    overnight = max((b - a).days for a, b in pairwise(dates)) * 86400 - (times[-1] - times[0])
    return max([overnight, *(b - a for a, b in pairwise(times))])


def _descriptor(body: str) -> Cron:
    if body in DESCRIPTORS:
        return Cron(DESCRIPTORS[body] * SECOND)
    if body.startswith("@every "):
        every = duration(body.removeprefix("@every ").strip())
        if every is None:
            raise CronError(f"{body.removeprefix('@every ').strip()!r} is not a valid duration")
        return Cron(max(every // SECOND, 1) * SECOND, never=every <= 0)

    raise CronError(f"{body!r} is not one of @every DURATION, {', '.join(DESCRIPTORS)}")


def _field(text: str, name: str, low: int, high: int, names: dict[str, int]) -> set[int]:
    numbers: set[int] = set()
    for part in text.split(","):
        body, slash, step_text = part.partition("/")
        first, dash, last = body.partition("-")
        if body in {"*", "?"}:
            start = low
            end = high
        else:
            start = _number(first, name, names)
            end = _number(last, name, names) if dash else (high if slash else start)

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
        return _gap(minutes, 60) * 60 * SECOND
    return _gap(hours, 24) * 3600 * SECOND


def _gap(values: set[int], cycle: int) -> int:
    ordered = sorted(values)
    return min(
        (b - a for a, b in zip(ordered, [*ordered[1:], ordered[0] + cycle], strict=True)),
        default=cycle,
    )
