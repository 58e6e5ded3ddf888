"""Finds the lines of a hash chain that were removed, swapped, repeated or inserted."""

from __future__ import annotations

from bisect import bisect_left
from itertools import pairwise
from typing import NamedTuple

from pytest_k8sha.core.text import plural

GENESIS = "0" * 64
"""The ``prev`` of the first line."""


class Link(NamedTuple):
    """A line whose hash matches its content. ``number`` is its position in the file, from 1."""

    number: int
    seq: int
    prev: str
    hash: str


_START = Link(0, -1, "", GENESIS)


def problems(links: list[Link], damaged: list[int]) -> list[tuple[int, str]]:
    """Line numbers with what is wrong there. A ``damaged`` line is reported already, and does not count as removed."""
    if all(_follows(before, link) for before, link in pairwise([_START, *links])):
        return []

    messages = []
    unique: dict[str, Link] = {}
    for link in links:
        first = unique.setdefault(link.hash, link)
        if first is not link:
            messages.append((link.number, f"repeats line {first.number}"))

    foreign = _foreign(list(unique.values()))
    messages += [(number, "belongs to another record; it was inserted") for number in foreign]
    in_file = [link for link in unique.values() if link.number not in foreign]
    in_order = sorted(in_file, key=lambda link: link.seq)
    return [*messages, *_moves(in_file, in_order), *_gaps(in_order, sorted([*damaged, *foreign]))]


def _follows(before: Link, link: Link) -> bool:
    return link.seq == before.seq + 1 and link.prev == before.hash


def _foreign(links: list[Link]) -> set[int]:
    """Lines that are linked with no other one, although their neighbours by number or by position are linked."""
    hashes = {link.hash for link in links}
    parents = {link.prev for link in links}
    isolated = [link for link in links if link.prev not in hashes and link.hash not in parents]
    isolated_numbers = {link.number for link in isolated}
    linked_seqs = {link.seq for link in links if link.number not in isolated_numbers}

    bypassed = set()
    for before, link, after in zip([_START, *links], links, links[1:], strict=False):
        if _follows(before, after):
            bypassed.add(link.number)

    foreign = set()
    for link in isolated:
        neighbours = {link.seq - 1, link.seq, link.seq + 1}
        if link.number in bypassed or linked_seqs & neighbours:
            foreign.add(link.number)
    return foreign


def _moves(in_file: list[Link], in_order: list[Link]) -> list[tuple[int, str]]:
    """Reports two swapped lines, or else each line that follows one which was written later."""
    displaced = [
        actual for actual, expected in zip(in_file, in_order, strict=True) if actual is not expected
    ]
    if len(displaced) == 2:
        return [(displaced[0].number, f"was swapped with line {displaced[1].number}")]
    return [
        (
            link.number,
            f"was written as line {link.seq + 1}, but comes after line {before.seq + 1}; lines were moved",
        )
        for before, link in pairwise(in_file)
        if link.seq < before.seq
    ]


def _gaps(in_order: list[Link], reported: list[int]) -> list[tuple[int, str]]:
    """Reports removed lines and broken links. ``reported`` has the numbers of damaged and inserted
    lines, sorted.
    """
    messages = []
    for before, link in pairwise([_START, *in_order]):
        missing = link.seq - before.seq - 1
        # A damaged or inserted line between the two stands in for a missing one.
        between = bisect_left(reported, link.number) - bisect_left(reported, before.number)
        removed = missing - max(0, between)
        if removed > 0:
            count = plural(removed, "line before it was", "lines before it were")
            messages.append((link.number, f"{count} removed"))
        elif missing <= 0 and not _follows(before, link):
            cause = "one of the two was rewritten with a new hash, or comes from another record"
            messages.append((link.number, f"does not follow the line before it; {cause}"))
    return messages
