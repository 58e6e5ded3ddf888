"""Builds and applies the text edits of ``--fix``. Layouts that are not understood get no edit."""

from __future__ import annotations

import json
import re
from bisect import bisect_right, insort
from collections.abc import Callable
from dataclasses import replace
from typing import TYPE_CHECKING

from pytest_k8sha.core.kubernetes import yaml_scalars
from pytest_k8sha.lint.engine.finding import Edit, LintFinding, Report

if TYPE_CHECKING:
    from pytest_k8sha.core.yaml_io.tree import Node

Edits = tuple[Edit, ...]

_BREAK = re.compile("\r\n|[\n\r\x85\u2028\u2029]")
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


def apply(text: str, edits: list[Edit]) -> str:
    """Applies edits that do not overlap. Edits at the same position keep their order."""
    starts = [0, *(m.end() for m in _BREAK.finditer(text))]

    def offset(position: tuple[int, int]) -> int:
        line, column = position
        if line < len(starts):
            return min(starts[line] + column, len(text))
        return len(text)

    pieces = []
    at = 0
    for edit in sorted(edits, key=lambda e: (offset(e.start), offset(e.end))):
        start = offset(edit.start)
        end = offset(edit.end)
        pieces += [text[at:start], edit.text]
        if end == len(text) and text[-1:] not in {"\n", "\r"} and edit.text.endswith("\n"):
            pieces[-1] = edit.text.rstrip("\r\n")  # do not add a final line break
        at = end
    return "".join([*pieces, text[at:]])


def fixed(
    text: str, findings: list[LintFinding], newline: str, is_safe: Callable[[str], bool]
) -> str | None:
    """Returns the text with the edits of the findings, which must not overlap. ``newline`` is its line break. None if
    nothing changes, if JSON would not remain JSON, or if ``is_safe`` rejects the new text."""
    edits = [
        replace(edit, text=re.sub(r"\r?\n", newline, edit.text))
        for finding in findings
        for edit in finding.edits
    ]
    new = apply(text, edits)
    if new == text or (is_json(text) and not is_json(new)):
        return None
    return new if is_safe(new) else None


def apart(findings: list[LintFinding]) -> list[LintFinding]:
    """Returns findings whose edits do not overlap, preferring the smaller edits."""
    accepted: list[Edit] = []  # in the order of the text
    chosen = []

    def overlaps(edit: Edit) -> bool:
        after = bisect_right(accepted, edit.end, key=lambda other: other.start)
        return after > 0 and edit.start <= accepted[after - 1].end

    for finding in sorted(
        findings, key=lambda finding: max(edit.end[0] - edit.start[0] for edit in finding.edits)
    ):
        if not any(map(overlaps, finding.edits)):
            for edit in finding.edits:
                insort(accepted, edit, key=lambda other: (other.start, other.end))
            chosen.append(finding)
    return chosen


def is_json(text: str) -> bool:
    """Whether a text is JSON. kubectl reads a file that begins with ``{`` as JSON, so an edit must keep it JSON."""
    if not text.lstrip().startswith("{"):
        return False

    try:
        json.loads(text)
    except ValueError, RecursionError:
        return False
    return True
