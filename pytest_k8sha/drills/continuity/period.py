"""The period that an audit covers: a year, or any range of days."""

from __future__ import annotations

import re
from dataclasses import dataclass
from datetime import date, timedelta

from pytest_k8sha.core.errors import UsageError


@dataclass(frozen=True)
class Period:
    """The days from ``first`` to ``last`` in UTC, including both."""

    first: date
    last: date

    @classmethod
    def of_year(cls, year: int) -> Period:
        return cls(date(year, 1, 1), date(year, 12, 31))

    @classmethod
    def parse(cls, text: str) -> Period:
        """Parses ``2026`` or ``2025-10-01..2026-09-30``. Raises `UsageError`."""
        first, _, last = text.partition("..")
        try:
            if re.fullmatch(r"\d{4}", text):
                return cls.of_year(int(text))
            period = cls(date.fromisoformat(first.strip()), date.fromisoformat(last.strip()))
        except ValueError:
            raise UsageError(
                "the period is neither a year nor a range of valid dates",
                value=text,
                remedy="write it as 2026, or as 2025-10-01..2026-09-30",
            ) from None

        if period.last < period.first:
            raise UsageError(
                "the period ends before it begins", value=text, remedy="swap the two dates"
            )
        return period

    def __contains__(self, day: date) -> bool:
        return self.first <= day <= self.last

    def __str__(self) -> str:
        if self == Period.of_year(self.first.year):
            return str(self.first.year)
        if self.first == self.last:
            return str(self.first)
        return f"{self.first} to {self.last}"

    @property
    def days(self) -> list[date]:
        count = (self.last - self.first).days + 1
        return [self.first + timedelta(days=offset) for offset in range(count)]

    def until(self, day: date) -> Period:
        """Returns the part of the period that is not later than a day."""
        return Period(self.first, min(self.last, day))
