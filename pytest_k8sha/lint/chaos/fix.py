"""``--fix``: applies the remedies that need no decision. It preserves comments and layout, and is idempotent."""

from __future__ import annotations

from dataclasses import dataclass, field
from functools import partial
from pathlib import Path
from typing import TYPE_CHECKING

from pytest_k8sha.core.errors import FileProblems
from pytest_k8sha.core.yaml_io import tree
from pytest_k8sha.lint.chaos.linter import Linter
from pytest_k8sha.lint.engine import source
from pytest_k8sha.lint.engine.result import split
from pytest_k8sha.lint.engine.text_edits import apart, fixed

if TYPE_CHECKING:
    from pytest_k8sha.lint.engine.finding import LintFinding
    from pytest_k8sha.lint.engine.shapes import Bundle

PASSES = 20
"""The maximum number of passes. Several are needed, because an experiment is edited before it is moved into a
Schedule."""


@dataclass(slots=True)
class Fixed:
    """The edited text, and the findings that were fixed."""

    text: str
    applied: list[LintFinding] = field(default_factory=list)


def fix(text: str, path: str = "", bundle: Bundle | None = None) -> Fixed:
    """Applies every remedy that needs no decision. Fixing the result again changes nothing.

    An edit is skipped unless the text remains YAML with the same number of documents, unedited documents keep their
    meaning, and the number of errors does not grow.
    """
    result = Fixed(text)
    refused: set[tuple[str, str]] = set()
    for _ in range(PASSES):
        findings = Linter(bundle).text(result.text, path)
        fixable = [f for f in findings if f.edits and (f.rule.id, f.field) not in refused]
        if not fixable:
            break

        together = apart(fixable)
        # If one of the edits is unsafe, try the first one alone, and skip it from now on if it fails.
        for chosen in (together, together[:1]):
            is_safe = partial(_is_safe, result.text, chosen=chosen, path=path, bundle=bundle)
            _, newline = split(result.text)
            new = fixed(result.text, chosen, newline, is_safe)
            if new is not None:
                result.text = new
                result.applied += chosen
                break
        else:
            refused.add((together[0].rule.id, together[0].field))
    return result


def fix_file(path: Path, bundle: Bundle | None = None) -> list[LintFinding]:
    """Fixes a file in place and returns the fixed findings. Skips an unreadable file. Raises `EnvironmentFailure` if
    the file cannot be written."""
    try:
        text = source.read(path) if path.is_file() else ""  # a pipe can be read only once
    except FileProblems:
        return []

    result = fix(text, str(path), bundle)
    if result.text != text:
        source.write(path, result.text)
    return result.applied


def _is_safe(
    old: str, new: str, chosen: list[LintFinding], path: str, bundle: Bundle | None
) -> bool:
    """Whether an edited text has the same documents, changes only the edited ones, and has no more errors."""
    before, _ = tree.parse(old)
    after, mistakes = tree.parse(new)
    if any(mistake.fatal for mistake in mistakes) or len(before) != len(after):
        return False

    for original, result in zip(before, after, strict=True):
        if not _is_edited(original.root, chosen) and original.root.plain() != result.root.plain():
            return False

    return _count_errors(new, path, bundle) <= _count_errors(old, path, bundle)


def _is_edited(node: tree.Node, findings: list[LintFinding]) -> bool:
    edits = [edit for finding in findings for edit in finding.edits]
    return any(edit.start[0] <= node.last_line and node.line <= edit.end[0] for edit in edits)


def _count_errors(text: str, path: str, bundle: Bundle | None) -> int:
    return sum(finding.severity == "error" for finding in Linter(bundle).text(text, path))
