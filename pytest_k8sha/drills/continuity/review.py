"""Finds inconsistencies within and between the business continuity files."""

from __future__ import annotations

import re
from collections.abc import Iterator, Mapping, Sequence
from typing import TYPE_CHECKING, Any

from pytest_k8sha.core.plan_file import duration
from pytest_k8sha.drills.continuity import proof
from pytest_k8sha.drills.continuity.files import KEYS, Files, Opened
from pytest_k8sha.drills.continuity.history import History, carried_out
from pytest_k8sha.drills.continuity.improvements import PASSED, Improvement, Tracking
from pytest_k8sha.drills.continuity.metrics import outdated
from pytest_k8sha.models.impact_analysis.bia import Bia, Service
from pytest_k8sha.models.impact_analysis.entries import duration_text

if TYPE_CHECKING:
    from datetime import date

    from pytest_k8sha.core.errors import FileProblem
    from pytest_k8sha.drills.continuity.drill_record import DrillResult
    from pytest_k8sha.drills.continuity.incidents import Log
    from pytest_k8sha.drills.continuity.schedule import Schedule
    from pytest_k8sha.models.impact_analysis.documents import Document

    Problems = Iterator[tuple[tuple[Any, ...], str]]
    """Field paths, using the model's field names, each with its problem."""


def contradictions(
    files: Files, today: date, runs: Sequence[DrillResult] = ()
) -> list[FileProblem]:
    """Returns the inconsistencies with file, line and field, in file order."""
    schedules = [opened.content for opened in files.schedules]
    improvements = {entry.id: entry for entry in files.improvements}
    services: list[Service] = []
    for analysis in files.impact_analyses:
        services += analysis.content.services

    problems: list[FileProblem] = []

    def report(document: Document, found: Problems) -> None:
        for field, message in found:
            problems.append(document.problem(field, message))

    for analysis in files.impact_analyses:
        report(analysis.document, _objectives(analysis.content))
        report(analysis.document, _scenarios(analysis.content))
        report(analysis.document, _backups(analysis.content))
        if schedules:
            report(analysis.document, _without_drill(analysis.content, schedules, runs, today))

    for calendar in files.schedules:
        report(calendar.document, _quarters(calendar.content))
        report(calendar.document, _services(calendar.content, services))

    for tracking in files.trackings:
        report(tracking.document, _improvements(tracking.content, improvements, today))
        report(tracking.document, _metrics(tracking.content))

    for log in files.logs:
        report(log.document, _incidents(log.content, services, files))

    return [*problems, *_in_several_files(files)]


def _in_several_files(files: Files) -> Iterator[FileProblem]:
    """Reports the entries that an earlier file has too. Within one file, that is an error."""
    first: dict[tuple[str, str], Document] = {}
    lists: list[tuple[Sequence[Opened[Any]], str, str]] = [
        (files.impact_analyses, "services", "name"),
        (files.trackings, "improvements", "id"),
        (files.logs, "incidents", "id"),
    ]
    for of_type, key, field in lists:
        for opened in of_type:
            for position, entry in enumerate(getattr(opened.content, key)):
                value = getattr(entry, field)
                earlier = first.setdefault((key, value), opened.document)
                if earlier is not opened.document:
                    message = f"{earlier.path} has {value!r} too; keep one of them, or rename one"
                    yield opened.document.problem((key, position, field), message)


def unproved(files: Files, history: History) -> list[FileProblem]:
    """Reports improvements whose verification the records do not confirm."""
    problems = []
    for opened in files.trackings:
        for index, entry in enumerate(opened.content.improvements):
            # `contradictions` reports a verification that is missing, failed, or names no record.
            is_verified = entry.verification and entry.verification.passed
            if entry.status != "completed" or not is_verified:
                continue
            if entry.verify_by and not entry.record_heads:
                continue

            doubt = proof.doubt(entry, history)
            if doubt:
                field = ("improvements", index, "verification")
                message = f"{entry.id} is completed, and {doubt}"
                problems.append(opened.document.problem(field, message))
    return problems


def unread(files: Files) -> list[FileProblem]:
    """Reports the lists that are ignored because their document is of another type."""
    documents = [opened.document for opened in files.impact_analyses]
    documents += [opened.document for opened in files.schedules]
    documents += [opened.document for opened in files.trackings]

    message = "is not read here; move it into a file or a YAML document of its own"
    problems = []
    for document in documents:
        # The first of these keys decides the type of the document.
        keys = [key for key in KEYS if key in document.data]
        for key in keys[1:]:
            problems.append(document.problem((key,), message))
    return problems


