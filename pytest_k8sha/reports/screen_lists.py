"""Shortens a list to the rows that a screen has left."""

from __future__ import annotations

from collections.abc import Sequence

from pytest_k8sha.reports.screen import Part, cut

_LENGTHS = ((1, 1), (1, 2), (3, 2), (5, 2))
"""How many entries are shown, and the rows of each."""


def listing(entries: Sequence[str], command: str) -> Part:
    """Returns a part with the first entries. It counts the others, and gives the command that shows them."""

    def first(count: int, rows: int) -> list[str]:
        rest = [f"  and {len(entries) - count:,} more: {command}"] if entries[count:] else []
        return [*(cut(entry, rows) for entry in entries[:count]), *rest]

    return Part([(priority, first(*length)) for priority, length in enumerate(_LENGTHS)])
