"""Fits text into a limited number of terminal rows, the most important parts first."""

from __future__ import annotations

import re
import textwrap
from collections.abc import Iterable, Sequence
from dataclasses import dataclass
from itertools import chain, zip_longest
from unicodedata import east_asian_width

from pytest_k8sha.core import commands
from pytest_k8sha.core.text import one_line, printable

COLUMNS = 100

_LENGTHS = ((1, 1), (1, 2), (3, 2), (5, 2))
"""How many entries are shown, and the rows of each."""


@dataclass(frozen=True)
class Part:
    """A part of the output in several lengths, shortest first. Each version has a priority; lower ones get their rows
    first. ``after`` is a part without which this one is not shown."""

    versions: Sequence[tuple[int, Sequence[str]]]
    after: Part | None = None


def fit(parts: Sequence[Part], limit: int) -> list[str]:
    """Returns the lines of the longest versions that fit into ``limit`` rows together, in the order of the parts."""
    chosen: dict[int, Sequence[str]] = {}
    candidates = [(priority, part, lines) for part in parts for priority, lines in part.versions]
    for _, part, lines in sorted(candidates, key=lambda candidate: candidate[0]):
        extra = rows(lines) - rows(chosen.get(id(part), ()))
        if extra <= limit and (part.after is None or id(part.after) in chosen):
            chosen[id(part)] = lines
            limit -= extra

    return [line for part in parts for line in chosen.get(id(part), ())]


def rows(lines: Iterable[str]) -> int:
    """Returns the number of rows that the lines take on a terminal with `COLUMNS` columns."""
    return sum(max(1, -(-_width(line) // _usable(line))) for line in lines)


def cut(text: str, limit: int, suffix: str = "") -> str:
    """Returns one line of at most ``limit`` rows. Only ``text`` is shortened, so ``suffix`` can be a command. If the
    suffix is too long for that, the line is longer."""
    text = one_line(text)
    suffix = printable(suffix)
    room = max(limit * _usable(text + suffix) - _width(suffix), 40)
    if _width(text) > room:
        length = room - 1
        while _width(text[:length]) >= room:
            length -= 1
        text = f"{commands.truncate(text, length).rstrip()}…"
    return text + suffix


def wrap(
    text: str, first: str = "", *, limit: int | None = None, suffix: str = "", if_cut: str = ""
) -> list[str]:
    """Wraps text into at most ``limit`` lines, with a hanging indent after the prefix ``first``.

    ``suffix`` is appended without a line break in it. ``if_cut`` replaces it if the text had to be shortened.
    """
    text = one_line(text)
    indent = " " * len(first)
    scale = 1 if _width(text) == len(text) else 2
    room = COLUMNS - len(first)
    lines = _lines(text, room // scale) or [""]
    if suffix and _width(lines[-1] + suffix) > room:
        lines.append("")
    if limit is not None and len(lines) > limit:
        suffix = if_cut or suffix
        kept = (room - _width(suffix)) // scale - 1
        if kept < 20:  # the suffix gets a line of its own
            lines = [
                *lines[: limit - 1],
                f"{commands.truncate(lines[limit - 1], room // scale - 1)}…",
                "",
            ]
        else:
            lines = [*lines[: limit - 1], f"{commands.truncate(lines[limit - 1], kept).rstrip()}…"]

    lines[-1] = (lines[-1] + suffix).strip()
    return [printable((indent if number else first) + line) for number, line in enumerate(lines)]


def listing(entries: Sequence[str], command: str) -> Part:
    """Returns a part with the first entries. It counts the others, and gives the command that shows them."""

    def first(count: int, limit: int) -> list[str]:
        rest = [f"  and {len(entries) - count:,} more: {command}"] if entries[count:] else []
        return [*(cut(entry, limit) for entry in entries[:count]), *rest]

    return Part([(priority, first(*length)) for priority, length in enumerate(_LENGTHS)])


def table(
    columns: Sequence[str], body: Iterable[Sequence[object]], limit: int
) -> tuple[list[str], list[str]]:
    """Returns the lines of the heading and of the body of a table. The widest columns wrap until it fits ``limit``."""
    texts = [
        map(one_line, columns),
        *([printable(str(cell)).expandtabs() for cell in row] for row in body),
    ]
    cells = [[text.split("\n") for text in row] for row in texts]
    padding = [(n > 0) + (n < len(columns) - 1) for n in range(len(columns))]
    widths = [
        max(_width(line) for row in cells for line in row[n]) + pad for n, pad in enumerate(padding)
    ]
    limit = max(0, limit - len(columns) - 1)  # a space before, between and after the columns
    widths = [min(width, limit) for width in widths]
    while (excess := sum(widths) - limit) > 0:
        widest = [n for n, width in enumerate(widths) if width == max(widths)]
        step = max(widths) - max({0, *widths} - {max(widths)})
        for done, n in enumerate(widest):
            share = min(step, round(excess / (len(widest) - done)))
            widths[n], excess = widths[n] - share, excess - share

    room = [max(1, width - pad) for width, pad in zip(widths, padding, strict=True)]

    def lines(row: list[list[str]]) -> list[str]:
        wrapped = [
            [part for line in cell for part in _fold(line, n)]
            for cell, n in zip(row, room, strict=True)
        ]
        grid = (zip(parts, room, strict=True) for parts in zip_longest(*wrapped, fillvalue=""))
        return [
            f" {'   '.join(text + ' ' * (n - _width(text)) for text, n in line)} " for line in grid
        ]

    rule = f" {'───'.join('─' * n for n in room)} "
    heading, *rest = map(lines, cells)
    return [" " * len(rule), *heading], [rule, *chain(*rest), " " * len(rule)]


def _fold(text: str, width: int) -> list[str]:
    """Wraps a line between words. A longer word starts on its own line, and is split."""
    count = max(1, width if _width(text) == len(text) else width // 2)
    if _width(text) <= width:
        return [text]
    return re.findall(rf"(.{{0,{count - 1}}}\S(?!\S)|.{{{count}}})\s*", text)


def _lines(text: str, width: int) -> list[str]:
    """Wraps text. A command in backticks stays on one line, even if it is wider, so that it can be copied."""
    joined = commands.replace_spaces(text, "\0")
    lines = []
    for line in textwrap.wrap(
        joined, width, break_on_hyphens=False, break_long_words=joined == text
    ):
        lines += (
            [line.replace("\0", " ")]
            if "\0" in line
            else textwrap.wrap(line, width, break_on_hyphens=False)
        )
    return lines


def _width(text: str) -> int:
    if text.isascii():
        return len(text)
    return sum(1 + (east_asian_width(char) in "WF") for char in text)


def _usable(line: str) -> int:
    """Returns the columns that a row is sure to hold: a wide character does not start in the last one."""
    return COLUMNS if _width(line) == len(line) else COLUMNS - 1
