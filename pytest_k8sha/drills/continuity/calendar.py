"""The drills of a year: the schedule, matched with the records."""

from __future__ import annotations

import re
import uuid
from collections import Counter
from collections.abc import Iterable, Sequence
from dataclasses import dataclass, field
from datetime import date, timedelta
from typing import TYPE_CHECKING, Any, Literal

from pytest_k8sha.core import clock
from pytest_k8sha.core.plan_file import plain_text
from pytest_k8sha.core.text import one_line
from pytest_k8sha.drills.continuity.history import carried_out, is_backdated, outcome
from pytest_k8sha.drills.continuity.period import Period
from pytest_k8sha.drills.continuity.schedule import PlannedDrill
from pytest_k8sha.models.impact_analysis.entries import duration_text

if TYPE_CHECKING:
    from pytest_k8sha.drills.continuity.drill_record import DrillResult

EARLY = timedelta(days=14)
"""How long before its date a drill becomes due, and runs start to count for it."""
LATE = timedelta(days=90)
"""A run counts until the end of the drill's year, and at least this long after its date."""

Status = Literal["planned", "due", "overdue", "done", "unscheduled"]
Timeliness = Literal["on time", "late", "missed", "damaged record", "not yet due"]


@dataclass
class Occurrence:
    """A drill on a date, and the runs that count for it, oldest first."""

    drill: PlannedDrill
    today: date
    runs: list[DrillResult] = field(default_factory=list)
    scheduled: bool = True

    @property
    def decisive(self) -> DrillResult | None:
        """The newest run that was carried out."""
        return next(filter(carried_out, reversed(self.runs)), None)

    @property
    def status(self) -> Status:
        if not self.scheduled:
            return "unscheduled"
        if self.decisive:
            return "done"
        if self.drill.date < self.today:
            return "overdue"
        if self.drill.date <= self.today + EARLY:
            return "due"
        return "planned"

    @property
    def first_run(self) -> DrillResult | None:
        """The first run that was carried out, whatever its verdict."""
        return next(filter(carried_out, self.runs), None)

    @property
    def days_late(self) -> int:
        if self.first_run is None:
            return 0
        return max(0, (self.first_run.started.date() - self.drill.date).days)

    @property
    def timeliness(self) -> Timeliness:
        """Whether a scheduled drill was carried out on time."""
        if self.first_run:
            return "late" if self.days_late else "on time"
        if not all(run.intact or is_backdated(run) for run in self.runs):
            return "damaged record"
        return "missed" if self.status == "overdue" else "not yet due"

    @property
    def result(self) -> str:
        """The outcomes of the last three runs, in the order in which they ran."""
        earlier = [f"{len(self.runs) - 3} earlier"] if len(self.runs) > 3 else []
        return ", then ".join([*earlier, *map(outcome, self.runs[-3:])])

    @property
    def services(self) -> list[str]:
        return self.drill.services or sorted({run.plan.service for run in self.runs} - {""})

    def as_dict(self) -> dict[str, Any]:
        runs = [
            {
                "id": run.id,
                "started": run.started.isoformat(),
                "verdict": run.verdict,
                "recorded_afterwards": run.recorded_afterwards is not None,
                "record": run.records[-1].path,
            }
            for run in self.runs
        ]
        return {
            "name": self.drill.name,
            "date": self.drill.date,
            "type": self.drill.type,
            "services": self.services,
            "status": self.status,
            "verdict": self.decisive.verdict if self.decisive else None,
            "runs": runs,
        }


def occurrences(
    schedule: Iterable[PlannedDrill],
    runs: Sequence[DrillResult],
    today: date,
    year: int | None = None,
) -> list[Occurrence]:
    """Returns the drills of a year, by date. Defaults to the current year, plus the drills of adjacent years that are
    due or recently overdue."""
    if year:
        return in_period(schedule, runs, today, Period.of_year(year))
    return [entry for entry in _matched(schedule, runs, today) if _is_current(entry, today)]


def in_period(
    schedule: Iterable[PlannedDrill], runs: Sequence[DrillResult], today: date, period: Period
) -> list[Occurrence]:
    """Returns the drills whose date is in a period, by date."""
    return [entry for entry in _matched(schedule, runs, today) if entry.drill.date in period]


