"""Fits text into a limited number of terminal rows, the most important parts first.

A `ScreenSection` offers several versions of itself, and `fit` picks the longest that the rows allow. For example, a
part with the versions ``(0, [title])`` and ``(2, [title, fix])`` gets its title before any version of priority 1 gets a
row, and its fix only after them.
"""

from __future__ import annotations

import re
from collections.abc import Iterable, Sequence
from dataclasses import dataclass
from itertools import zip_longest

from rich.cells import chop_cells, set_cell_size

from pytest_k8sha.core import commands
from pytest_k8sha.core.text import one_line, printable, shorten, width_of

COLUMNS = 100

_SPACE_IN_COMMAND = "\0"
"""Stands in for the spaces at which a line must not break."""

_LENGTHS = ((1, 1), (1, 2), (3, 2), (5, 2))
"""How many entries are shown, and the rows of each."""


@dataclass(frozen=True)
class ScreenSection:
    """A part of the output in several lengths, shortest first. Each version has a priority; lower ones get their rows
    first. ``after`` is a part without which this one is not shown."""

    versions: Sequence[tuple[int, Sequence[str]]]
    after: ScreenSection | None = None


def fit(parts: Sequence[ScreenSection], limit: int) -> list[str]:
    """Returns the lines of the longest versions that fit into ``limit`` rows together, in the order of the parts."""
    candidates = []
    for part in parts:
        candidates += [(priority, part, lines) for priority, lines in part.versions]
    candidates.sort(key=lambda candidate: candidate[0])

    chosen: dict[int, Sequence[str]] = {}
    for _, part, lines in candidates:
        extra = rows(lines) - rows(chosen.get(id(part), ()))
        if extra <= limit and (part.after is None or id(part.after) in chosen):
            chosen[id(part)] = lines
            limit -= extra

    return [line for part in parts for line in chosen.get(id(part), ())]


