"""Selects problems and results by cluster, check, severity, consequence and text."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass
from difflib import get_close_matches
from typing import TYPE_CHECKING

from pytest_k8sha.core.errors import UsageError
from pytest_k8sha.results.model import ReportModel, Result, severity_rank

if TYPE_CHECKING:
    from pytest_k8sha.results.problems.model import Problem


@dataclass(frozen=True)
class Filters:
    """The options that narrow the list. One that is empty matches everything."""

    clusters: list[str]
    prefixes: tuple[str, ...]
    severity: str
    consequences: tuple[str, ...]
    search: str

    @property
    def selects_suggestions(self) -> bool:
        return bool(self.prefixes) or "hygiene" in self.consequences

    def match_result(self, result: Result) -> bool:
        return self._match(result.cluster, [result.name], result.severity)

    def match_problem(self, problem: Problem) -> bool:
        if not self._match(problem.cluster, problem.checks, problem.severity):
            return False
        if self.consequences and problem.consequence.name.lower() not in self.consequences:
            return False
        return _contains(problem, self.search)

    def _match(self, cluster: str, checks: Sequence[str], severity: str) -> bool:
        if self.clusters and cluster not in self.clusters:
            return False
        if self.prefixes and not any(name.upper().startswith(self.prefixes) for name in checks):
            return False
        if not severity:  # an unrated one could have any severity
            return True
        return severity_rank(severity) >= severity_rank(self.severity)


def validate_prefixes(prefixes: Sequence[str], model: ReportModel) -> None:
    """Raises `UsageError` for a check that is not in the run, since an empty list would look like a pass."""
    names = sorted({result.name.upper() for result in (*model.results, *model.absent)})
    for prefix in prefixes:
        if any(name.startswith(prefix) for name in names):
            continue

        similar = get_close_matches(prefix, names, n=1)
        hint = f"did you mean {similar[0]}? " if similar else ""
        raise UsageError(
            "the run has no such check", value=prefix, remedy=f"{hint}`k8sha catalog` lists them"
        )


def _contains(problem: Problem, search: str) -> bool:
    """Whether each word of ``search`` occurs in some text of the problem, in any case."""
    texts = [
        problem.id,
        problem.cause,
        problem.title,
        problem.object,
        problem.remedy,
        problem.team,
        problem.cluster,
    ]
    texts += [f"{finding.check} {finding.subject} {finding.seen}" for finding in problem.findings]
    text = " ".join(texts).lower()
    return all(term in text for term in search.lower().split())
