"""The real outages of a period that passed drills must not hide."""

from __future__ import annotations

from collections.abc import Iterator
from typing import TYPE_CHECKING

from pytest_k8sha.audits.irregularity import Irregularity
from pytest_k8sha.drills.continuity.pages import objective_text
from pytest_k8sha.results.labels import listed

if TYPE_CHECKING:
    from collections.abc import Mapping

    from pytest_k8sha.audits.period_summary import Summary
    from pytest_k8sha.drills.continuity.incidents import Incident


def of(summary: Summary) -> Iterator[Irregularity]:
    """Yields each incident that exceeded an RTO, or that cannot be compared with one."""
    rtos = {entry.service.name: entry.service.rto for entry in summary.services}
    for incident in summary.binder.incidents():
        started = incident.time_of("started") or incident.timeline[0].time
        if started.date() not in summary.period:
            continue

        for fact in _facts(incident, rtos):
            yield Irregularity("Incident", f"{incident.id} of {started.date()} {fact}.", "A")


def _facts(incident: Incident, rtos: Mapping[str, float]) -> Iterator[str]:
    unknown = [name for name in incident.services if name not in rtos]
    if unknown:
        yield f"names {listed(unknown, 3)}, which the BIA does not have"

    known = [name for name in incident.services if name in rtos]
    outage = incident.time_to("recover")
    if outage is None:
        if known:
            yield f"has no start or no recovery in its timeline, so the outage of {listed(known, 3)} is unknown"
        return

    for name in known:
        if outage > rtos[name]:
            yield f"lasted {objective_text(outage)}, more than the RTO of {name}, {objective_text(rtos[name])}"
