"""Upgrades the lines that drills of earlier releases wrote to a record.

The functions take the fields of entries that were validated, and return those that change.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping
from typing import Any

type Fields = Mapping[str, Any]

_MEASURED_BY = {
    "writes to the API of ": "ledger.api",
    "readiness of all replicas of ": "probe.ready",
}
"""What was measured, by the beginning of the method."""


def objective(stored: Fields) -> Fields:
    """Says what measured an objective, where only its method did."""
    if not stored["measured_by"]:
        for start, measured_by in _MEASURED_BY.items():
            if stored["method"].startswith(start):
                return {"measured_by": measured_by}
    return {}


def timeline(events: Iterable[Fields], *, is_rto_unbounded: bool) -> Iterator[Fields]:
    """Yields the changes of each event. The events are in the order of their times.

    The end of an outage named its fault only in a text such as ``3 s after STEP, and after LATER STEP``. It stated that
    recovery time even if only the removal of the fault had ended the outage.
    """
    is_removed = False
    for event in events:
        changes: dict[str, Any] = {}
        if event["kind"] in {"fault", "fault removed"}:
            is_removed = event["kind"] == "fault removed"
        elif event["kind"] == "service back":
            if not event["fault"]:
                faults = event["text"].partition(" s after ")[2]
                changes["fault"] = faults.partition(", and after ")[0]
            if event["after_removal"] is None and is_removed and is_rto_unbounded:
                changes["after_removal"] = True
                changes["text"] = "only after the drill removed the fault"
        yield changes
