"""What the report and pytest-html show of a user's own test: its name, its cause of failure, and what it measured."""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import dataclass
from functools import cached_property
from typing import TYPE_CHECKING, NamedTuple

from pytest_k8sha.core.model import Verdict
from pytest_k8sha.results import searches
from pytest_k8sha.results.findings import identify
from pytest_k8sha.results.html.availability import Course
from pytest_k8sha.results.html.tables import drawn
from pytest_k8sha.results.html.timeline import Timeline
from pytest_k8sha.results.html.timeline_groups import concurrent
from pytest_k8sha.results.html.timeline_svg import draw_together
from pytest_k8sha.results.model import WORST_FIRST

if TYPE_CHECKING:
    from pytest_k8sha.results.html.tables import Drawn
    from pytest_k8sha.results.html.timeline_svg import Picture
    from pytest_k8sha.results.model import Result

LISTED = 100
"""The most tests that the report shows by name."""
TIMELINES = 100
"""The most timelines of all those tests together. Those of further tests are in the section on availability."""
TABLES = 4
TABLE_ROWS = 5
"""A longer table is only in the section with all tables."""


class Chart(NamedTuple):
    """The drawing of the timelines that ran at the same time."""

    picture: Picture
    courses: list[Course]


@dataclass
class UserTest:
    """The result of one test, prepared for display."""

    result: Result

    @property
    def name(self) -> str:
        """The node id without its file."""
        return self.result.nodeid.partition("::")[2] or self.result.title

    @property
    def file(self) -> str:
        file, separator, _ = self.result.nodeid.partition("::")
        return file if separator else ""

    @property
    def anchor(self) -> str:
        """Does not depend on other results, so that pytest-html can link to it before the report is written."""
        return "result-" + identify("", self.result.cluster, self.result.nodeid, "")

    @property
    def clusters(self) -> tuple[str, ...]:
        return (self.result.cluster,) if self.result.cluster else self.result.clusters

    @property
    def cause(self) -> str:
        """Why it did not pass."""
        return "" if self.result.verdict is Verdict.PASSED else self.result.reason.strip()

    @cached_property
    def charts(self) -> list[Chart]:
        lines = map(Timeline.read, self.result.timelines[:TIMELINES])
        charts = []
        for tracks in concurrent(lines):
            courses = [Course.of(self.result, track.line) for track in tracks]
            charts.append(Chart(draw_together(tracks), courses))
        return charts

    @cached_property
    def tables(self) -> list[Drawn]:
        """Its short tables, such as the one that names the method of a backup."""
        if self.result.check:
            return []

        tables = [table for shown in drawn([self.result]) for table in shown.tables]
        return [table for table in tables if table.total <= TABLE_ROWS][:TABLES]


def is_user_test(result: Result) -> bool:
    """Whether the result is neither that of a check nor that of a fault search, which have their own sections."""
    return not result.check and not searches.has_table(result)


def split(results: Iterable[Result]) -> tuple[list[UserTest], list[Result]]:
    """Returns the tests that the report shows by name, failures first, and all other results."""
    candidates = []
    others = []
    for result in results:
        if is_user_test(result):
            candidates.append(result)
        else:
            others.append(result)

    # Of the tests with one verdict, those with a timeline have the most to show.
    candidates.sort(key=lambda r: (WORST_FIRST.index(r.verdict), not r.timelines, r.started))

    shown: dict[str, UserTest] = {}
    room = TIMELINES
    for result in candidates:
        test = UserTest(result)
        # Merged records can have one test twice, on different clusters with the same name.
        if len(shown) < LISTED and len(result.timelines) <= room and test.anchor not in shown:
            shown[test.anchor] = test
            room -= len(result.timelines)
        else:
            others.append(result)
    return list(shown.values()), others