def unknown_recoveries(files: Files) -> list[FileProblem]:
    """Reports, for each service, the dependencies that have no RTO in any file."""
    problems = []
    for opened in files.impact_analyses:
        for position, service in enumerate(opened.content.services):
            known = {name: opened.content.dependency(name) for name in service.dependencies}
            with_rto = {name for name, entry in known.items() if entry and entry.rto is not None}
            unknown = [name for name in service.dependencies if name not in with_rto]
            if unknown:
                field = ("services", position, "dependencies")
                message = f"{service.name} depends on {_listed(unknown)}, for which no RTO is given"
                problems.append(opened.document.problem(field, message))
    return problems


def _objectives(bia: Bia) -> Problems:
    """Yields the services that promise more than a dependency does, or that are recovered before it."""
    for position, service in enumerate(bia.services):
        for name in service.dependencies:
            dependency = bia.dependency(name)
            for objective in ("rto", "rpo"):
                promised = getattr(service, objective)
                needed = getattr(dependency, objective, None)
                if needed is not None and needed > promised:
                    message = (
                        f"{service.name} promises an {objective.upper()} of {duration_text(promised)} "
                        f"and depends on {name}, which promises {duration_text(needed)}"
                    )
                    yield ("services", position, objective), message

            if isinstance(dependency, Service) and 0 < service.priority < dependency.priority:
                message = f"{service.name} is recovered before {name}, on which it depends"
                yield ("services", position, "priority"), message


def _scenarios(bia: Bia) -> Problems:
    """Yields the recovery scenarios whose estimates exceed the objectives of a service."""
    for index, scenario in enumerate(bia.scenarios):
        for objective in ("rto", "rpo"):
            field = f"estimated_{objective}"
            estimate = getattr(scenario, field)
            if estimate is None:
                continue

            late = [entry for entry in bia.services if getattr(entry, objective) < estimate]
            if late:
                promises = f"the {objective.upper()} of {_promises(late, objective)}"
                message = f"{scenario.scenario}: {duration_text(estimate)} (estimated) is more than {promises}"
                yield ("recovery_strategies", index, field), message


def _backups(bia: Bia) -> Problems:
    """Yields the resources whose backups are further apart than the RPO of a service that needs them."""
    for index, resource in enumerate(bia.critical_resources):
        try:
            interval = duration(resource.ha_config.get("backup_frequency"))
        except ValueError:
            continue

        if not isinstance(interval, int | float):
            continue

        dependents = [
            service
            for service in bia.services
            if resource.name in service.dependencies or service.name in resource.services
        ]
        strict = [service for service in dependents if service.rpo < interval]
        if strict:
            message = (
                f"backups of {resource.name} are {duration_text(interval)} apart, more than the RPO of "
                f"{_promises(strict, 'rpo')}; replicas do not bring back deleted data"
            )
            yield ("critical_resources", index, "ha_config", "backup_frequency"), message


def _without_drill(
    bia: Bia, schedules: list[Schedule], runs: Sequence[DrillResult], today: date
) -> Problems:
    """Yields the critical services for which this year has neither a planned drill nor a run."""
    drills = []
    for schedule in schedules:
        drills += [drill for _, drill in schedule.drills() if drill.date.year == today.year]

    if drills:
        reason = f"no drill of {today.year} names it; list it under `services` of the drill that covers it"
    else:
        reason = f"no drill is planned for {today.year}"

    names = [service.name for service in bia.services]
    this_year = [run for run in runs if run.started.year == today.year]
    drilled = {run.plan.service for run in this_year if carried_out(run)}
    for position, service in enumerate(bia.services):
        if service.criticality != "critical" or service.name in drilled:
            continue
        if not any(drill.covers(service.name, names) for drill in drills):
            yield ("services", position, "name"), f"{service.name} is critical, and {reason}"


