"""The content of the history: counts for each night, the problems, the time to fix, and expiring exceptions."""

from __future__ import annotations

import math
import statistics
from collections import Counter
from collections.abc import Iterable
from dataclasses import dataclass, field
from datetime import date, datetime, timedelta
from typing import TYPE_CHECKING

from pytest_k8sha.core.grouping import grouped
from pytest_k8sha.core.text import plural
from pytest_k8sha.results.model import SEVERITIES, severity_rank

if TYPE_CHECKING:
    from pytest_k8sha.nightly.history.cases import Case
    from pytest_k8sha.nightly.history.fault_table.table import FaultTable
    from pytest_k8sha.results.exceptions import Rule

DAY = timedelta(days=1)
RECENT = 7 * DAY
"""Problems are listed as new or fixed for this long before the last night."""


@dataclass
class Point:
    """One night, or ``days`` consecutive nights without a record."""

    time: datetime
    name: str = ""
    days: int = 1
    counts: Counter[tuple[str, str, bool]] | None = None
    """The open problems by team, severity and whether they were evaluated. None if the night has no data."""
    new: int = 0
    fixed: int = 0
    missing: tuple[str, ...] = ()

    @property
    def label(self) -> str:
        """The time of a night, or the dates of a gap."""
        if self.name:
            return f"{self.time:%Y-%m-%d %H:%M}"
        last = f" to {self.time + (self.days - 1) * DAY:%Y-%m-%d}" if self.days > 1 else ""
        return f"{self.time:%Y-%m-%d}{last}"

    def total(
        self, team: str | None = None, severity: str | None = None, *, evaluated: bool | None = None
    ) -> int:
        """Returns the number of open problems that match the arguments. None matches any value."""
        return sum(
            count
            for (its_team, its_severity, is_evaluated), count in (self.counts or {}).items()
            if team in {None, its_team}
            and severity in {None, its_severity}
            and evaluated in {None, is_evaluated}
        )


@dataclass(frozen=True)
class FixTimes:
    """The days from the first night with a problem to the first night that showed it fixed."""

    group: str
    days: list[float]
    """Sorted. Only fixed problems whose start is known."""
    undated: int
    """The number of fixed problems that were already open when they were first evaluated."""
    still_open: int

    @classmethod
    def of(cls, group: str, cases: Iterable[Case]) -> FixTimes:
        cases = list(cases)
        fixed = [case for case in cases if case.state == "fixed"]
        days = sorted(
            (case.closed - case.since) / DAY for case in fixed if case.dated and case.closed
        )
        return cls(group, days, len(fixed) - len(days), sum(case.closed is None for case in cases))

    @property
    def median(self) -> float | None:
        return statistics.median(self.days) if self.days else None

    @property
    def p90(self) -> float | None:
        """The nearest-rank 90th percentile. None with fewer than ten cases, where it would be the maximum."""
        if len(self.days) >= 10:
            return self.days[math.ceil(0.9 * len(self.days)) - 1]
        return None

    @property
    def longest(self) -> float | None:
        return self.days[-1] if self.days else None


@dataclass(frozen=True)
class Expiry:
    """An exception that ends soon or has ended, with the open problems that it covers."""

    rule: Rule
    days_left: int
    cases: list[Case]

    @property
    def label(self) -> str:
        days = abs(self.days_left)
        span = plural(days, "day")
        if self.days_left < 0:
            return f"expired {span} ago"
        return f"{span} left" if days else "last day"


@dataclass
class History:
    """The problems and suggestions of all stored nights.

    ``open`` has the most severe problems first, and ``closed`` the latest first.
    """

    today: date
    points: list[Point]
    open: list[Case]
    closed: list[Case]
    faults: FaultTable
    teams: tuple[str, ...] = ()
    namespaces: tuple[str, ...] = ()
    hidden: int = 0
    """The number of open problems that ``teams`` and ``namespaces`` leave out."""
    accepted: dict[Case, date] = field(default_factory=dict)
    """The open problems whose findings are all accepted, with the last day of that."""
    exceptions_file: str = ""
    expiry_days: int = 30
    expiring: list[Expiry] = field(default_factory=list)
    notes: list[str] = field(default_factory=list)
    copy_notice: str = ""
    """Which results are from a copy, in the last night that has any."""
    suggestions: int = 0
    """The number of open suggestions that it leaves out."""
    without_suggestions: History | None = None
    """The same history with only the problems. The page and the terminal show it, and JSON has both kinds."""
    combined_ids: dict[str, str] = field(default_factory=dict)
    """The id of the problem under which the last night lists a part, by the id of the part."""

    @property
    def listed(self) -> list[list[Case]]:
        """The parts of each open problem, as the report of the last night combines them."""
        counted = [case for case in self.open if case.counted]
        by_id = grouped((self.combined_ids.get(case.id, case.id), case) for case in counted)
        return list(by_id.values())

    @property
    def nights(self) -> list[Point]:
        """The nights with data."""
        return [point for point in self.points if point.counts is not None]

    @property
    def gaps(self) -> int:
        """The number of nights without data."""
        return sum(point.days for point in self.points if point.counts is None)

    @property
    def recent(self) -> datetime | None:
        """The time from which problems are listed as new or fixed."""
        nights = self.nights
        if nights:
            return nights[-1].time - RECENT + DAY / 2
        return None

    @property
    def new(self) -> list[Case]:
        """The open problems that appeared recently."""
        recent = self.recent
        return [case for case in self.open if case.new and recent and case.since > recent]

    @property
    def fixed(self) -> list[Case]:
        """The problems that closed recently, those of deleted workloads included."""
        recent = self.recent
        return [case for case in self.closed if case.closed and recent and case.closed > recent]

    @property
    def team_names(self) -> list[str]:
        """The teams with a problem on any night, those with the most open problems first."""
        counts = Counter(case.team for case in self.open)
        names = {team for point in self.nights for team, _, _ in point.counts or ()} | counts.keys()
        return sorted(names, key=lambda team: (not team, -counts[team], team))

    @property
    def severities(self) -> list[str]:
        """The severities to show, worst first. The empty one, for unrated problems, only if a night has any."""
        unrated = any(
            not severity for point in self.nights for _, severity, _ in point.counts or ()
        )
        return [severity for severity in SEVERITIES if severity or unrated]

    def count(self, state: str) -> int:
        """Returns the number of open problems in a state, such as ``worse``."""
        return sum(case.state == state for case in self.open)

    def fix_times(self) -> tuple[FixTimes, list[FixTimes], list[FixTimes]]:
        """Returns the times to fix: of all problems, by severity, and by team."""
        cases = [*self.closed, *self.open]
        by_severity = grouped((case.severity, case) for case in cases)
        by_team = grouped((case.team, case) for case in cases)

        worst_first = sorted(by_severity, key=severity_rank, reverse=True)
        severities = [FixTimes.of(name, by_severity[name]) for name in worst_first]
        teams = [FixTimes.of(name, by_team.get(name, [])) for name in self.team_names]
        return FixTimes.of("", cases), severities, teams
