"""``--fix``: writes the edits of findings to their files. Comments, layout and encoding stay."""

from __future__ import annotations

import json
import re
from bisect import bisect_right, insort
from collections.abc import Callable, Iterable
from dataclasses import replace
from pathlib import Path
from typing import TYPE_CHECKING

from pytest_k8sha.core.grouping import grouped
from pytest_k8sha.lint.engine import source
from pytest_k8sha.lint.engine.result import split

if TYPE_CHECKING:
    from pytest_k8sha.lint.engine.finding import Edit, LintFinding

    IsSafe = Callable[[str, str, list[LintFinding]], bool]
    """Gets the old text, the new text, and the findings whose edits lead from one to the other."""

_BREAK = re.compile("\r\n|[\n\r\x85\u2028\u2029]")


def write(findings: Iterable[LintFinding], is_safe: IsSafe) -> list[LintFinding]:
    """Writes the edits that are safe and do not overlap, and returns their findings. The others need another run of the
    linter. Raises `EnvironmentFailure` for a file that cannot be written."""
    by_path = grouped((finding.path, finding) for finding in findings if finding.edits)

    written = []
    for path, fixable in by_path.items():
        written += _write_file(Path(path), fixable, is_safe)
    return written


def _write_file(path: Path, fixable: list[LintFinding], is_safe: IsSafe) -> list[LintFinding]:
    old = source.read(path)
    while fixable:
        together = _apart(fixable)
        # If one of the edits is unsafe, try the first one alone, and go on without it if that fails too.
        for chosen in (together, together[:1]):
            new = _edited(old, chosen)
            is_broken_json = _is_json(old) and not _is_json(new)
            if new != old and not is_broken_json and is_safe(old, new, chosen):
                source.write(path, new)
                return chosen

        fixable.remove(together[0])
    return []


def _edited(text: str, findings: list[LintFinding]) -> str:
    """Returns the text with the edits of the findings, which get its line break."""
    _, newline = split(text)
    edits = [
        replace(edit, text=re.sub(r"\r?\n", newline, edit.text))
        for finding in findings
        for edit in finding.edits
    ]
    return _apply(text, edits)


def _apply(text: str, edits: list[Edit]) -> str:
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


def _apart(findings: list[LintFinding]) -> list[LintFinding]:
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


def _is_json(text: str) -> bool:
    """Whether a text is JSON. kubectl reads a file that begins with ``{`` as JSON, so an edit must keep it JSON."""
    if not text.lstrip().startswith("{"):
        return False

    try:
        json.loads(text)
    except ValueError, RecursionError:
        return False
    return True
