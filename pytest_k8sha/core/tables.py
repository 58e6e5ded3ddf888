"""Lays out tables as aligned text and as Markdown.

For a table that wraps to the width of a terminal, see `pytest_k8sha.results.terminal.screen.table`.
"""

from __future__ import annotations

from collections.abc import Iterable, Sequence

from pytest_k8sha.core.text import width_of


def aligned_table(rows: Sequence[Sequence[str]]) -> list[str]:
    """Returns a line for each row. Each column is as wide as its longest cell, and two spaces separate the columns."""
    widths = [max(map(width_of, column)) for column in zip(*rows, strict=True)]
    return ["  ".join(map(_padded, row, widths, strict=True)).rstrip() for row in rows]


def _padded(cell: str, width: int) -> str:
    return cell + " " * (width - width_of(cell))


def markdown_table(header: Sequence[str], rows: Iterable[Sequence[str]]) -> list[str]:
    """Returns the lines of a table. The cells are Markdown already, so the caller escapes any ``|`` in them."""
    separator = "|" + "---|" * len(header)
    return [_markdown_row(header), separator, *map(_markdown_row, rows)]


def _markdown_row(cells: Sequence[str]) -> str:
    return f"| {' | '.join(cells)} |"
