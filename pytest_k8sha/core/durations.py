"""Durations as people write them: the one parser of options, objectives, experiments and plan files."""

from __future__ import annotations

import re

SECONDS = {
    "ns": 1e-9,
    "us": 1e-6,
    "µs": 1e-6,
    "ms": 0.001,
    "s": 1.0,
    "m": 60.0,
    "min": 60.0,
    "h": 3600.0,
    "d": 86400.0,
}
"""The units."""

LONGEST = 1000 * 365 * SECONDS["d"]
"""Date arithmetic overflows with much longer durations."""

_PART = re.compile(r"\s*([0-9]+(?:\.[0-9]+)?)\s*(ns|us|µs|ms|s|min|m|h|d)\s*(?![a-z])", re.ASCII)


def seconds(text: str) -> float | None:
    """``500ms``, ``90s``, ``2m`` or ``2min``, ``1h30m``, ``30d`` in seconds; None for any other text, and for a number
    without a unit."""
    total = 0.0
    end = 0
    while match := _PART.match(text, end):
        total += float(match[1]) * SECONDS[match[2]]
        end = match.end()

    if end and end == len(text) and total <= LONGEST:
        return total
    return None
