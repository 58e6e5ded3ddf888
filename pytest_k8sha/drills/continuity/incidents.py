"""Incidents: their timelines, and the times to detect, respond and recover."""

from __future__ import annotations

from collections.abc import Iterator
from typing import TYPE_CHECKING, Annotated, Any, Literal

from pydantic import BeforeValidator, Field

from pytest_k8sha.core.plan_file import plain_text
from pytest_k8sha.models.impact_analysis.entries import ASSUMED_UTC, Entry, Time

if TYPE_CHECKING:
    from datetime import datetime

    from pytest_k8sha.models.impact_analysis.documents import Document

KEYS = ("incidents",)
"""A mapping with this key is a log of incidents."""

SPANS = {
    "detect": ("started", "detected"),
    "respond": ("detected", "responded"),
    "recover": ("started", "recovered"),
}
"""The start and end events of the times to detect, respond and recover."""

Milestone = Annotated[
    Literal["started", "detected", "responded", "recovered", "note"], BeforeValidator(plain_text)
]
Severity = Annotated[
    Literal["P1", "P2", "P3", "P4"], BeforeValidator(lambda value: plain_text(str(value)).upper())
]


class Event(Entry):
    """A point of a timeline."""

    time: Time = Field(description="such as 2026-03-02 14:05+08:00; UTC if it has no offset")
    event: Milestone = Field(
        default="note", description="started, detected, responded, recovered or note"
    )
    text: str = Field(default="", description="what happened")


class Incident(Entry):
    """An incident."""

    id: str = Field(description="such as INC-2026-001; its improvements name it as their source")
    title: str = Field(description="the impact on users")
    severity: Severity = Field(description="P1, the worst, to P4")
    services: list[str] = Field(
        default_factory=list, description="the affected services of the BIA file"
    )
    cause: str = Field(default="", description="the root cause")
    timeline: list[Event] = Field(min_length=1, description="its events")

    def time_of(self, milestone: str) -> datetime | None:
        """Returns the time of the last recovery, or of the first event of another kind: a relapse is part of the
        outage."""
        times = sorted(event.time for event in self.timeline if event.event == milestone)
        index = -1 if milestone == "recovered" else 0
        return times[index] if times else None

    def time_to(self, span: str) -> float | None:
        """Returns the length of one of `SPANS` in seconds, or None if the timeline lacks its start or end."""
        begin, end = map(self.time_of, SPANS[span])
        return (end - begin).total_seconds() if begin and end else None


class Log(Entry):
    """A file of incidents."""

    incidents: list[Incident] = Field(description="the incidents")


def of(document: Document) -> Log:
    """Validates a document. Raises `FileProblems` with all errors: duplicate ids, and events in an impossible order."""
    return document.typed(Log, _validation_errors)


def _validation_errors(log: Log) -> Iterator[tuple[tuple[Any, ...], str]]:
    ids = [incident.id for incident in log.incidents]
    for index, incident in enumerate(log.incidents):
        field = ("incidents", index, "timeline")
        if ids.index(incident.id) != index:
            yield ("incidents", index, "id"), f"two incidents have the id {incident.id!r}"
        if len({event.time.tzinfo is ASSUMED_UTC for event in incident.timeline}) > 1:
            yield (
                field,
                "some times have an offset and others have none; give each its offset, such as +08:00",
            )
            continue

        for span, (begin, end) in SPANS.items():
            if (incident.time_to(span) or 0) < 0:
                yield (
                    field,
                    f"{end} at {incident.time_of(end)} is before {begin} at {incident.time_of(begin)}",
                )

        if sum(event.event == "started" for event in incident.timeline) > 1:
            yield (
                field,
                "an incident starts once; write a relapse as a note, or as another incident",
            )
