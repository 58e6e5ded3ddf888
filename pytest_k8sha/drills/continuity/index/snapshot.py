"""What the index keeps of the continuity files, so that a pack can show what was removed from them later."""

from __future__ import annotations

from collections.abc import Iterable
from contextlib import suppress
from typing import TYPE_CHECKING

from pytest_k8sha.core.errors import UsageError
from pytest_k8sha.core.safety.redact import Redactor
from pytest_k8sha.core.yaml_io import SUFFIXES
from pytest_k8sha.drills.continuity import files
from pytest_k8sha.drills.continuity.calendar import is_tabletop
from pytest_k8sha.drills.continuity.index.entries import DatedEntry, PlanSnapshot, ServiceEntry

if TYPE_CHECKING:
    from pathlib import Path


def of(opened: files.Files) -> PlanSnapshot:
    """Returns the services, planned drills, incidents and improvements of the files."""
    masked = Redactor().text

    services = []
    for analysis in opened.impact_analyses:
        for service in analysis.content.services:
            name = masked(service.name)
            services.append(ServiceEntry(name=name, rto=service.rto, rpo=service.rpo))

    dated = []
    for drill in opened.drills:
        kind = "planned tabletop" if is_tabletop(drill) else "planned drill"
        entry = DatedEntry(
            kind=kind,
            name=masked(drill.name),
            day=drill.date,
            drill_name=masked(drill.drill_name),
            services=tuple(sorted(map(masked, drill.services))),
        )
        dated.append(entry)
    for incident in opened.incidents:
        day = incident.timeline[0].time.date()
        dated.append(DatedEntry(kind="incident", name=masked(incident.id), day=day))

        # An incident that is still going on gets its length later, which is no change.
        seconds = incident.time_to("recover")
        if seconds is not None:
            for affected in incident.services:
                name = masked(f"{incident.id} ({affected}, {seconds:.0f} s)")
                dated.append(DatedEntry(kind="outage", name=name, day=day))
    for improvement in opened.improvements:
        if improvement.created_at:
            entry = DatedEntry(
                kind="improvement",
                name=masked(improvement.id),
                day=improvement.created_at,
                due=improvement.estimated_completion,
            )
            dated.append(entry)

    return PlanSnapshot(services=tuple(services), entries=tuple(dated))


def in_folders(folders: Iterable[Path]) -> PlanSnapshot:
    """Reads the continuity files in folders, but not below them. An invalid file is skipped: it stops no drill."""
    opened = files.Files()
    for folder in sorted({folder.resolve() for folder in folders}):
        for path in sorted(folder.glob("*")):
            if path.suffix.lower() in SUFFIXES:
                with suppress(UsageError):
                    files.add_found_file(opened, path)
    return of(opened)
