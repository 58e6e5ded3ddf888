"""Durations in the syntax of Go, as in flags and in fields of the type `metav1.Duration`. All values are nanoseconds.

Source: `ParseDuration` in the package time. `core.durations` has the durations of our own files and messages.
"""

from __future__ import annotations

import re
from fractions import Fraction

UNITS = {
    "ns": 1,
    "us": 10**3,
    "µs": 10**3,
    "μs": 10**3,
    "ms": 10**6,
    "s": 10**9,
    "m": 60 * 10**9,
    "h": 3600 * 10**9,
}
"""Units of a Go duration, in nanoseconds. There is no unit for a day."""

SECOND = 10**9
DAY = 24 * 3600 * SECOND

_LIMIT = 2**63
_PART = re.compile(r"(\d*)(?:\.(\d*))?([^.\d]+)", re.ASCII)


def parse(text: str) -> int | None:
    """Nanoseconds of a Go duration such as ``1m30s``, ``-2.5h`` or ``0``; None where Go would refuse it.

    Go's ``time.ParseDuration``: an optional sign, then one or more decimal numbers, each with a unit; only zero needs
    no unit. What does not fit into 64 bits is refused.
    """
    body = text[1:] if text[:1] in {"+", "-"} else text
    if body == "0":
        return 0
    if not body:
        return None

    total = 0
    at = 0
    while at < len(body):
        part = _PART.match(body, at)
        if part is None or part[3] not in UNITS or not (part[1] or part[2]):
            return None

        unit = UNITS[part[3]]
        integer = int(part[1] or "0")
        if integer > _LIMIT // unit:
            return None

        total += integer * unit
        if part[2]:
            # Go keeps the digits of a fraction that fit into 63 bits; the rest is less than a nanosecond.
            total += int(Fraction(int(part[2][:18]), 10 ** len(part[2][:18])) * unit)
        if total > _LIMIT:
            return None
        at = part.end()

    if text[0] == "-":
        return -total

    return total if total < _LIMIT else None


def in_one_unit(nanoseconds: int) -> str:
    """The shortest text with one unit for a duration, such as ``90s`` for 1m30s."""
    for unit in ("h", "m", "s", "ms", "us"):
        if nanoseconds % UNITS[unit] == 0:
            return f"{nanoseconds // UNITS[unit]}{unit}"
    return f"{nanoseconds}ns"