def _quarters(schedule: Schedule) -> Problems:
    """Yields the drills that are listed in the wrong quarter. If that is half of them or more, yields none: the team's
    year starts in another month."""
    misplaced = []
    drills = 0
    for field, drill in schedule.drills():
        index = field[1]  # the path is annual_drills, INDEX, drills, POSITION
        quarter = re.search(r"Q([1-4])", schedule.annual_drills[int(index)].quarter, re.IGNORECASE)
        drills += 1
        if quarter and int(quarter[1]) != (actual := (drill.date.month + 2) // 3):
            message = f"{drill.date} is in Q{actual}, and the drill is listed in {quarter[0]}"
            misplaced.append(((*field, "date"), message))

    if 2 * len(misplaced) < drills:
        yield from misplaced


def _services(schedule: Schedule, services: list[Service]) -> Problems:
    """Yields the services that a planned drill names and that no BIA has, if there is a BIA."""
    names = {service.name for service in services}
    for field, drill in schedule.drills():
        for index, name in enumerate(drill.services):
            if names and name not in names:
                yield (*field, "services", index), f"no BIA file has a service {name!r}"


def _improvements(
    tracking: Tracking, improvements: Mapping[str, Improvement], today: date
) -> Problems:
    for index, entry in enumerate(tracking.improvements):
        field = ("improvements", index)
        for key, problem in (*_progress(entry, today), *_waiting(entry, improvements)):
            yield (*field, *key), f"{entry.id} {problem}"


def _progress(entry: Improvement, today: date) -> Problems:
    """Yields the problems with an improvement's status, dates and verification."""
    start = entry.estimated_start
    if entry.status == "completed":
        yield from _completion(entry)
    elif entry.status != "cancelled" and entry.overdue(today):
        message = f"was due on {entry.estimated_completion} and is {entry.status}"
        yield ("estimated_completion",), message
    elif entry.status in {"open", "planned"} and start and start < today:
        yield ("estimated_start",), f"was to begin on {start} and is {entry.status}"


def _completion(entry: Improvement) -> Problems:
    if entry.completed_at is None:
        yield ("status",), "is completed, and has no completed_at"
    elif entry.created_at and entry.completed_at < entry.created_at:
        yield ("completed_at",), f"was completed on {entry.completed_at}, before it was created"

    if entry.verification is None:
        message = "is completed, and has no verification: name the drill or check that passed"
        yield ("status",), message
    elif not entry.verification.passed:
        result = entry.verification.result or "missing"
        message = f"is completed, and the result of its verification is {result!r}; allowed: {', '.join(PASSED)}"
        yield ("verification", "result"), message
    elif entry.verify_by and not entry.record_heads:
        name = entry.verify_by.drill or entry.verify_by.check
        message = (
            f"is completed without a record: `k8sha bcp update` adds it when {name} has passed"
        )
        yield ("status",), message


def _waiting(entry: Improvement, improvements: Mapping[str, Improvement]) -> Problems:
    """Yields the conflicts between an improvement and its dependencies."""
    for position, name in enumerate(entry.dependencies):
        field = ("dependencies", position)
        dependency = improvements.get(name)
        if dependency is None:
            yield field, f"waits for {name}, which is in no file"
            continue
        if dependency.status == "cancelled" and not entry.finished:
            yield field, f"waits for {name}, which is cancelled"
        if dependency.finished or entry.status == "cancelled":
            continue
        if entry.status == "completed":
            yield field, f"is completed, and waits for {name}, which is {dependency.status}"
            continue

        begin = entry.estimated_start
        end = dependency.estimated_completion or dependency.estimated_start
        if begin and end and end > begin:
            yield field, f"begins on {begin} and waits for {name}, which is planned for {end}"
        elif (due := entry.estimated_completion) and end and end > due:
            yield field, f"is due on {due} and waits for {name}, which is planned for {end}"


def _incidents(log: Log, services: list[Service], files: Files) -> Problems:
    """Yields unknown services, and incidents that were severe or exceeded an RTO but led to no improvement."""
    for index, incident in enumerate(log.incidents):
        for position, name in enumerate(incident.services):
            if services and all(service.name != name for service in services):
                message = f"no BIA file has a service {name!r}"
                yield ("incidents", index, "services", position), message

        has_improvement = any(entry.comes_from(incident.id) for entry in files.improvements)
        if has_improvement or not incident.time_of("recovered"):
            continue

        outage = incident.time_to("recover") or 0
        field = ("incidents", index, "id")
        ending = "and no improvement names it as its source"
        late = [each for each in services if each.name in incident.services and each.rto < outage]
        if late:
            lasted = f"{incident.id} lasted {duration_text(outage)}"
            yield field, f"{lasted}, more than the RTO of {_promises(late, 'rto')}, {ending}"
        elif incident.severity in {"P1", "P2"}:
            yield field, f"{incident.id} is {incident.severity}, {ending}"


def _metrics(tracking: Tracking) -> Problems:
    for field, value, figure in outdated(tracking):
        remedy = "`k8sha bcp check --fix` corrects it"
        yield field, f"is {value}, but the improvements give {figure}; {remedy}"


def _promises(services: list[Service], objective: str) -> str:
    return _listed(
        [f"{service.name} ({duration_text(getattr(service, objective))})" for service in services]
    )


def _listed(names: list[str]) -> str:
    """Joins names as ``a, b and c``."""
    return " and ".join(filter(None, [", ".join(names[:-1]), names[-1]]))
