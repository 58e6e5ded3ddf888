"""File path patterns, as the IOChaos fault injector parses them (chaos-mesh/toda, src/injector/filter.rs): with the
crate glob 0.3 and ``require_literal_separator``."""

from __future__ import annotations

import re
from fnmatch import fnmatchcase

ANY_DEPTH = "**"
_BRACKETS = re.compile(r"\[!?.[^]]*\]")


def is_valid(pattern: str) -> bool:
    """Whether the injector accepts the pattern. It ignores an invalid pattern, so the fault affects every file."""
    plain = _BRACKETS.sub("", pattern)
    return "[" not in plain and all(
        part == ANY_DEPTH or ANY_DEPTH not in part for part in plain.split("/")
    )


def reaches_below(pattern: str, folder: str) -> bool:
    """Whether the pattern can match a file under the directory."""
    parts = pattern.split("/")
    reached = _skipping(parts, {0})
    for name in folder.rstrip("/").split("/"):
        fits = [
            at
            for at in reached
            if at < len(parts) and (parts[at] == ANY_DEPTH or fnmatchcase(name, parts[at]))
        ]
        reached = _skipping(parts, {at if parts[at] == ANY_DEPTH else at + 1 for at in fits})

    # The rest of the pattern must match a file name; an empty segment (a double or trailing slash) matches none.
    return any(parts[at:] and all(parts[at:]) for at in reached)


def _skipping(parts: list[str], positions: set[int]) -> set[int]:
    """Returns the positions in a pattern, plus those after a ``**``, which may match zero segments."""
    expanded = set(positions)
    for at in sorted(positions):
        while at < len(parts) and parts[at] == ANY_DEPTH:
            at += 1
            expanded.add(at)
    return expanded
