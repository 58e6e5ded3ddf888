"""Times of the API, and times for people."""

from __future__ import annotations

from datetime import datetime


def seconds_of(stamp: str) -> float:
    """A time of the API, in seconds since the epoch."""
    return datetime.fromisoformat(stamp).timestamp()


def hours(seconds: float) -> str:
    """A duration for people: in seconds, or in hours."""
    if seconds < 600:
        return f"{seconds:.0f} s"
    return f"{seconds / 3600:.1f} h"
