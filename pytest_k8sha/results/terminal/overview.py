"""The result of a run in the terminal: the four answers, the top problems with their fixes, notices and a footer.

The other modules of this package describe each part in several lengths, each with a priority. `screen.fit` then gives
out the rows by priority, so that a small terminal loses the explanations before it loses a problem or a warning.
"""

from __future__ import annotations

import os
from collections.abc import Iterable, Iterator, Sequence
from dataclasses import dataclass
from functools import cached_property
from pathlib import Path
from typing import TYPE_CHECKING

from pytest_k8sha.core import commands
from pytest_k8sha.core.text import one_line, plural
from pytest_k8sha.results import copies
from pytest_k8sha.results.answers import text as answers_text
from pytest_k8sha.results.answers.questions import is_nothing_broken, report_answers
from pytest_k8sha.results.fixes.fix_plan import can_be_printed
from pytest_k8sha.results.labels import headline, judged, judged_on, unjudged_critical, verdicts
from pytest_k8sha.results.not_checked import gaps
from pytest_k8sha.results.problems import Problem, TodoItem, first_entries, problems
from pytest_k8sha.results.problems.grouping import todo_items
from pytest_k8sha.results.problems.problem_headline import count_and_place, problem_headline
from pytest_k8sha.results.problems.problem_lookup import is_listed, requested_checks
from pytest_k8sha.results.recovery import standby_text
from pytest_k8sha.results.recovery import text as recovery_text
from pytest_k8sha.results.recovery.standby import standby_answers
from pytest_k8sha.results.recovery.table import recovery_table
from pytest_k8sha.results.rehearsals import answer, answer_text
from pytest_k8sha.results.terminal import releases
from pytest_k8sha.results.terminal.changes import (
    accepted,
    accepted_lines,
    change_lines,
    since_earlier,
)
from pytest_k8sha.results.terminal.entries import Entries
from pytest_k8sha.results.terminal.footer import FOOTER_ROWS, Footer
from pytest_k8sha.results.terminal.measured_outages import outages, outages_part
from pytest_k8sha.results.terminal.notices import Notices
from pytest_k8sha.results.terminal.priorities import ENTRY, ESSENTIAL, EXPLANATION, status
from pytest_k8sha.results.terminal.screen import ScreenSection, cut, fit, rows
from pytest_k8sha.results.totals import Totals

if TYPE_CHECKING:
    from pytest_k8sha.results.answers.model import RunAnswers
    from pytest_k8sha.results.exceptions import Exceptions
    from pytest_k8sha.results.model import ReportModel

ROWS = 45
"""The rows of one screen with 100 columns. Only entries and notices make a result longer."""
OTHER_ROWS = 7
"""The rows of the screen that the progress lines and pytest take, and a line of a calling script."""
DEFAULT_RUN = Path("k8sha-out")
ENTRIES = 10
"""The most entries of the to-do list that are shown."""
CLUSTERS = 3
"""The most lines of totals by cluster."""


def arguments_for(records: Iterable[Path], options: Iterable[str] = ()) -> str:
    """Returns the arguments that make `k8sha findings`, `explain` and `fix` read these records, with a leading space.
    ``options`` are further arguments, such as a filter."""
    paths = []
    for record in records:
        is_only_record = record.is_file() and list(record.parent.glob("record*.jsonl")) == [record]
        paths.append(short_path(record.parent if is_only_record else record))

    arguments = []
    if paths != [str(DEFAULT_RUN)]:
        arguments = [f"--record={path}" for path in paths]

    text = commands.join([*arguments, *options])
    # A placeholder keeps the suggested commands short, and safe to print.
    if len(text) > 100 or not can_be_printed(text):
        text = "--record=RUN"
    return f" {text}".rstrip()


def short_path(path: Path) -> str:
    """Returns a path relative to the working directory if it is below it, and otherwise the absolute path."""
    absolute = Path(os.path.abspath(path))  # noqa: PTH100 - symbolic links are not resolved
    if absolute.is_relative_to(Path.cwd()):
        return str(absolute.relative_to(Path.cwd()))
    return str(absolute)


