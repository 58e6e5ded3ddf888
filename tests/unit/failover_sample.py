"""The timelines of a failover test, as a record stores them. The writes begin one second after the traffic."""

from __future__ import annotations

from typing import Any

FAULT = "east is lost"


def traffic(**changes: Any) -> dict[str, Any]:
    """East is lost after three seconds, and west answers two seconds later."""
    clause = {"text": "recovery <= 4s", "figure": "recovery", "unit": "s", "limit": 4}
    return {
        "subject": "service/guestbook",
        "started": "2026-03-02T08:00:00.000+00:00",
        "seconds": 10,
        "faults": [{"name": FAULT, "start": 3, "end": 3.2, "undone": 8}],
        "windows": [{"start": [3, 3.1], "end": [5, 5.1], "lo": 1.9, "hi": 2.1, "failures": 40}],
        "figures": {"downtime": [1.9, 2.1]},
        "answered": [
            {"name": "east", "start": 0, "end": 3},
            {"name": "west", "start": 5.1, "end": 10},
        ],
        "objective": [{**clause, "lo": 1.9, "hi": 2.1, "verdict": "passed"}],
        **changes,
    }


def writes(**changes: Any) -> dict[str, Any]:
    """The ten writes of the last half second before the fault are lost."""
    clause = {"text": "no lost write", "figure": "lost_writes", "unit": "writes", "limit": 0}
    return {
        "subject": "writes to east",
        "started": "2026-03-02T08:00:01.000+00:00",
        "seconds": 7,
        "faults": [{"name": FAULT, "start": 2, "end": 2.2, "undone": 7}],
        "acknowledged_spans": [[0, 2]],
        "objective": [{**clause, "lo": 10, "hi": 10, "verdict": "failed"}],
        "writes": {
            "acknowledged": 40,
            "lost": 10,
            "read_from": "west",
            "read_at": 6.5,
            "lost_spans": [[1.5, 2]],
        },
        **changes,
    }