def _matched(
    schedule: Iterable[PlannedDrill], runs: Sequence[DrillResult], today: date
) -> list[Occurrence]:
    """Returns the planned and the unscheduled drills of all years with their runs, by date."""
    planned = [Occurrence(drill, today) for drill in schedule]
    unscheduled: dict[tuple[str, int], Occurrence] = {}
    for run in runs:
        occurrence = _nearest(planned, run)
        if occurrence is None:
            day = run.started.date()
            first = Occurrence(_as_planned(run, day), today, scheduled=False)
            occurrence = unscheduled.setdefault((run.plan.name, day.year), first)
        occurrence.runs.append(run)

    # A drill file can name its next date, which counts unless the schedule has one.
    last_runs = {run.plan.name: run for run in runs if carried_out(run)}
    for run in last_runs.values():
        next_date = run.plan.next_date
        if next_date and next_date > run.started.date() + EARLY and not _is_upcoming(planned, run):
            planned.append(Occurrence(_as_planned(run, next_date), today))

    return sorted([*planned, *unscheduled.values()], key=lambda entry: entry.drill.date)


def _nearest(planned: list[Occurrence], run: DrillResult) -> Occurrence | None:
    """Returns the planned drill that a run counts for."""
    day = run.started.date()
    same_drill = [entry for entry in planned if _is_run_of(entry.drill, run)]
    in_time = [entry for entry in same_drill if _in_time(entry.drill.date, day)]
    return min(in_time, key=lambda entry: abs(entry.drill.date - day), default=None)


def _is_upcoming(planned: list[Occurrence], run: DrillResult) -> bool:
    """Whether the drill of a run is planned again for a later day."""
    later = [entry for entry in planned if entry.drill.date > run.started.date()]
    return any(_is_run_of(entry.drill, run) and not entry.runs for entry in later)


def _is_current(entry: Occurrence, today: date) -> bool:
    """Whether a drill belongs to this year, or to an adjacent year and is due or recently overdue."""
    if entry.drill.date.year == today.year:
        return True
    return entry.status in {"due", "overdue"} and _in_time(entry.drill.date, today)


def is_tabletop(drill: PlannedDrill) -> bool:
    """Whether the calendar plans a drill as a tabletop exercise."""
    # 桌面 is the Chinese word for a tabletop exercise.
    return bool(re.search("table.?top|桌面", plain_text(drill.type)))


def _is_run_of(drill: PlannedDrill, run: DrillResult) -> bool:
    """Whether a run counts for a planned drill. A tabletop exercise counts only for an entry of that type, and the
    service must match."""
    if run.plan.type == "tabletop" and not is_tabletop(drill):
        return False
    if drill.services and run.plan.service and run.plan.service not in drill.services:
        return False
    return drill.drill_name == run.plan.name or _slug(drill.name) == _slug(
        run.plan.scheduled or run.plan.name
    )


def _slug(name: str) -> str:
    """Converts ``Lost zone`` to ``lost-zone``."""
    return re.sub(r"[\s_-]+", "-", plain_text(name))


def _in_time(planned: date, day: date) -> bool:
    """Whether a run on ``day`` is near enough to count for a drill that is planned for that date."""
    return planned - EARLY <= day and (day.year == planned.year or day <= planned + LATE)


def _as_planned(run: DrillResult, day: date) -> PlannedDrill:
    plan = run.plan
    return PlannedDrill(
        name=plan.name, type=plan.type, date=day, services=[plan.service] if plan.service else []
    )


def as_icalendar(entries: Iterable[Occurrence]) -> bytes:
    """Returns all-day events. The UID is stable if a drill moves within the year, so a reimport updates the event."""
    import icalendar

    calendar = icalendar.Calendar()
    calendar.add("prodid", "-//pytest-k8sha//drills//EN")
    calendar.add("version", "2.0")
    counts: Counter[str] = Counter()
    for entry in entries:
        drill = entry.drill
        event = icalendar.Event()
        key = f"k8sha:drill:{drill.date.year}:{entry.scheduled}:{drill.name}"
        counts[key] += 1
        facts = {
            "Type": drill.type,
            "Duration": duration_text(drill.duration) if drill.duration else "",
            "Services": ", ".join(entry.services),
            "Participants": ", ".join(drill.participants),
            "Objectives": "; ".join(drill.objectives),
            "Result": entry.result,
        }
        event.add("uid", str(uuid.uuid5(uuid.NAMESPACE_URL, f"{key}:{counts[key]}")))
        event.add("dtstamp", clock.wall())
        event.add("dtstart", drill.date)
        event.add("dtend", drill.date + timedelta(days=1))
        event.add(
            "summary",
            f"{one_line(drill.name)} ({entry.decisive.verdict if entry.decisive else entry.status})",
        )
        event.add(
            "description",
            "\n".join(f"{label}: {one_line(text)}" for label, text in facts.items() if text),
        )
        event.add("transp", "TRANSPARENT")
        calendar.add_component(event)
    return bytes(calendar.to_ical())