@dataclass(frozen=True)
class Overview:
    """What the terminal shows about a run. ``arguments`` (see `arguments_for`) is added to each suggested command.
    ``closing`` are the caller's last lines, such as the reason for the exit code and the path of the report.
    ``show_commands`` is False if the patches are yet to be rehearsed: an entry then only describes its patch.
    ``news`` are the caller's lines between the answers and the list."""

    model: ReportModel
    earlier: ReportModel | None = None
    exceptions: Exceptions | None = None
    arguments: str = ""
    closing: Sequence[str] = ()
    show_commands: bool = True
    news: Sequence[str] = ()

    def all_lines(self) -> list[str]:
        """Returns the list and the footer, however many rows the ten entries take."""
        return [*self.list_lines(), *self.footer_lines()]

    def lines(self, limit: int = ROWS) -> list[str]:
        """Returns the list and the footer in at most ``limit`` rows of 100 columns. The footer counts the entries that
        have no room. A command is never shortened or split."""
        shown = self._shown()
        # The footer counts the entries that are not shown, so drop entries until all of them fit.
        while True:
            footer = self._footer(shown).lines()
            lines = fit(self._list(shown), limit - rows(footer))

            last_number = f"{len(shown):>2}. "
            if len(shown) <= 1 or any(line.startswith(last_number) for line in lines):
                return [*lines, *footer]
            shown = self._shown(len(shown) - 1)

    def list_lines(self) -> list[str]:
        """Returns the answers, the entries and the notices. They can be printed before the patches are rehearsed."""
        parts = self._list(self._shown())
        if self._is_whatif:
            return fit(parts, ROWS - OTHER_ROWS - rows(self.footer_lines()))

        # For a release, the finding of an entry is the answer: it names the step and the field.
        if releases.were_tested(self.model):
            return [*releases.lines(self.model), *_longest(parts)]

        # Each entry has its fix and each notice its explanation. Further details only fill the screen.
        required = _longest(parts, EXPLANATION)
        one_screen = ROWS - OTHER_ROWS - FOOTER_ROWS
        return required if rows(required) >= one_screen else fit(parts, one_screen)

    def footer_lines(self) -> list[str]:
        """Returns all that follows the list."""
        return self._footer(self._shown()).lines()

    def details(self, *, with_entries: bool = True) -> list[str]:
        """Returns what `lines` shows, with the suggestions and without a limit on the rows, for ``--details``.
        A caller that lists the findings itself leaves out the entries."""
        model = self.model
        outcome = [f"{self._headline()}."]
        outcome += [f"{c.label}: {verdicts(c)}" for c in model.shown_clusters]
        outcome += filter(None, [copies.notice(model), unjudged_critical(model)])

        last = []
        if self.earlier:
            last += change_lines(model, self.earlier)
        if self.exceptions:
            last += accepted_lines(self.exceptions)
        last += Notices(model).leftovers()
        last += self.closing

        lines = releases.lines(model)
        lines += _longest(self._opening())
        lines += map(one_line, outcome)
        lines += _longest(answer_text.parts(model, ESSENTIAL, self.arguments))
        if with_entries:
            lines += _longest(self._entries().parts(self._items))
        lines.append("")
        lines += standby_text.details(standby_answers(model))
        lines += recovery_text.details(recovery_table(model))
        lines += outages(model)
        lines += gaps.details(model)
        lines += map(one_line, last)
        return lines

    def caveats(self) -> list[str]:
        """Returns a few lines about what the run did not check and what it left behind, so that a short list of
        problems is not taken for a good result."""
        footer = Footer(self.model, arguments=self.arguments).lines()
        parts = [
            *Notices(self.model, self.arguments).warnings(),
            ScreenSection([(ESSENTIAL - 1, footer)]),
        ]
        lines = fit(parts, 10)
        if self.model.totals.judged:
            return lines

        return ["no check passed or failed, so nothing is proved", *lines]

    @cached_property
    def _problems(self) -> list[Problem]:
        return problems(self.model)

    @cached_property
    def _items(self) -> list[TodoItem]:
        return todo_items(self.model)

    @cached_property
    def _run_answers(self) -> RunAnswers:
        return report_answers(self.model)

    @cached_property
    def _recovery(self) -> list[ScreenSection]:
        """What the loss of the cluster would cost. It stands above the entries, so that it never scrolls them away."""
        return [
            standby_text.section(standby_answers(self.model)),
            recovery_text.section(recovery_table(self.model)),
        ]

    @cached_property
    def _is_whatif(self) -> bool:
        return answer.is_whole_run(self.model)

    def _shown(self, limit: int = ENTRIES) -> list[TodoItem]:
        """Returns the entries to list: problems, and the suggestions of checks that the user selected by id."""
        if self._is_whatif:
            return []

        requested = requested_checks(self.model)
        items = [item for item in self._items if is_listed(item, requested)]
        return first_entries(items, limit)

    def _headline(self) -> str:
        if self._is_whatif:
            return headline(self.model).text
        return problem_headline(self.model, self._problems).text

    def _entries(self) -> Entries:
        # Where patches are rehearsed, the command of one that was not must not look like the others.
        show_commands = self.show_commands and not self.model.patches
        return Entries(self.model, self.arguments, show_commands)

    def _footer(self, shown: Sequence[TodoItem]) -> Footer:
        if self._is_whatif:
            return Footer(self.model, arguments=self.arguments, closing=self.closing)

        hidden = _problems_of(item for item in self._items if item not in shown)
        return Footer(self.model, _problems_of(self._items), hidden, self.arguments, self.closing)

    def _list(self, shown: Sequence[TodoItem]) -> list[ScreenSection]:
        """Returns the parts above the footer."""
        news = ScreenSection([(ESSENTIAL, list(self.news))])
        if self._is_whatif:
            return [news, *self._answers()]

        # In a whole run with problems, the footer's count is enough for a check that could not decide.
        only_errors = bool(shown) and not requested_checks(self.model)
        incomplete = ScreenSection([(ESSENTIAL, self._footer(shown).lines_above_list())])
        if self._run_answers:
            return [*self._opening(), news, *self._list_after_answers(shown), incomplete]

        parts = [news, *self._heading(), incomplete, *self._notices(only_errors=only_errors)]
        parts += self._recovery
        if shown:
            parts.append(ScreenSection([(EXPLANATION, [""])]))
        return [*parts, *self._entries().parts(shown), outages_part(self.model)]

    def _opening(self) -> list[ScreenSection]:
        """Returns the answers to the four questions. Empty if the run asks none."""
        if not self._run_answers:
            return []

        parts = answers_text.sections(self._run_answers)
        if is_nothing_broken(self.model, self._problems):
            parts.append(status(answers_text.NOTHING_BROKEN))
        return [*parts, ScreenSection([(EXPLANATION, [""])])]

    def _list_after_answers(self, shown: Sequence[TodoItem]) -> Iterator[ScreenSection]:
        """Yields the entries, and then the notices that the answers do not replace."""
        yield from self._heading()
        yield from self._entries().parts(shown)
        yield outages_part(self.model)

        yield ScreenSection([(EXPLANATION, [""])])
        yield from since_earlier(self.model, self.earlier)
        yield from accepted(self.exceptions)
        yield from Notices(self.model, self.arguments).after_answers(only_errors=bool(shown))

    def _notices(
        self, *, inconclusive_rows: int = 3, only_errors: bool = False
    ) -> Iterator[ScreenSection]:
        notices = Notices(self.model, self.arguments)
        yield from notices.warnings(inconclusive_rows=inconclusive_rows, only_errors=only_errors)
        yield from since_earlier(self.model, self.earlier)
        yield from accepted(self.exceptions)
        yield from notices.notes()

    def _answers(self) -> list[ScreenSection]:
        """Returns the answers of a what-if run, which take the place of the to-do list."""
        parts = [status(f"{self._headline()}.")]
        parts.append(standby_text.summary(standby_answers(self.model)))
        parts += answer_text.parts(self.model, ENTRY, self.arguments)
        parts.append(recovery_text.section(recovery_table(self.model)))
        parts.append(ScreenSection([(EXPLANATION, [""])]))
        if self.model.open_failures:
            parts.append(
                ScreenSection(
                    [(ESSENTIAL, [f"problems and remedies: k8sha findings{self.arguments}"])]
                )
            )

        # The answers already list the inconclusive findings.
        return [*parts, outages_part(self.model), *self._notices(inconclusive_rows=1)]

    def _heading(self) -> Iterator[ScreenSection]:
        """Yields the first lines. With one cluster, the number of problems is the only count."""
        model = self.model
        open_problems = _problems_of(item for item in self._items if not item.suggestion)
        is_one_cluster = len(model.shown_clusters) == 1 and bool(model.shown_clusters[0].name)
        if open_problems and is_one_cluster:
            count = plural(len(open_problems), "problem")
            yield status(f"{model.shown_clusters[0].label}: {count}, most urgent first")
        elif open_problems:
            yield status(f"{count_and_place(model, open_problems)}, most urgent first")
        else:
            yield status(f"{self._headline()}.")

        is_only_result = not self._items and not releases.were_tested(model)
        if model.has_several_clusters or (is_one_cluster and is_only_result):
            yield ScreenSection([(EXPLANATION, self._cluster_lines())])

    def _cluster_lines(self) -> list[str]:
        """Returns the totals of each cluster. If there are too many, the best ones share a line."""
        # Checks across clusters get a line only if they need attention.
        shown = [
            c
            for c in self.model.shown_clusters
            if c.name or c.totals.failed or c.totals.inconclusive
        ]
        rest = []
        if len(shown) > CLUSTERS:
            shown.sort(key=lambda cluster: (-cluster.totals.failed, -cluster.totals.inconclusive))
            rest = shown[CLUSTERS - 1 :]
            shown = shown[: CLUSTERS - 1]

        lines = [cut(c.label, 1, f": {judged_on(c)}") for c in shown]
        if rest:
            totals = Totals.of(result for cluster in rest for result in cluster.results)
            not_run = sum(cluster.unjudged for cluster in rest)
            lines.append(f"{len(rest)} other clusters: {judged(totals, not_run)}")
        return lines


def _problems_of(items: Iterable[TodoItem]) -> list[Problem]:
    return [problem for item in items for problem in item.problems]


def _longest(parts: Iterable[ScreenSection], priority: float = float("inf")) -> list[str]:
    """Returns the lines of the longest version of each part, up to a priority."""
    lines: list[str] = []
    for part in parts:
        versions = [version for rank, version in part.versions if rank <= priority]
        if versions:
            lines += versions[-1]
    return lines
