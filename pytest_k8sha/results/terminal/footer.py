"""The four lines below the list: what is not listed, what was not checked, the patches, and the caller's last words.

Nothing in them is cut. Where room is short, a line has fewer words, or the closing lines are joined. Only a long path
or a long closing text makes the footer longer.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Sequence
from dataclasses import dataclass
from typing import TYPE_CHECKING

from pytest_k8sha.core.text import plural
from pytest_k8sha.results.model import PATCH_STATES
from pytest_k8sha.results.not_checked import gaps, prerequisites
from pytest_k8sha.results.terminal.screen import cut, rows

if TYPE_CHECKING:
    from pytest_k8sha.results.model import ReportModel
    from pytest_k8sha.results.problems import Problem

FOOTER_ROWS = 4
NEEDS = 4
"""The most prerequisites that the footer names."""


@dataclass(frozen=True)
class Footer:
    """``unaccepted`` are all open problems and suggestions of the run, and ``hidden`` those without an entry above."""

    model: ReportModel
    unaccepted: Sequence[Problem] = ()
    hidden: Sequence[Problem] = ()
    arguments: str = ""
    closing: Sequence[str] = ()

    def lines(self) -> list[str]:
        """Returns the footer."""
        closing = [cut(line, 4) for line in self.closing]
        lines = [*self._not_listed(), *self._not_checked(), *self._patches()]
        if rows([*lines, *closing]) > FOOTER_ROWS:
            closing = _joined(closing)
        return [*lines, *closing]

    def lines_above_list(self) -> list[str]:
        """Returns the line about inconclusive checks if the line about patches takes its place in the footer."""
        return self._incomplete() if self._with_patches() else []

    def _not_listed(self) -> list[str]:
        """Returns the line that counts the further problems and the suggestions."""
        command = f"k8sha findings{self.arguments}"
        suggestions_command = f"k8sha findings --suggestions{self.arguments}"
        suggestion_count = sum(problem.suggestion for problem in self.hidden)
        problem_count = len(self.hidden) - suggestion_count
        problems = plural(problem_count, "more problem")
        suggestions = plural(suggestion_count, "suggestion")

        if problem_count and suggestion_count:
            both = f"{problems}: {command}; {suggestions}: {suggestions_command}"
            shorter = f"{problems}, {suggestions} (add --suggestions): {command}"
            return [_first_fitting([both, shorter])]
        if problem_count:
            return [f"{problems}: {command}"]
        if suggestion_count:
            return [f"{suggestions}: {suggestions_command}"]
        return [f"details: {command}"] if self.unaccepted else []

    def _not_checked(self) -> list[str]:
        """Returns what the checks that did not run need, with as many prerequisites as fit into a row."""
        lines = []
        summaries = [prerequisites.summary(self.model, limit) for limit in range(NEEDS, 0, -1)]
        if summaries[0]:
            lines.append(_first_fitting([f"not checked: {summary}" for summary in summaries]))

        if not self._with_patches():
            lines += self._incomplete()
        return _joined(lines)

    def _incomplete(self) -> list[str]:
        """Returns the line that counts the checks with an incomplete result, and has the command for all reasons."""
        command = f"k8sha findings --not-evaluated{self.arguments}"
        counts = [gaps.incomplete(self.model), gaps.incomplete(self.model, with_skipped=False)]
        if counts[0]:
            return [_first_fitting([f"{count}; reasons: {command}" for count in counts])]
        if prerequisites.summary(self.model):
            return [f"why checks did not run: {command}"]
        return []

    def _with_patches(self) -> list[Problem]:
        """Returns the problems that have a patch, or had one until its rehearsal failed."""
        problems = [problem for problem in self.unaccepted if not problem.suggestion]
        return [problem for problem in problems if problem.fix or problem.rehearsal.text]

    def _patches(self) -> list[str]:
        """Returns the line that says how many patches were rehearsed and withheld."""
        counts = Counter(problem.rehearsal.verdict for problem in self._with_patches())
        if not counts:
            return []

        states = ", ".join(
            f"{counts[verdict]:,} {label}"
            for verdict, label in PATCH_STATES.items()
            if counts[verdict]
        )
        # Each entry has the command for its own patch, so the shorter wording can do without one.
        with_command = f"patches ({states}): k8sha fix{self.arguments}"
        return [_first_fitting([with_command, f"patches: {states}"])]


def _first_fitting(wordings: Sequence[str]) -> str:
    """Returns the first wording that fits into one row, or else the last."""
    return next((line for line in wordings if rows([line]) == 1), wordings[-1])


def _joined(lines: Sequence[str]) -> list[str]:
    """Joins neighbouring lines as long as they fit into one row."""
    joined: list[str] = []
    for line in lines:
        if joined and rows([f"{joined[-1]}; {line}"]) == 1:
            joined[-1] += f"; {line}"
        else:
            joined.append(line)
    return joined
