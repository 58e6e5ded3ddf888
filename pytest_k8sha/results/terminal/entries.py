"""The numbered entries of the to-do list in the terminal, each with its fix."""

from __future__ import annotations

import re
from collections.abc import Sequence
from dataclasses import dataclass
from typing import TYPE_CHECKING

from pytest_k8sha.core import commands
from pytest_k8sha.core.model import Verdict
from pytest_k8sha.core.text import noun_for, plural
from pytest_k8sha.results.fixes import fix_text
from pytest_k8sha.results.fixes.fix_plan import Target, can_be_printed
from pytest_k8sha.results.labels import listed
from pytest_k8sha.results.problems.affected import affected_names
from pytest_k8sha.results.problems.joining import EXPLAINED_BY
from pytest_k8sha.results.terminal import releases
from pytest_k8sha.results.terminal.priorities import ENTRY, ESSENTIAL, EXPLANATION, EXTRA
from pytest_k8sha.results.terminal.screen import ScreenSection, rows, wrap

if TYPE_CHECKING:
    from pytest_k8sha.results.model import ReportModel
    from pytest_k8sha.results.problems import Problem, TodoItem

COMMAND_ROWS = 3
"""A fix whose commands take more rows is not printed."""
REMEDY_ROWS = 5
"""The most rows of a remedy. Its end often says what not to do, so it is rarely shortened."""

_INDENT = "    "


def reference(item: TodoItem) -> str:
    """Returns the id of an entry for a command line. A cause that is not a plain name is replaced by a problem id."""
    name = item.id or item.cause
    if re.fullmatch(r"\w[\w.-]{0,69}", name, re.ASCII):
        return name
    return item.problems[0].id


