"""What a reader must know to trust the result of a run: a copy, a damaged record, a missing permission, leftovers."""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import dataclass
from typing import TYPE_CHECKING

from pytest_k8sha.core.catalogue.check_index import check_with
from pytest_k8sha.core.catalogue.tags import Tag
from pytest_k8sha.core.model import Verdict
from pytest_k8sha.core.text import plural
from pytest_k8sha.results import copies
from pytest_k8sha.results.dependencies import unobserved
from pytest_k8sha.results.labels import left_behind, listed
from pytest_k8sha.results.not_checked import gaps, missing_rights
from pytest_k8sha.results.not_checked.reasons import by_reason
from pytest_k8sha.results.rehearsals import answer
from pytest_k8sha.results.terminal import releases
from pytest_k8sha.results.terminal.priorities import ESSENTIAL, EXPLANATION, EXTRA, status
from pytest_k8sha.results.terminal.screen import ScreenSection, cut, first_sentences, wrap
from pytest_k8sha.results.threshold import is_open

if TYPE_CHECKING:
    from pytest_k8sha.results.model import ReportModel, Result

_UNREHEARSED = {"not-ready", "job-not-retried", "no-controller", "autoscaler-blocked"}
"""The codes of pods that a rehearsal skips although they need attention."""


@dataclass(frozen=True)
class Notices:
    """The notices about a run. ``arguments`` is added to each suggested command."""

    model: ReportModel
    arguments: str = ""

    def warnings(
        self, *, inconclusive_rows: int = 3, only_errors: bool = False
    ) -> Iterator[ScreenSection]:
        """Yields why the list of problems may be wrong or incomplete, and what was left behind.

        With ``only_errors``, an inconclusive check is named only if it did not run to its end.
        """
        yield from self._limits_of_run()
        rows = releases.finding_rows(self.model, default=inconclusive_rows)
        yield from self._inconclusive(rows, only_errors=only_errors)
        yield from self._not_evaluated()
        yield from self._not_rehearsed()
        yield from self._left_behind()

    def after_answers(self, *, only_errors: bool) -> Iterator[ScreenSection]:
        """Yields the notices that the four answers do not replace. They already say what was rehearsed."""
        if self.model.filter_notice:
            yield status(self.model.filter_notice)

        yield from self._failures_of_run()
        yield from self._inconclusive(2, only_errors=only_errors)
        yield from self._not_evaluated()
        yield from self._left_behind()
        yield from self.notes()

    def _left_behind(self) -> Iterator[ScreenSection]:
        leftovers = self.leftovers()
        if leftovers:
            further = len(leftovers) - 1
            rest = f" (and {further} more: see the report, or k8sha recover)" if further else ""
            yield status(leftovers[0], 3, suffix=rest)

    def notes(self) -> Iterator[ScreenSection]:
        """Yields the first note of the run, such as how the tenants were found."""
        notes = [note for note in self.model.notes if note != self.model.filter_notice]
        if not notes:
            return

        text = f"note: {notes[0]}"
        if notes[1:]:
            yield status(text, 4, suffix=f" (and {len(notes) - 1} more in the report)")
            return

        short = first_sentences(text, 2, " (see the report)")
        yield ScreenSection(
            [(ESSENTIAL, [cut(short, 1)]), (EXPLANATION, [short]), (EXTRA, [cut(text, 4)])]
        )

    def _limits_of_run(self) -> Iterator[ScreenSection]:
        """Yields what applies to all results: a filter, a copy, a damaged record, or a cluster that was not usable."""
        model = self.model
        for notice in (model.filter_notice, copies.notice(model)):
            if notice:
                yield status(notice)

        incomplete = [f"{name}: {m.gap_text}" for name, m in model.dependencies.items() if m.gaps]
        if incomplete:
            yield status(f"incomplete dependency map of {listed(incomplete, 2)}", 3)

        for dependencies in model.dependencies.values():
            for notice in unobserved.notices(dependencies):
                yield ScreenSection([(EXPLANATION, wrap(notice, limit=4))])

        yield from self._failures_of_run()

    def _failures_of_run(self) -> Iterator[ScreenSection]:
        model = self.model
        reasons = gaps.unreliable(model)
        if reasons:
            yield status(f"warning: {'; '.join(sorted(reasons, key=len))}", 3)

        unusable = [cluster for cluster in model.clusters if cluster.problem]
        if unusable:
            names = listed([cluster.label for cluster in unusable])
            count = plural(sum(cluster.unjudged for cluster in unusable), "check")
            yield status(f"could not use {names} ({count} not run): {unusable[0].problem}", 3)

    def _inconclusive(self, limit: int, *, only_errors: bool) -> Iterator[ScreenSection]:
        """Yields one line for the rehearsals that stopped, one for missing permissions, and one for the rest."""
        open_results = [result for result in self.model.results if is_open(result)]
        stopped = [r for r in open_results if r.check.startswith("AVL-WIF-") and not r.findings]
        if stopped:
            is_standby = stopped[0].check == check_with(Tag.STANDBY_REHEARSAL)
            subject = "the standby was" if is_standby else "losses and drains were"
            yield status(f"{subject} not rehearsed: {stopped[0].reason}", 3)

        permissions = missing_rights.permissions(self.model)
        if permissions:
            # The user's name can be long, so it comes after the permission.
            user, action, checks = permissions[0]
            text = f"missing permission: {action}, for {plural(checks, 'check')}, as {user}"
            rest = f"and {len(permissions) - 1} more; " if permissions[1:] else ""
            yield status(text, 3, suffix=f" ({rest}{missing_rights.remedy(action)})")

        others = [
            r for r in open_results if r not in stopped and not missing_rights.missing_right(r)
        ]
        if only_errors:
            others = [result for result in others if not result.ran_to_end]
        if others:
            first = others[0]
            where = f" on {first.cluster}" if first.cluster else ""
            more = _and_more(len(others) - 1)
            if more and only_errors:  # another line counts all inconclusive checks
                more = f" (and {len(others) - 1:,} more that could not finish)"

            subject = f"{first.name}{where}{more}"
            yield status(f"inconclusive: {subject}: {missing_rights.open_question(first)}", limit)

    def _not_evaluated(self) -> Iterator[ScreenSection]:
        """Yields the first five reasons why an expected verdict is missing. Only the first always gets a row."""
        for number, (reason, results) in enumerate(
            by_reason(self._unexpectedly_not_evaluated())[:5]
        ):
            names = list(dict.fromkeys(result.name for result in results))
            text = f"not evaluated: {listed(names, 2)}: {reason}"
            if number == 0:
                yield status(text, 3)
            else:
                yield ScreenSection([(EXPLANATION, [cut(text, 3)])])

    def _not_rehearsed(self) -> Iterator[ScreenSection]:
        """Yields a line for the pods that a rehearsal skipped although they need attention."""
        if answer.is_whole_run(self.model):  # its answer lists them
            return

        reasons: dict[str, str] = {}
        for result in self.model.results:
            if result.check.startswith("AVL-WIF-"):
                skipped = result.with_verdict(Verdict.NOT_EVALUATED)
                reasons.update((f.subject, f.seen) for f in skipped if f.code in _UNREHEARSED)

        if reasons:
            subject, reason = next(iter(reasons.items()))
            yield status(f"not rehearsed: {subject}{_and_more(len(reasons) - 1)}: {reason}")

    def _unexpectedly_not_evaluated(self) -> list[Result]:
        """Returns the results that were not evaluated although the user expects a verdict: all if nothing was
        evaluated, else the tests that were selected by id, and the user's ordinary tests."""
        results = self.model.with_verdict(Verdict.NOT_EVALUATED)
        if not self.model.totals.rated:
            return results
        if releases.were_tested(self.model):
            # The paragraph of each release says what was not tested.
            results = [result for result in results if not result.check.startswith("AVL-REL-")]

        if answer.is_whole_run(self.model):
            # The rehearsal of a standby runs on every cluster, and a primary is not expected to be one.
            results = [r for r in results if r.check != check_with(Tag.STANDBY_REHEARSAL)]

        selected = {name for run in self.model.runs for name in run.selected_tests if name}
        return [r for r in results if not r.check or _test_name(r.current_nodeid) in selected]

    def leftovers(self) -> list[str]:
        """Returns a line for each object that the run could not remove."""
        return [left_behind(t.what, t.cluster, t.problem, t.remedy) for t in self.model.teardowns]


def _and_more(count: int) -> str:
    return f" (and {count:,} more)" if count else ""


def _test_name(nodeid: str) -> str:
    """Returns ``test_x`` for ``test_a.py::test_x[east]``. Empty if the text names no test."""
    return nodeid.partition("::")[2].partition("[")[0]
