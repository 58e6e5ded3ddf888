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

    # A ** can match any number of names, so several positions in the pattern are followed at once.
    positions = _skipping(parts, {0})
    for name in folder.rstrip("/").split("/"):
        positions = _skipping(parts, _positions_after(name, parts, positions))

    # The rest of the pattern must match a file name; an empty segment (a double or trailing slash) matches none.
    return any(parts[at:] and all(parts[at:]) for at in positions)


def _positions_after(name: str, parts: list[str], positions: set[int]) -> set[int]:
    """Returns the positions in a pattern after it has matched one more name of a path."""
    following = set()
    for at in positions - {len(parts)}:
        if parts[at] == ANY_DEPTH:
            following.add(at)
        elif fnmatchcase(name, parts[at]):
            following.add(at + 1)
    return following


def _skipping(parts: list[str], positions: set[int]) -> set[int]:
    """Returns the positions in a pattern, plus those after a ``**``, which may match zero segments."""
    expanded = set(positions)
    for at in sorted(positions):
        while at < len(parts) and parts[at] == ANY_DEPTH:
            at += 1
            expanded.add(at)
    return expanded
