"""Applies exceptions to a report: marks the accepted findings, and lists the expired and unused exceptions."""

from __future__ import annotations

from dataclasses import dataclass, field, replace
from itertools import chain
from typing import TYPE_CHECKING

from pytest_k8sha.core import clock
from pytest_k8sha.core.model import Verdict
from pytest_k8sha.results.exceptions.matching import covering, covering_its_cause
from pytest_k8sha.results.exceptions.unused import why_unused
from pytest_k8sha.results.findings import (
    Offender,
    foreign_clusters,
    inconclusive_subjects,
    of_result,
)
from pytest_k8sha.results.problems import Problem, object_problems
from pytest_k8sha.results.problems.combining import combine_problems

if TYPE_CHECKING:
    from datetime import date

    from pytest_k8sha.results.exceptions.rules import Rule
    from pytest_k8sha.results.model import ReportModel, Result


@dataclass
class Exceptions:
    """The result of applying an exceptions file to a report."""

    path: str
    accepted: list[tuple[Offender, Rule]] = field(default_factory=list)
    expired: list[tuple[Offender, Rule]] = field(default_factory=list)
    """These findings fail again."""
    unused: list[tuple[Rule, str]] = field(default_factory=list)
    """Exceptions that cover no finding, with the reason."""
    problems: int = 0
    """How many problems and suggestions are accepted with all of their findings."""
    suggestions: int = 0
    """How many of those are suggestions."""


@dataclass
class _Subject:
    """A failed or inconclusive finding, with its position among the findings of its result."""

    position: int
    offender: Offender
    problem: Problem | None
    matches: list[Rule]
    """The exceptions that cover it. The date of the first one applies."""


def apply(
    model: ReportModel, rules: list[Rule], path: str = "", today: date | None = None
) -> Exceptions:
    """Marks the accepted findings of a model. Call it before reading anything else from the model."""
    outcome = Exceptions(path)
    if not rules:
        return outcome

    today = today or clock.wall().date()
    uids = {cluster.name: cluster.uids for cluster in model.clusters}
    applicable = [rule for rule in rules if not rule.uid or uids.get(rule.cluster) == (rule.uid,)]
    # A copy, so that the model caches no totals yet.
    every = object_problems(replace(model))

    used: set[int] = set()
    by_result = _match(model, applicable, every, today)
    for result, subjects in zip(model.results, by_result, strict=True):
        _mark(result, subjects, outcome, today)
        for subject in subjects:
            used.update(id(rule) for rule in subject.matches)

    accepted = {offender.id for offender, _ in outcome.accepted}
    for problem in combine_problems(every, model):
        if not problem.omitted and all(offender.id in accepted for offender in problem.findings):
            outcome.problems += 1
            outcome.suggestions += problem.suggestion

    for rule in rules:
        if id(rule) not in used:
            reason = why_unused(rule, model, every, applicable)
            if reason:
                outcome.unused.append((rule, reason))
    return outcome


def _match(
    model: ReportModel, rules: list[Rule], every: list[Problem], today: date
) -> list[list[_Subject]]:
    """Returns the subjects of each result, with the exceptions that cover them."""
    foreign = foreign_clusters(model)
    problem_of = {offender.id: problem for problem in every for offender in problem.findings}

    by_result = []
    direct_matches: dict[str, list[Rule]] = {}
    for result in model.results:
        is_foreign = result.cluster in foreign
        key = result.name, result.cluster
        candidates = [rule for rule in rules if rule.problem or (rule.check, rule.cluster) == key]
        peers = _offenders(result, foreign=is_foreign)

        subjects = []
        for position, offender in peers.items():
            problem = problem_of.get(offender.id)
            matches = covering(
                candidates, offender, problem, peers.values(), today, foreign=is_foreign
            )
            direct_matches[offender.id] = matches
            subjects.append(_Subject(position, offender, problem, matches))
        by_result.append(subjects)

    # This needs all direct matches: the exception for one check also covers the symptoms that other checks report.
    for subject in chain.from_iterable(by_result):
        problem = subject.problem
        if problem and not subject.matches:
            subject.matches = covering_its_cause(
                subject.offender, problem.cause, problem.findings, direct_matches
            )
    return by_result


def _mark(result: Result, subjects: list[_Subject], outcome: Exceptions, today: date) -> None:
    """Sets ``accepted`` on the findings of a result, and adds them to the accepted or the expired ones."""
    findings = list(result.findings)
    for subject in subjects:
        accepted = ""
        if subject.matches:
            rule = subject.matches[0]
            if rule.until >= today:
                accepted = str(rule)
                outcome.accepted.append((subject.offender, rule))
            else:
                outcome.expired.append((subject.offender, rule))

        # This also removes a mark that other exceptions left on the model.
        if accepted or subject.offender.accepted:
            findings[subject.position] = replace(findings[subject.position], accepted=accepted)
    result.findings = tuple(findings)


def _offenders(result: Result, *, foreign: bool) -> dict[int, Offender]:
    """Returns the failed and inconclusive subjects of a result, by their position among its findings."""
    positions = [
        n for n, finding in enumerate(result.findings) if finding.verdict is Verdict.FAILED
    ]
    failed = dict(zip(positions, of_result(result, foreign=foreign), strict=False))
    return failed | inconclusive_subjects(result, foreign=foreign)
