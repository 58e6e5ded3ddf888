"""What an auditor must not overlook in a period, as one sentence each."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from typing import TYPE_CHECKING

from pytest_k8sha.audits import (
    changed_drills,
    incident_irregularities,
    index_irregularities,
    plan_changes,
)
from pytest_k8sha.audits.irregularity import Irregularity, days_text
from pytest_k8sha.core.grouping import grouped
from pytest_k8sha.core.model import Verdict
from pytest_k8sha.core.text import plural
from pytest_k8sha.drills.continuity.cluster_facts import nodes_of
from pytest_k8sha.drills.continuity.history import is_backdated, is_unlisted, outcome
from pytest_k8sha.drills.continuity.pages import objective_text
from pytest_k8sha.drills.continuity.period import Period
from pytest_k8sha.drills.report import DrillReport
from pytest_k8sha.results.labels import listed

if TYPE_CHECKING:
    from datetime import date

    from pytest_k8sha.audits.period_summary import Summary
    from pytest_k8sha.drills.continuity.drill_record import DrillResult
    from pytest_k8sha.drills.continuity.readiness import Readiness


def of(summary: Summary, attachments: Mapping[str, str]) -> list[Irregularity]:
    """Returns the irregularities of a period. ``attachments`` has the damaged ones, with the reason."""
    found = [*index_irregularities.of(summary), *_damaged_records(summary)]
    found += [*plan_changes.of(summary), *_schedule(summary)]
    found += [*_runs(summary), *_simulated_drills(summary)]
    found += [*_unchecked_nights(summary), *_weakly_checked_nights(summary)]
    found += changed_drills.of(summary)
    found += [*_backdated_closures(summary), *_expired_exceptions(summary)]
    found += incident_irregularities.of(summary)
    for service in summary.services:
        found += _changed_objectives(summary, service)
    for name, reason in attachments.items():
        found.append(Irregularity("Damaged attachment", f"{name}: {reason}.", "F"))
    return found


def _damaged_records(summary: Summary) -> Iterator[Irregularity]:
    runs = {record.path: run for run in summary.cited_runs for record in run.records}
    of_nights = {path for night in summary.nights.runs for path in night.paths}
    of_index = summary.binder.history.index.missing
    for path, reason in summary.damaged.items():
        run = runs.get(path)
        if path in of_index or (run and (is_unlisted(run) or is_backdated(run))):
            continue  # those are among the irregularities of the index

        if run:
            text = (
                f"The record of {run.plan.name} of {run.started.date()} was changed after it was written. "
                "Its result does not count."
            )
            entry = summary.binder.history.index.listed.get(path)
            if entry and entry.end and entry.end.verdict == Verdict.FAILED:
                text += " The index says that it failed."
            yield Irregularity("Damaged record", text, "F", (run,))
        elif path not in of_nights:  # those are listed with their nights
            kind = "Damaged record" if path.exists() else "Missing record"
            yield Irregularity(kind, f"{path.parent.name}/{path.name}: {reason}.", "F")


def _schedule(summary: Summary) -> Iterator[Irregularity]:
    if not summary.services:
        text = "No business impact analysis was found, so no service is listed."
        yield Irregularity("No scope", text, "A")
    if not summary.scheduled:
        text = "No drill is planned for this period, so none can count as missed."
        yield Irregularity("No calendar", text, "B")

    for entry in summary.scheduled:
        planned = f"{entry.drill.name}, planned for {entry.drill.date},"
        if entry.timeliness == "missed":
            yield Irregularity("Missed drill", f"{planned} has no record of a complete run.", "B")
        elif entry.first_run and entry.days_late:
            after = ", after the period" if entry.first_run.started.date() > summary.day else ""
            text = f"{planned} ran {plural(entry.days_late, 'day')} late{after}."
            yield Irregularity("Late drill", text, "B", (entry.first_run,))


def _runs(summary: Summary) -> Iterator[Irregularity]:
    planned = {run.id for drill in summary.scheduled for run in drill.runs}
    for run in summary.runs:
        if not run.intact:
            continue

        if run.verdict is not Verdict.PASSED:
            yield _not_passed(summary, run)
        elif run.resumed:
            text = f"{run.plan.name} of {run.started.date()} was killed, and passed when it was resumed."
            yield Irregularity("Abandoned drill", text, "C", (run,))
        elif run.plan.type == "tabletop" and run.id not in planned:
            text = (
                f"{run.plan.name} of {run.started.date()} was a discussion that the calendar does not plan "
                "as a tabletop, so it counts for no planned drill."
            )
            if run.recorded_afterwards:
                text += f" It was recorded afterwards, on {run.recorded_afterwards.date()}."
            yield Irregularity("Tabletop", text, "C", (run,))
        elif run.plan.type != "tabletop" and _is_only_manual(run):
            text = (
                f"{run.plan.name} of {run.started.date()} had only manual steps and measured nothing, "
                "so only the answers of people show that it passed."
            )
            yield Irregularity("Manual drill", text, "C", (run,))


def _is_only_manual(run: DrillResult) -> bool:
    kinds = {step.kind for step in run.steps.values()} - {"parallel"}
    has_measurement = any(objective.measured for objective in run.objectives.values())
    return kinds == {"manual"} and not has_measurement


def _backdated_closures(summary: Summary) -> Iterator[Irregularity]:
    """Yields the weaknesses that were closed by a tabletop that was recorded long afterwards."""
    for weakness in summary.weaknesses:
        if weakness.recorded_late:
            name = weakness.improvement.id or weakness.improvement.title
            text = (
                f"{name} was closed by a tabletop of {weakness.ended}, "
                f"which was recorded only on {weakness.recorded_late}."
            )
            yield Irregularity("Late record", text, "D")


def _simulated_drills(summary: Summary) -> Iterator[Irregularity]:
    """Yields one irregularity for all runs of a drill on simulated nodes."""
    pairs = []
    for run in summary.runs:
        nodes = set(map(nodes_of, run.clusters.values()))
        if run.intact and nodes & {"simulated", "mixed"}:
            pairs.append(((run.plan.name, "simulated" in nodes), run))

    for (name, has_only_simulated), runs in grouped(pairs).items():
        where = "simulated nodes" if has_only_simulated else "a cluster with some simulated nodes"
        text = f"{name} ran on {where}, where no container runs: {plural(len(runs), 'run')}."
        yield Irregularity("Simulated drill", text, "C", tuple(runs[-3:]))


def _not_passed(summary: Summary, run: DrillResult) -> Irregularity:
    """Describes a run that did not pass, and whether later runs closed all of its findings."""
    kind = "Failed drill" if run.verdict is Verdict.FAILED else "Inconclusive drill"
    if run.verdict is not Verdict.FAILED and run.end.status in {"crashed", "recovered"}:
        kind = "Abandoned drill"

    text = f"{run.plan.name} {outcome(run)}{_missed_objectives(run)}."
    weaknesses = [entry for entry in summary.weaknesses if run in entry.found_by]
    if not weaknesses:
        return Irregularity(kind, text, "C", (run,))

    days = [entry.closed_by.day for entry in weaknesses if entry.closed_by]
    if len(days) < len(weaknesses):
        text += " Not all of its findings were closed by a later run."
        return Irregularity(kind, text, "D", (run,))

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
    nights = summary.nights
    chained = [*nights.earlier_exceptions, *nights.exceptions.values()]
    for exception in [*nights.unchained_exceptions.values(), *chained]:
        days = exception.unfixed_on
        if days:
            text = (
                f"{listed(sorted(exception.unfixed), 2)} still failed on {plural(len(days), 'night')} "
                f"after the exception expired or was removed: {Period(min(days), max(days))}."
            )
            if exception not in chained:
                text += " That is from reports without a hash chain."
            yield Irregularity("Expired exception", text, "E")


def _unchecked_nights(summary: Summary) -> Iterator[Irregularity]:
    nights = summary.nights
    if not nights.runs:
        text = "No nightly run of this period was found in the records."
        yield Irregularity("Nights not checked", text, "E")

    other_gaps = [gap for gap in nights.gaps if gap.state not in index_irregularities.NIGHT_STATES]
    by_cause = grouped(((gap.cluster, gap.state), gap) for gap in other_gaps)
    for (cluster, state), gaps in by_cause.items():
        count = plural(sum(len(gap.period.days) for gap in gaps), "night")
        dates = listed([str(gap.period) for gap in gaps])
        text = f"{count} on {cluster} ({state}): {dates}."
        if gaps[0].period.first < nights.oldest_stored:
            text += f" The store begins on {nights.oldest_stored}; its retention may have deleted earlier nights."
        yield Irregularity("Nights not checked", text, "E")


def _weakly_checked_nights(summary: Summary) -> Iterator[Irregularity]:
    """Yields why nights prove less than a full check of real nodes."""
    nights = summary.nights
    if nights.partly_checked:
        count = plural(nights.partly_checked, "checked night")
        text = f"On {count}, some checks were inconclusive, or covered only some namespaces."
        yield Irregularity("Incomplete checks", text, "E")

    narrowed = [run for run in nights.checked_runs if run.left_out]
    if narrowed:
        counts = {run.left_out for run in narrowed}
        most = ("up to " if len(counts) > 1 else "") + plural(max(counts), "check")
        text = f"The selection left out {most}: {days_text(run.day for run in narrowed)}."
        yield Irregularity("Incomplete checks", text, "E")

    simulated = grouped((run.cluster, run.day) for run in nights.runs if run.is_simulated)
    for cluster, days in simulated.items():
        text = f"The nodes of {cluster} were simulated, so no container ran: {days_text(days)}."
        yield Irregularity("Simulated nights", text, "E")


def _changed_objectives(summary: Summary, entry: Readiness) -> Iterator[Irregularity]:
    """Yields each objective that the BIA had at the time of a drill, and no longer has."""
    for name in ("rto", "rpo"):
        current = getattr(entry.service, name)

        # By limit: the last day on which it applied, and the run that was measured against it.
        limits: dict[float, tuple[date, tuple[DrillResult, ...]]] = {}
        for day, noted in summary.plan_snapshots:
            for service in noted.services:
                if service.name == entry.service.name:
                    limits[getattr(service, name)] = day, ()
        for run in entry.runs:
            objective = run.objectives.get(name)
            if run.intact and objective and objective.bia_limit is not None:
                limits[objective.bia_limit] = run.started.date(), (run,)
        limits.pop(current, None)

        for limit, (day, runs) in limits.items():
            direction = "relaxed" if current > limit else "tightened"
            text = (
                f"The {name.upper()} of {entry.service.name} was {objective_text(limit)} on {day}, "
                f"and has since been {direction} to {objective_text(current)}."
            )
            yield Irregularity("Changed objective", text, "C", runs)
