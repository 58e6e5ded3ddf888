"""Builds the text edits of ``--fix``. Layouts that are not understood get no edit."""

from __future__ import annotations

import re
from typing import TYPE_CHECKING

from pytest_k8sha.core.kubernetes import yaml_scalars
from pytest_k8sha.lint.engine.finding import Edit, Report

if TYPE_CHECKING:
    from pytest_k8sha.core.yaml_io.tree import Node

Edits = tuple[Edit, ...]

_WORD = re.compile(r"[\w./-]+")


def one_line(node: Node) -> bool:
    """Whether a value is a scalar that begins and ends on one line."""
    return (
        not isinstance(node.value, dict | list)
        and node.line == node.end[0]
        and node.style not in {"|", ">"}
    )


def replaced(node: Node, text: str) -> Edits:
    """Replaces a scalar with ``text``. A word keeps the double quotes of the old value, which JSON requires."""
    if node.style == '"' and _WORD.fullmatch(text) and not yaml_scalars.needs_quotes(text):
        text = f'"{text}"'
    if not one_line(node):
        return ()
    return (Edit((node.line, node.column), node.end, text),)


def renamed(node: Node, name: str) -> Edits:
    """Renames the key of a value."""
    if not node.key:
        return ()

    line, column, end_line, end_column = node.key
    if line != end_line:
        return ()
    return (Edit((line, column), (end_line, end_column), name),)


def wrapped(node: Node) -> Edits:
    """Wraps a scalar in a list."""
    if not one_line(node):
        return ()
    start = (node.line, node.column)
    return Edit(start, start, "["), Edit(node.end, node.end, "]")


def removed(report: Report, parent: Node, node: Node) -> Edits:
    """Removes the lines of a field. A trailing comment is kept on its own line."""
    if parent.flow or node.key is None or not parent.entries or len(parent.entries) == 1:
        return ()

    first = node.key[0]
    last = node.last_line
    if not is_alone(report, node) or last + 1 > len(report.lines):
        return ()

    kept = comments_of(report, node, first, last)
    indent = report.lines[first][: node.key[1]]
    text = "".join(f"{indent}{comment}{report.newline}" for comment in kept)
    return (Edit((first, 0), (last + 1, 0), text),)


def is_alone(report: Report, node: Node) -> bool:
    """Whether the lines of a field contain only that field and comments."""
    if node.key is None or report.lines[node.key[0]][: node.key[1]].strip():
        return False
    if node.flow or not isinstance(node.value, dict | list):
        line, column = node.end
        if node.style in {"|", ">"} or (column == 0 and line > node.line):
            return True
        after = report.lines[line][column:].strip() if line < len(report.lines) else ""
        return not after or after.startswith("#")
    return True


def comments_of(report: Report, node: Node, first: int, last: int) -> list[str]:
    """Returns the comments on the lines of a field."""
    scalars = [n for n in node.walk() if n.flow or not isinstance(n.value, dict | list)]
    if any(n.style in {"|", ">"} for n in scalars):
        return []

    # For each line, the column after its last key or value. A # before that column is part of a string.
    ends: dict[int, int] = {}
    for below in node.walk():
        if below.key is not None:
            _, _, end_line, end_column = below.key
            ends[end_line] = max(ends.get(end_line, 0), end_column + 1)  # with the colon

    for below in scalars:
        end_line, end_column = below.end
        ends[end_line] = max(ends.get(end_line, 0), end_column)

    rests = (report.lines[line][ends.get(line, 0) :].strip() for line in range(first, last + 1))
    return [rest for rest in rests if rest.startswith("#")]
