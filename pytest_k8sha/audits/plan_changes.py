"""How the continuity files differ from what the drills noted about a period."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterator, Sequence
from typing import TYPE_CHECKING

from pytest_k8sha.audits.irregularity import Irregularity
from pytest_k8sha.core.grouping import grouped
from pytest_k8sha.core.safety.redact import Redactor
from pytest_k8sha.drills.continuity.index import snapshot
from pytest_k8sha.results.labels import listed

if TYPE_CHECKING:
    from datetime import date

    from pytest_k8sha.audits.period_summary import Summary
    from pytest_k8sha.drills.continuity.index.entries import DatedEntry

_SECTIONS = {"planned drill": "B", "planned tabletop": "B", "improvement": "D"}


def of(summary: Summary) -> Iterator[Irregularity]:
    """Yields what was removed from the files, changed or moved, and the files that were read twice."""
    current = snapshot.of(summary.binder.files)
    yield from _removed_services(summary, {service.name for service in current.services})

    removed = _removed_entries(summary, current.entries)
    for kind, entries in grouped((entry.kind, entry) for entry in removed).items():
        names = listed(list(dict.fromkeys(f"{entry.name} of {entry.day}" for entry in entries)), 2)
        day = max(removed[entry] for entry in entries)
        text = f"The {kind} {names} was in the files on {day}, and has since been removed, changed or moved."
        yield Irregularity("Changed plan", text, _SECTIONS.get(kind, "A"))

    yield from _planned_afterwards(summary, {entry.name for entry in removed})
    yield from _changed_criteria(summary)
    yield from _duplicates(summary)


def _removed_services(summary: Summary, current: set[str]) -> Iterator[Irregularity]:
    last_days: dict[str, date] = {}
    for day, noted in summary.plan_snapshots:
        last_days |= {entry.name: day for entry in noted.services if entry.name not in current}

    if last_days:
        names = listed(list(last_days), 3)
        text = f"The BIA no longer has {names}; it did on {max(last_days.values())}."
        yield Irregularity("Changed plan", text, "A")


def _removed_entries(summary: Summary, current: Sequence[DatedEntry]) -> dict[DatedEntry, date]:
    """Returns the entries of the period that no ``current`` one continues, with the last day that had them."""
    last_days: dict[DatedEntry, date] = {}
    in_time: set[DatedEntry] = set()
    # A period in which every drill was missed has no snapshot of its own.
    for day, noted in summary.all_plan_snapshots:
        last_days |= {entry: day for entry in noted.entries if entry.day in summary.period}
        in_time |= {entry for entry in noted.entries if day <= entry.day}

    removed = {}
    for entry, day in last_days.items():
        if not any(_continues(now, entry, is_in_time=now in in_time) for now in current):
            removed[entry] = day
    return removed


def _continues(now: DatedEntry, noted: DatedEntry, *, is_in_time: bool) -> bool:
    """Whether an entry of the files still demands all that a noted one did.

    ``is_in_time`` says that a drill noted the current entry by its day.
    """
    if (now.kind, now.name, now.day) != (noted.kind, noted.name, noted.day):
        return False
    if noted.due and (now.due is None or now.due > noted.due):
        return False
    if noted.services is None or now == noted:
        return True

    # A calendar is often written before its drills, so it may be completed until the planned day.
    keeps_drill = noted.drill_name in {"", now.drill_name}
    keeps_services = set(noted.services) <= set(now.services or ())
    return is_in_time and keeps_drill and keeps_services


def _planned_afterwards(summary: Summary, changed: set[str]) -> Iterator[Irregularity]:
    """Yields the planned drills that their own run did not find in the files. ``changed`` are already reported."""
    masked = Redactor().text
    names = []
    for scheduled in summary.scheduled:
        drill = scheduled.drill
        run = scheduled.first_run
        indexed = summary.binder.history.index.listed.get(run.records[-1].path) if run else None
        if indexed is None or drill not in summary.binder.files.drills:
            continue

        noted = set()
        for day, plan in summary.all_plan_snapshots:
            if day <= indexed.started.date():
                noted |= {(entry.name, entry.day) for entry in plan.entries}

        name = masked(drill.name)
        if (name, drill.date) not in noted and name not in changed:
            names.append(f"{name} of {drill.date}")

    if names:
        text = (
            f"When it ran, {listed(names, 2)} was in no calendar in the current folder or next to the drill's files, "
            "so it may have been planned afterwards."
        )
        yield Irregularity("Changed plan", text, "B")


def _changed_criteria(summary: Summary) -> Iterator[Irregularity]:
    """Yields the findings that were closed by a run that would not count without an edit of ``verify_by``."""
    for weakness in summary.weaknesses:
        if weakness.closed_by and weakness.has_changed_criteria:
            drill = weakness.found_by[0]
            text = (
                f"{weakness.improvement.id}, a finding of {drill.plan.name}, was closed by the "
                f"{weakness.closed_by.method} only because its verify_by was edited."
            )
            yield Irregularity("Changed plan", text, "D", (drill,))


def _duplicates(summary: Summary) -> Iterator[Irregularity]:
    documents = summary.binder.files.all_documents
    counts = Counter(document.text for document in documents)
    names = [document.path.name for document in documents if counts[document.text] > 1]
    if names:
        text = f"{listed(names, 4)} have the same content, so their entries count twice."
        yield Irregularity("Duplicated file", text, "A")

    # The entries of files with the same content are named above.
    analyses = {
        opened.document.text: opened.content for opened in summary.binder.files.impact_analyses
    }
    services = Counter(service.name for bia in analyses.values() for service in bia.services)
    repeated = [name for name, count in services.items() if count > 1]
    if repeated:
        text = f"Several files set the objectives of {listed(repeated, 3)}."
        yield Irregularity("Duplicated service", text, "A")