def rows(lines: Iterable[str]) -> int:
    """Returns the number of rows that the lines take on a terminal with `COLUMNS` columns."""
    # -(-a // b) divides and rounds up.
    return sum(max(1, -(-width_of(line) // _usable(line))) for line in lines)


def cut(text: str, limit: int, suffix: str = "") -> str:
    """Returns one line of at most ``limit`` rows. Only ``text`` is shortened, so ``suffix`` can be a command. If the
    suffix is too long for that, the line is longer."""
    text = one_line(text)
    suffix = printable(suffix)
    room = max(limit * _usable(text + suffix) - width_of(suffix), 40)
    return shorten(text, room) + suffix


def wrap(text: str, first: str = "", *, limit: int | None = None, suffix: str = "") -> list[str]:
    """Wraps text into at most ``limit`` lines, with a hanging indent after the prefix ``first``.

    ``suffix`` is appended without a line break in it.
    """
    text = one_line(text)
    room = COLUMNS - len(first)
    lines = _lines(text, room) or [""]
    if suffix and width_of(lines[-1] + suffix) > room:
        lines.append("")

    if limit is not None and len(lines) > limit:
        last = f"{lines[limit - 1]}…"
        lines = lines[: limit - 1]
        kept = room - width_of(suffix)
        if kept <= 20:  # the suffix gets a line of its own
            lines += [shorten(last, room), ""]
        else:
            lines.append(shorten(last, kept))

    lines[-1] = (lines[-1] + suffix).strip()
    indent = " " * len(first)
    return [printable(first + lines[0]), *(printable(indent + line) for line in lines[1:])]


def first_sentences(text: str, limit: int, suffix: str) -> str:
    """Like `cut`, but drops whole sentences where that is enough. ``suffix`` is added only if text was dropped."""
    text = one_line(text)
    if rows([text]) <= limit:
        return text

    while rows([text + suffix]) > limit and ". " in text:
        text = text.rpartition(". ")[0]
    return cut(text, limit, suffix)


def listing(entries: Sequence[str], command: str) -> ScreenSection:
    """Returns a part with the first entries. It counts the others, and gives the command that shows them."""

    def first(count: int, limit: int) -> list[str]:
        rest = [f"  and {len(entries) - count:,} more: {command}"] if entries[count:] else []
        return [*(cut(entry, limit) for entry in entries[:count]), *rest]

    return ScreenSection([(priority, first(*length)) for priority, length in enumerate(_LENGTHS)])


def table(
    columns: Sequence[str], body: Iterable[Sequence[object]], limit: int
) -> tuple[list[str], list[str]]:
    """Returns the lines of the heading and of the body of a table. The widest columns wrap until it fits ``limit``."""
    heading = [one_line(column).split("\n") for column in columns]
    cells = [[_cell_lines(cell) for cell in row] for row in body]
    widths = _column_widths([heading, *cells], limit)

    rule = " " + "───".join("─" * width for width in widths) + " "
    blank = " " * len(rule)
    body_lines = []
    for row in cells:
        body_lines += _row_lines(row, widths)
    return [blank, *_row_lines(heading, widths)], [rule, *body_lines, blank]


def _cell_lines(value: object) -> list[str]:
    return printable(str(value)).expandtabs().split("\n")


def _column_widths(cells: list[list[list[str]]], limit: int) -> list[int]:
    """Returns the room for text in each column. ``cells`` has the lines of each cell, by row and column."""
    count = len(cells[0])
    available = max(0, limit - count - 1)  # a space before, between and after the columns

    paddings = []
    widths = []
    for column in range(count):
        # A further space on each side that has a neighbour.
        padding = (column > 0) + (column < count - 1)
        longest = max(width_of(line) for row in cells for line in row[column])
        paddings.append(padding)
        widths.append(min(longest + padding, available))

    while sum(widths) > available:
        _shrink_widest(widths, sum(widths) - available)
    return [max(1, width - padding) for width, padding in zip(widths, paddings, strict=True)]


def _shrink_widest(widths: list[int], excess: int) -> None:
    """Takes up to ``excess`` from the widest columns in equal shares, but no more than their lead over the next."""
    maximum = max(widths)
    lead = maximum - max((width for width in widths if width < maximum), default=0)
    widest = [column for column, width in enumerate(widths) if width == maximum]
    for done, column in enumerate(widest):
        share = min(lead, round(excess / (len(widest) - done)))
        widths[column] -= share
        excess -= share


def _row_lines(row: list[list[str]], widths: list[int]) -> list[str]:
    """Wraps the cells of a row, and puts them side by side."""
    wrapped = []
    for cell, width in zip(row, widths, strict=True):
        wrapped.append([part for line in cell for part in _fold(line, width)])

    lines = []
    for parts in zip_longest(*wrapped, fillvalue=""):
        padded = [set_cell_size(text, width) for text, width in zip(parts, widths, strict=True)]
        lines.append(f" {'   '.join(padded)} ")
    return lines


def _fold(text: str, width: int) -> list[str]:
    """Wraps a line between words. A longer word starts on its own line, and is split."""
    if width_of(text) <= width:
        return [text]

    lines = [""]
    for spaces, word in re.findall(r"( *)([^ ]+)", text):
        if width_of(lines[-1] + spaces + word) <= width:
            lines[-1] += spaces + word
        elif _SPACE_IN_COMMAND in word:
            lines.append(word)
        else:
            lines += chop_cells(word, width)
    return [line for line in lines if line]


def _lines(text: str, width: int) -> list[str]:
    """Wraps text. A command in backticks stays on one line, even if it is wider, so that it can be copied."""
    joined = commands.replace_spaces(text, _SPACE_IN_COMMAND)
    return [line.replace(_SPACE_IN_COMMAND, " ") for line in _fold(joined, width)]


def _usable(line: str) -> int:
    """Returns the columns that a row is sure to hold: a wide character does not start in the last one."""
    return COLUMNS if width_of(line) == len(line) else COLUMNS - 1
