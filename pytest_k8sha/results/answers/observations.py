"""What a run found, and what it left open, in the form that the rules of all questions need."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field, replace
from typing import TYPE_CHECKING, Any

from pytest_k8sha.core.catalogue.check_index import check_with, prefixes_of
from pytest_k8sha.core.model import Impact, Purpose, Verdict
from pytest_k8sha.core.text_subjects import without_scenario_count
from pytest_k8sha.core.verdicts.judge import CONTROL
from pytest_k8sha.results.answers.model import Basis, RunAnswer, ShortAnswer, not_known
from pytest_k8sha.results.copies import REHEARSALS
from pytest_k8sha.results.not_checked.missing_rights import missing_right
from pytest_k8sha.results.not_checked.open_results import is_open
from pytest_k8sha.results.problems.titles import title_without

if TYPE_CHECKING:
    from pytest_k8sha.core.catalogue.tags import Tag
    from pytest_k8sha.results.findings import Offender
    from pytest_k8sha.results.model import Result
    from pytest_k8sha.results.problems import Problem
    from pytest_k8sha.results.recovery.entry import DataEntry


@dataclass(frozen=True)
class RunObservations:
    """The observations about one cluster, or about all. Methods take the tags of checks, or prefixes of their ids."""

    results: Sequence[Result]
    ranked: Sequence[Problem]
    """The problems and suggestions of single objects, the most urgent first. Accepted ones are included."""
    facts: Mapping[str, Any] = field(default_factory=dict)
    data: Sequence[DataEntry] = ()

    def results_of(self, *checks: str) -> list[Result]:
        prefixes = prefixes_of(*checks)
        return [result for result in self.results if result.check.startswith(prefixes)]

    def was_evaluated(self, *checks: str) -> bool:
        return any(r.verdict is not Verdict.NOT_EVALUATED for r in self.results_of(*checks))

    def problems_of(self, *checks: str) -> list[Problem]:
        """Returns the problems that one of the checks found, without suggestions."""
        prefixes = prefixes_of(*checks)
        problems = [problem for problem in self.ranked if not problem.suggestion]
        return [p for p in problems if any(f.check.startswith(prefixes) for f in p.findings)]

    def failures_of(self, *checks: str) -> list[Offender]:
        """Returns the failed findings of the checks, the most urgent first."""
        prefixes = prefixes_of(*checks)
        return [f for p in self.ranked for f in p.findings if f.check.startswith(prefixes)]

    def broken_databases(self) -> list[Problem]:
        """Returns the problems of databases with a member that does not run now."""
        return [p for p in self.problems_of("AVL-RUN-") if p.purpose is Purpose.DATABASE]

    def measured(self, check: str, name: str) -> float | str | None:
        """Returns the value of a measure of a check. None if it was not recorded."""
        measures = [measure for result in self.results_of(check) for measure in result.measures]
        return next((measure.value for measure in measures if measure.name == name), None)

    def from_finding(self, short: ShortAnswer, finding: Offender) -> RunAnswer:
        quote = without_scenario_count(finding.seen)
        is_accepted = bool(finding.accepted)
        return RunAnswer(short, finding.subject, self._basis(finding), is_accepted, quote=quote)

    def from_problem(self, short: ShortAnswer, problem: Problem) -> RunAnswer:
        """Returns an answer with the title, which names only the type of a problem, and the reason of its cause."""
        finding = problem.findings[0]
        answer = self.from_finding(short, finding)

        statement = title_without(problem.title, answer.quote)
        if answer.quote and finding.subject not in {"", problem.object}:
            statement += f"; {finding.subject}"
        return replace(answer, statement=statement, is_accepted=problem.accepted)

    def doubt_from(self, problem: Problem, unknown: str) -> RunAnswer:
        """Returns "not known" because of a problem. ``unknown`` says what it leaves open: ``whether …``."""
        return replace(self.from_problem(ShortAnswer.NOT_KNOWN, problem), doubt=unknown)

    def unless_evaluated(self, topic: str, *checks: Tag) -> Iterator[RunAnswer]:
        """Yields "not known" if none of the checks was evaluated. ``topic`` says what is then missing."""
        if self.was_evaluated(*checks):
            return

        results = self.results_of(checks[0]) or self.results_of(*checks)
        reason = results[0].reason if results else f"{check_with(checks[0])} did not run"
        yield not_known(f"{topic}: {reason}")

    def _basis(self, finding: Offender) -> Basis:
        results = self.results_of(finding.check)
        return next((basis_of(r) for r in results if r.cluster == finding.cluster), Basis.NONE)


def basis_of(result: Result) -> Basis:
    if result.check.startswith(REHEARSALS):
        return Basis.REHEARSED
    if result.impact in {"", str(Impact.OBSERVE)}:
        return Basis.CONFIGURATION
    return Basis.REHEARSED if result.on_copy else Basis.MEASURED


def undecided(results: Iterable[Result]) -> Iterator[RunAnswer]:
    """Yields "not known" for each result that may hide a failure, even if an exception accepts that."""
    for result in results:
        findings = result.with_verdict(Verdict.INCONCLUSIVE)
        if findings:
            # A failed positive control has no subject that a reader knows.
            subject = "" if findings[0].subject == CONTROL else findings[0].subject
            yield not_known(subject, basis_of(result), quote=findings[0].seen)
        elif is_open(result):
            reason = missing_right(result) or result.unfinished or result.reason
            yield not_known(f"{result.check} has no verdict: {reason}")
        elif result.partly_kept:
            yield not_known(f"the record omits some findings of {result.check}")
