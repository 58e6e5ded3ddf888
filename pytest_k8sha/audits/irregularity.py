"""One thing that an auditor must not overlook."""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import dataclass
from datetime import date, timedelta
from typing import TYPE_CHECKING, NamedTuple

from pytest_k8sha.core.text import plural
from pytest_k8sha.drills.continuity.period import Period
from pytest_k8sha.results.labels import listed

if TYPE_CHECKING:
    from pytest_k8sha.drills.continuity.drill_record import DrillResult


@dataclass(frozen=True)
class Irregularity:
    """``section`` is the part of the summary with the details, and ``runs`` are the drills that show it."""

    kind: str
    text: str
    section: str
    runs: tuple[DrillResult, ...] = ()

    def __str__(self) -> str:
        return f"{self.kind}: {self.text}"


class RunCounts(NamedTuple):
    drills: int
    nights: int

    def __str__(self) -> str:
        """Returns a text such as ``1 drill and 2 nights``, without a count of zero."""
        counts = {"drill": self.drills, "night": self.nights}
        return " and ".join(plural(count, noun) for noun, count in counts.items() if count)


def days_text(days: Iterable[date]) -> str:
    """Returns a text such as ``3 nights (2026-03-01 to 2026-03-02, 2026-04-07)``."""
    distinct = sorted(set(days))
    periods: list[Period] = []
    for day in distinct:
        if periods and periods[-1].last + timedelta(days=1) == day:
            periods[-1] = Period(periods[-1].first, day)
        else:
            periods.append(Period(day, day))
    return f"{plural(len(distinct), 'night')} ({listed([str(period) for period in periods], 3)})"