@dataclass(frozen=True)
class Entries:
    """Formats the entries of a run. ``arguments`` is added to each suggested command. Without ``show_commands``, a
    patch is described in words."""

    model: ReportModel
    arguments: str
    show_commands: bool

    def parts(self, items: Sequence[TodoItem]) -> list[ScreenSection]:
        """Returns the numbered entries. A heading is printed only above the first entry that has it."""
        parts: list[ScreenSection] = []
        for number, item in enumerate(items, 1):
            starts_group = number == 1 or items[number - 2].heading != item.heading
            heading = [item.heading.upper()] if starts_group else []
            parts.append(self._entry(number, item, heading, parts[-1] if parts else None))
        return parts

    def _entry(
        self, number: int, item: TodoItem, heading: list[str], previous: ScreenSection | None
    ) -> ScreenSection:
        """Returns an entry in its lengths: the title with the fix, then also the first finding."""
        title = item.title
        clusters = list(dict.fromkeys(p.cluster for p in item.problems if p.cluster))
        if clusters and self.model.has_several_clusters:
            title = f"{listed(clusters, 2)}: {title}"

        label = f" [{reference(item)}]"
        if len(item.problems) > 1:
            # With these counts, the entries and the footer add up to the heading.
            count = plural(len(item.problems), "suggestion" if item.suggestion else "problem")
            label = f" ({count}){label}"

        start = [*heading, *wrap(title, f"{number:>2}. ", limit=4, suffix=label)]
        affected = affected_names(item)
        if affected:
            start += wrap(f"affects {affected}", _INDENT)

        finding = item.problems[0].findings[0]
        observed = finding.statement
        limit = releases.finding_rows(self.model, default=3)
        evidence = wrap(f"{finding.check}: {observed}", _INDENT, limit=limit)
        if item.cause in EXPLAINED_BY and title.endswith(finding.cause):
            evidence = []  # the title quotes it already
        fix = self._fix(item)
        if finding.call:
            evidence = wrap(finding.seen, _INDENT, limit=limit)
            fix += self._replay(item)

        versions = [(ENTRY, [*start, *fix]), (EXTRA, [*start, *evidence, *fix])]
        if finding.call and item.severity == "critical":
            # Only the finding names the violated invariant.
            versions.insert(1, (EXPLANATION, [*start, *evidence, *fix]))
        if number == 1:
            # Even the smallest screen names the most urgent problem.
            short = [*heading, *wrap(title, f"{number:>2}. ", limit=1, suffix=label)]
            versions.insert(0, (ESSENTIAL, short))
        return ScreenSection(versions, previous)

    def _replay(self, item: TodoItem) -> list[str]:
        """Returns the command that replays the only problem of an entry, or the one that lists those of all."""
        if len(item.problems) == 1:
            return [_INDENT + fix_text.replay_line(item.problems[0])]

        explain = commands.command("k8sha explain {}", reference(item)) + self.arguments
        return wrap(f"to replay each: `{explain}`", _INDENT)

    def _fix(self, item: TodoItem) -> list[str]:
        """Returns the commands for the first problem of an entry if they are short, and otherwise its remedy."""
        fix_command = commands.command("k8sha fix {}", reference(item)) + self.arguments
        if _is_rehearsed(item.problems[0]):
            return [*self._remedy(item), *_rehearsed_patch(item, fix_command)]

        patch = self._patch(item, fix_command) if self.show_commands else []
        has_patch = any(problem.fix for problem in item.problems)
        return patch or self._remedy(item, fix_command if has_patch else "")

    def _patch(self, item: TodoItem, fix_command: str) -> list[str]:
        """Returns the patch of the first problem. Empty if it has none, or it cannot be shown in a few rows."""
        problem = item.problems[0]
        count = len(item.problems)
        if not problem.fix:
            return []

        warnings = fix_text.warnings(problem.fix)
        if warnings and count > 1:
            return []
        if warnings:
            text = f"fix: {problem.fix.summary} {warnings[0]}."
            return wrap(text, _INDENT, limit=REMEDY_ROWS, suffix=f" Patch: {fix_command}")

        target = Target.of(self.model, problem.cluster)
        shown_commands = [_INDENT + target.command(change) for change in problem.fix.changes]
        if rows(shown_commands) > COMMAND_ROWS or not all(map(can_be_printed, shown_commands)):
            return []

        label = "partial fix" if fix_text.unresolved(problem) else "fix"
        suffix = ""
        if count > 1:
            label += f" for 1 of {count}"
            suffix = f" All: {fix_command}"

        where = f" on {problem.cluster}" if problem.cluster else ""
        text = f"{label}{where}: {problem.fix.summary}"
        description = wrap(text, _INDENT, suffix=suffix)
        # The summary states the side effects, so a command is shown only with all of it.
        if len(description) > 3:
            return []
        return [*description, *shown_commands]

    def _remedy(self, item: TodoItem, fix_command: str = "") -> list[str]:
        """Returns what to change, in words, and the command that prints the patch."""
        explain = commands.command("k8sha explain {}", reference(item)) + self.arguments
        first = item.problems[0]
        own_remedy = first.remedy or (first.fix.summary if first.fix else "")
        if item.remedy:
            text = f"fix: {item.remedy}"
        elif own_remedy:
            subject = first.call or first.object
            text = f"fix for {subject}: {own_remedy}" if subject else f"fix: {own_remedy}"
        else:
            text = f"fix: no remedy is known; `{explain}` shows what was observed"

        suffix = f" (patch: {fix_command})" if fix_command else ""
        lines = wrap(text, _INDENT, suffix=suffix)
        if len(lines) <= REMEDY_ROWS:
            return lines

        # Whole sentences go first, because half of an instruction can mislead.
        suffix = f" (more: {explain})"
        while len(wrap(text, _INDENT, suffix=suffix)) > REMEDY_ROWS and ". " in text:
            text = text.rpartition(". ")[0] + "."
        return wrap(text, _INDENT, limit=REMEDY_ROWS, suffix=suffix)


def _is_rehearsed(problem: Problem) -> bool:
    return problem.fix is not None and problem.rehearsal.verdict is not Verdict.NOT_EVALUATED


def _rehearsed_patch(item: TodoItem, fix_command: str) -> list[str]:
    """Returns the command that prints the patches of an entry, and what they did on a copy."""
    first = item.problems[0]
    patches = sum(map(_is_rehearsed, item.problems))
    if fix_text.unresolved(first):
        label = "partial patch"
    else:
        label = noun_for(patches, "patch", "patches")
    if patches < len(item.problems):
        label += f" for {patches} of {len(item.problems)}"

    is_alike = all(p.rehearsal == first.rehearsal for p in item.problems if p.fix)
    result = first.rehearsal if is_alike else f"the first was {first.rehearsal}"
    return wrap(f"{label}: `{fix_command}`, {result}", _INDENT, limit=3)
