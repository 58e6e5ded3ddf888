"""The calendar of drills: what a team plans for the year."""

from __future__ import annotations

import re
from collections.abc import Iterable, Iterator
from typing import TYPE_CHECKING

from pydantic import Field

from pytest_k8sha.models.impact_analysis.entries import Date, Entry, Length

if TYPE_CHECKING:
    from pytest_k8sha.models.impact_analysis.documents import Document

KEYS = ("annual_drills",)
"""A mapping with this key is a calendar of drills."""


class PlannedDrill(Entry):
    """A drill of the calendar."""

    name: str = Field(description="what the drill is called")
    type: str = Field(
        default="",
        description="functional, tabletop, comprehensive, full-scale …; a tabletop counts only for `tabletop`",
    )
    date: Date = Field(description="the day, as 2024-01-31")
    duration: Length | None = Field(default=None, description="how long it takes")
    participants: list[str] = Field(default_factory=list, description="teams and people")
    objectives: list[str] = Field(default_factory=list, description="what it should demonstrate")
    services: list[str] = Field(
        default_factory=list, description="the services of the BIA file that it covers"
    )
    drill_name: str = Field(
        default="", description="the `name` in its drill file, if that is different"
    )

    def covers(self, service: str, names: Iterable[str] = ()) -> bool:
        """Whether the drill lists the service, or mentions it in its name or an objective. A mention of a longer entry
        of ``names``, such as ``web shop`` for ``shop``, does not count."""
        if service in self.services:
            return True

        text = "\n".join((self.name, *self.objectives))
        for name in names:
            text = text.replace(name, "") if service in name and service != name else text

        return (
            re.search(rf"(?<![a-z0-9]){re.escape(service)}(?![a-z0-9])", text, re.IGNORECASE)
            is not None
        )


class Quarter(Entry):
    """The drills of a quarter."""

    quarter: str = Field(default="", description="Q1 to Q4")
    drills: list[PlannedDrill] = Field(description="its drills")


class Schedule(Entry):
    """A calendar of drills."""

    annual_drills: list[Quarter] = Field(description="the drills by quarter")

    def drills(self) -> Iterator[tuple[tuple[str | int, ...], PlannedDrill]]:
        """Yields each drill with its field path in the file."""
        for index, quarter in enumerate(self.annual_drills):
            for position, drill in enumerate(quarter.drills):
                yield ("annual_drills", index, "drills", position), drill


def of(document: Document) -> Schedule:
    """Validates a document. Raises `FileProblems` with all errors."""
    return document.typed(Schedule)
