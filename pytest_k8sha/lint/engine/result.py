"""The result of a lint run, and the comments that suppress findings."""

from __future__ import annotations

import re
from collections.abc import Iterable
from dataclasses import dataclass, field, replace
from functools import cache, partial
from typing import TYPE_CHECKING, Any, ClassVar

from pytest_k8sha.lint.engine.documents import UNREADABLE

if TYPE_CHECKING:
    from pytest_k8sha.lint.engine.finding import LintFinding, Rule

NOTHING_EVALUATED = 5
_UNREADABLE = {UNREADABLE.id, "LNT-001"}
"""The rule of each command for a file that cannot be read. No comment allows it."""

BREAKS = "\n", "\r", "\x85", "\u2028", "\u2029"
"""The line breaks of YAML."""

_ID = r"[A-Z]{3}(?:-[A-Z]{3})?-[0-9]{3}"
_ALLOW = re.compile(rf"# k8sha: allow ((?:{_ID}[, ]*)+)")


@dataclass(slots=True)
class LintResult:
    """The findings in a set of files.

    ``objects`` is the number of objects that were checked. ``allowed`` has the findings that a comment
    ``# k8sha: allow ID`` suppresses, on their line or the line above. ``accepted`` has those that an exception
    accepts. Neither affect the exit code.
    """

    tool: ClassVar[str]
    subject: ClassVar[str]

    findings: list[LintFinding] = field(default_factory=list)
    files: int = 0
    objects: int = 0
    allowed: list[LintFinding] = field(default_factory=list)
    accepted: list[LintFinding] = field(default_factory=list, kw_only=True)

    def add(self, findings: Iterable[LintFinding], text: str, *, strict: bool) -> list[LintFinding]:
        """Adds the findings of one file, by position, and returns those that no comment in its ``text`` allows.
        ``strict`` turns warnings into errors."""
        lines = split(text)[0] if "k8sha" in text else []
        allowed_on = cache(partial(_allowed_ids, lines))  # a long line can have many findings

        kept = []
        for finding in sorted(findings, key=_order_in_file):
            if strict and finding.severity == "warning":
                finding = replace(finding, severity="error", strict=True)

            if finding.rule.id in allowed_on(finding.line) - _UNREADABLE:
                self.allowed.append(finding)
            else:
                kept.append(finding)

        self.findings += kept
        return kept

    def count(self, severity: str) -> int:
        return sum(f.severity == severity for f in self.findings)

    @property
    def unreadable(self) -> bool:
        return any(finding.rule.id in _UNREADABLE for finding in self.findings)

    @property
    def nothing_checked(self) -> bool:
        return not self.objects

    @property
    def missed_everything(self) -> bool:
        """Whether the input has manifests, and none of them was checked."""
        return False

    @property
    def exit_code(self) -> int:
        """2 if an input could not be read, 1 if there are errors, 5 if nothing was checked, otherwise 0."""
        if self.unreadable:
            return 2
        if self.count("error"):
            return 1
        return NOTHING_EVALUATED if self.nothing_checked else 0

    def remarks(self) -> list[str]:
        """Returns the lines that say what the findings do not cover."""
        if self.nothing_checked:
            return [f"nothing was checked: the files contain no {self.subject}"]
        return []

    def details(self) -> dict[str, Any]:
        """Returns the keys that only this command has in its JSON output."""
        return {}

    def catalogue(self) -> list[Rule]:
        """Returns the rules that a SARIF log lists: by default, those of the findings."""
        by_id = {f.rule.id: f.rule for f in [*self.findings, *self.allowed, *self.accepted]}
        return [by_id[id_] for id_ in sorted(by_id)]


def _order_in_file(finding: LintFinding) -> tuple[bool, int, int, str]:
    """Returns the sort key of a finding: by position, but what cannot be read comes first."""
    return finding.rule.id not in _UNREADABLE, finding.line, finding.column, finding.rule.id


def _allowed_ids(lines: list[str], number: int) -> set[str]:
    """Returns the ids of the rules that comments allow on a line, counted from 1."""
    near = lines[max(number - 2, 0) : number]
    # The line above counts only if it has nothing but the comment, which would otherwise apply to two lines.
    if len(near) == 2 and not near[0].lstrip().startswith("#"):
        del near[0]

    ids = set()
    for line in near:
        comment = _ALLOW.search(line)
        if comment:
            ids.update(re.findall(_ID, comment[1]))
    return ids


def split(text: str) -> tuple[list[str], str]:
    """Returns the lines of a text as YAML counts them, without line breaks, and the line break that the text uses."""
    newline = next((sign for sign in ("\r\n", "\n", "\r") if sign in text), "\n")
    plain = text.replace("\r\n", "\n")
    for sign in BREAKS[1:]:
        plain = plain.replace(sign, "\n")
    return plain.split("\n"), newline
