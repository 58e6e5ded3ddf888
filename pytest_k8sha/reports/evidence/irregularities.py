"""What an auditor must not overlook in a period, as one sentence each."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from dataclasses import dataclass
from typing import TYPE_CHECKING

from pytest_k8sha.core.grouping import grouped
from pytest_k8sha.core.model import Verdict
from pytest_k8sha.disaster_recovery.continuity.history import outcome
from pytest_k8sha.disaster_recovery.continuity.period import Period
from pytest_k8sha.reports.continuity import objective_text
from pytest_k8sha.reports.drill import DrillReport
from pytest_k8sha.reports.labels import listed, plural

if TYPE_CHECKING:
    from pytest_k8sha.disaster_recovery.continuity.drill_record import DrillResult
    from pytest_k8sha.disaster_recovery.continuity.readiness import Readiness
    from pytest_k8sha.reports.evidence.period_summary import Summary


@dataclass(frozen=True)
class Irregularity:
    """``section`` is the part of the summary with the details, and ``runs`` are the drills that show it."""

    kind: str
    text: str
    section: str
    runs: tuple[DrillResult, ...] = ()

    def __str__(self) -> str:
        return f"{self.kind}: {self.text}"


def of(summary: Summary, attachments: Mapping[str, str]) -> list[Irregularity]:
    """Returns the irregularities of a period. ``attachments`` has the damaged ones, with the reason."""
    found = [*_damaged_records(summary), *_schedule(summary), *_runs(summary), *_nights(summary)]
    found += _expired_exceptions(summary)
    for service in summary.services:
        found += _long_incidents(summary, service)
        found += _changed_objectives(service)
    for name, reason in attachments.items():
        found.append(Irregularity("Damaged attachment", f"{name}: {reason}.", "F"))
    return found


def _damaged_records(summary: Summary) -> Iterator[Irregularity]:
    runs = {record.path: run for run in summary.cited_runs for record in run.records}
    of_nights = {path for night in summary.nights.runs for path in night.paths}
    for path, reason in summary.damaged.items():
        run = runs.get(path)
        if run:
            text = (
                f"The record of {run.plan.name} of {run.started.date()} was changed after it was written. "
                "Its result does not count."
            )
            yield Irregularity("Damaged record", text, "F", (run,))
        elif path not in of_nights:  # those are listed as nights that were not checked
            kind = "Damaged record" if path.exists() else "Missing record"
            yield Irregularity(kind, f"{path.parent.name}/{path.name}: {reason}.", "F")


def _schedule(summary: Summary) -> Iterator[Irregularity]:
    if not summary.services:
        yield Irregularity(
            "No scope", "No business impact analysis was found, so no service is listed.", "A"
        )
    if not summary.scheduled:
        yield Irregularity(
            "No calendar", "No drill is planned for this period, so none can count as missed.", "B"
        )

    for entry in summary.scheduled:
        drill = entry.occurrence.drill
        planned = f"{drill.name}, planned for {drill.date},"
        if entry.status == "missed":
            yield Irregularity("Missed drill", f"{planned} has no record of a complete run.", "B")
        elif entry.first_run and entry.days_late:
            after = ", after the period" if entry.first_run.started.date() > summary.day else ""
            text = f"{planned} ran {plural(entry.days_late, 'day')} late{after}."
            yield Irregularity("Late drill", text, "B", (entry.first_run,))


def _runs(summary: Summary) -> Iterator[Irregularity]:
    for run in summary.runs:
        if not run.intact:
            continue

        if run.verdict is not Verdict.PASSED:
            yield _not_passed(summary, run)
        elif run.plan.type == "tabletop":
            findings = plural(len(run.end.findings), "finding")
            text = f"{run.plan.name} of {run.started.date()} was a discussion: no RTO or RPO measured, {findings}."
            if run.recorded_afterwards:
                text += f" It was recorded afterwards, on {run.recorded_afterwards.date()}."
            yield Irregularity("Tabletop", text, "C", (run,))


def _not_passed(summary: Summary, run: DrillResult) -> Irregularity:
    """Describes a run that did not pass, and whether later runs closed all of its findings."""
    kind = "Failed drill" if run.verdict is Verdict.FAILED else "Inconclusive drill"
    text = f"{run.plan.name} {outcome(run)}{_missed_objectives(run)}."
    weaknesses = [entry for entry in summary.weaknesses if run in entry.found_by]
    if not weaknesses:
        return Irregularity(kind, text, "C", (run,))

    days = [entry.closed_by.day for entry in weaknesses if entry.closed_by]
    if len(days) < len(weaknesses):
        return Irregularity(
            kind, f"{text} Not all of its findings were closed by a later run.", "D", (run,)
        )

    closing = {later.id: later for later in map(summary.closing_run, weaknesses) if later}
    text += f" Corrected: a run that passed on {max(days)} closed its findings."
    return Irregularity(kind, text, "D", (run, *closing.values()))


def _missed_objectives(run: DrillResult) -> str:
    """Returns a text such as ``: RTO [412, 413] s against ≤ 300 s``. Empty if the run met its objectives."""
    missed = []
    for objective in run.objectives.values():
        if objective.verdict in {Verdict.FAILED, Verdict.INCONCLUSIVE}:
            measured = f"{DrillReport.label(objective)} {DrillReport.measured(objective)}"
            missed.append(f"{measured} against {DrillReport.target(objective).strip()}")
    return f": {listed(missed, 3)}" if missed else ""


def _expired_exceptions(summary: Summary) -> Iterator[Irregularity]:
    """Yields the exceptions that ended while their findings still failed."""
    for exception in summary.nights.exceptions.values():
        days = exception.unfixed_on
        if days:
            text = (
                f"{listed(sorted(exception.unfixed), 2)} still failed on {plural(len(days), 'night')} "
                f"after the exception expired or was removed: {Period(min(days), max(days))}."
            )
            yield Irregularity("Expired exception", text, "E")


def _nights(summary: Summary) -> Iterator[Irregularity]:
    nights = summary.nights
    if not nights.runs:
        yield Irregularity(
            "Nights not checked", "No nightly run of this period was found in the records.", "E"
        )

    by_cause = grouped(((gap.cluster, gap.state), gap) for gap in nights.gaps)
    for (cluster, state), gaps in by_cause.items():
        count = plural(sum(len(gap.period.days) for gap in gaps), "night")
        dates = listed([str(gap.period) for gap in gaps])
        text = f"{count} on {cluster} ({state}): {dates}."
        if gaps[0].period.first < nights.oldest_stored:
            text += f" The store begins on {nights.oldest_stored}; its retention may have deleted earlier nights."
        yield Irregularity("Nights not checked", text, "E")

    if nights.partly_checked:
        count = plural(nights.partly_checked, "checked night")
        text = f"On {count}, some checks were inconclusive, or covered only some namespaces."
        yield Irregularity("Incomplete checks", text, "E")


def _long_incidents(summary: Summary, entry: Readiness) -> Iterator[Irregularity]:
    """Yields the real outages that exceeded the RTO, which passed drills must not hide."""
    service = entry.service
    for incident in summary.binder.incidents(entry):
        started = incident.time_of("started")
        outage = incident.time_to("recover") or 0
        if started and started.date() in summary.period and outage > service.rto:
            text = (
                f"{incident.id} of {started.date()} lasted {objective_text(outage)}, "
                f"more than the RTO of {service.name}, {objective_text(service.rto)}."
            )
            yield Irregularity("Incident", text, "A")


def _changed_objectives(entry: Readiness) -> Iterator[Irregularity]:
    """Yields each objective that the BIA had at the time of a drill, and no longer has."""
    for name in ("rto", "rpo"):
        current = getattr(entry.service, name)
        last_runs = {}
        for run in entry.runs:
            objective = run.objectives.get(name)
            if run.intact and objective and objective.bia_limit is not None:
                last_runs[objective.bia_limit] = run
        last_runs.pop(current, None)

        for limit, run in last_runs.items():
            direction = "relaxed" if current > limit else "tightened"
            text = (
                f"The {name.upper()} of {entry.service.name} was {objective_text(limit)} on {run.started.date()}, "
                f"and has since been {direction} to {objective_text(current)}."
            )
            yield Irregularity("Changed objective", text, "C", (run,))
