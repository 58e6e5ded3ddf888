"""The availability section: the outage caused by each fault, compared with the objectives, and the next steps."""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import dataclass, field
from typing import TYPE_CHECKING

from pytest_k8sha.core.text import plural
from pytest_k8sha.results.html.timeline import Timeline
from pytest_k8sha.results.html.timeline_svg import Picture, draw
from pytest_k8sha.results.model import WORST_FIRST, ReportModel, Result
from pytest_k8sha.results.totals import Totals
from pytest_k8sha.results.worst import Worst, worst

if TYPE_CHECKING:
    from pytest_k8sha.core.model import Verdict

SUITE = "availability"
DRAWN = 120
"""The maximum number of timelines to draw, failures first. The others show only their metrics."""
LISTED = 1_000
"""The maximum number of probes that are listed. The others are counted."""
WINDOWS_SHOWN = 12


@dataclass
class Course:
    """One probe of one result. ``picture`` is None beyond the `DRAWN` limit."""

    result: Result
    line: Timeline
    verdict: Verdict
    picture: Picture | None = None

    @classmethod
    def of(cls, result: Result, line: Timeline) -> Course:
        """Returns a probe with the worst verdict of its objective. One without an objective is sorted by the verdict
        of its result, and shows none."""
        verdicts = {clause.verdict for clause in line.objective} or {result.verdict}
        return cls(result, line, next(v for v in WORST_FIRST if v in verdicts))

    @property
    def what(self) -> str:
        """The faults in a few words."""
        names = list(dict.fromkeys(fault.name for fault in self.line.faults if fault.name))
        if not names:
            return "traffic without a fault"
        rest = f" and {plural(len(names) - 3, 'further fault')}" if len(names) > 3 else ""
        return ", then ".join(names[:3]) + rest

    @property
    def windows(self) -> list[object]:
        """The first outages, which the report lists."""
        return list(self.line.by_begin[:WINDOWS_SHOWN])

    @property
    def more_windows(self) -> int:
        """The number of outages that are not listed."""
        return max(self.line.windows_all, len(self.line.windows)) - len(self.windows)


@dataclass
class Section:
    """The availability section of a report.

    ``worst`` are the three worst findings; ``advice`` follows from the band of the pass rate.
    """

    totals: Totals
    advice: str
    worst: list[Worst] = field(default_factory=list)
    courses: list[Course] = field(default_factory=list)
    omitted: int = 0


def section(results: Iterable[Result], *, shown_elsewhere: Iterable[Result] = ()) -> Section | None:
    """Builds the section from the availability suite and any other result with a probe. None if there are none.

    The results that are ``shown_elsewhere`` only count for the pass rate.
    """
    relevant = [result for result in results if result.suite == SUITE or result.timelines]
    if not relevant:
        return None

    courses = [
        Course.of(result, Timeline.read(data)) for result in relevant for data in result.timelines
    ]
    courses.sort(
        key=lambda c: (
            WORST_FIRST.index(c.verdict),
            c.result.name,
            c.result.cluster,
            c.line.subject,
        )
    )
    for course in courses[:DRAWN]:
        course.picture = draw(course.line)

    relevant += [result for result in shown_elsewhere if result.timelines]
    totals = Totals.of(relevant)
    return Section(
        totals=totals,
        advice=advice(totals),
        worst=worst(ReportModel(relevant, [], [], []), 3),
        courses=courses[:LISTED],
        omitted=max(0, len(courses) - LISTED),
    )


def advice(totals: Totals) -> str:
    """Returns the recommended action for the pass rate: below 80%, below 95%, or higher."""
    match totals.band:
        case "none":
            return "Nothing was evaluated: no statement about availability can be made."
        case "low":
            return (
                "Fewer than 80 per cent passed: do not count on this set-up to survive a failure. Fix the "
                "failures below first, starting with the most severe."
            )
        case "middle":
            return (
                "Fewer than 95 per cent passed: this set-up survives most failures, but not all. Fix the failures "
                "below, and run the checks again after each fix."
            )
        case _:
            if totals.failed == 0 and totals.inconclusive == 0:
                return "All that was evaluated passed. Keep it so: run the checks on a schedule, and after each change."
            return (
                "95 per cent or more passed: fix the rest, "
                "starting with the most severe, and run the checks regularly."
            )
