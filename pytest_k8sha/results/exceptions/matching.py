"""Finds the exceptions that cover a finding: its own, those of its problem, and broader ones."""

from __future__ import annotations

from collections.abc import Iterable, Mapping, Sequence
from typing import TYPE_CHECKING

from pytest_k8sha.results.findings import INCONCLUSIVE, Offender
from pytest_k8sha.results.problems import symptoms
from pytest_k8sha.results.tracking import narrowing

if TYPE_CHECKING:
    from datetime import date

    from pytest_k8sha.core.access.claims import Claim
    from pytest_k8sha.results.exceptions.rules import KnownProblem, Rule


def covering(
    rules: Sequence[Rule],
    offender: Offender,
    problem: KnownProblem | None,
    peers: Iterable[Offender],
    today: date,
    *,
    foreign: bool,
) -> list[Rule]:
    """Returns the exceptions that cover a finding, expired or not. The date of the first one applies. ``peers`` are the
    findings of the same check, cluster and run."""
    rules = [rule for rule in rules if not rule.versions or rule.has_versions_of(offender)]
    if problem and not problem.suggestion:
        rules = [rule for rule in rules if not rule.only_suggestions]

    # An exception for a problem can list findings. Each is matched on its own, and stands for the whole exception.
    parts: list[tuple[Rule, Rule]] = []
    for rule in rules:
        parts += [(part, rule) for part in rule.for_findings(offender)]

    matches = [rule for part, rule in parts if part.covers(offender, foreign=foreign)]
    if problem and symptoms.is_implied(offender, problem.cause):
        matches += [rule for rule in rules if rule.implies(problem, offender)]
    matches.sort(key=lambda rule: rule.until, reverse=True)

    is_accepted = bool(matches) and matches[0].until >= today
    if is_accepted or offender.code in {"", INCONCLUSIVE}:
        return matches

    claims = []
    for part, rule in parts:
        claims += [(claim, rule) for claim in part.claims(offender, foreign=foreign)]

    # These cover the finding only together, so the one that ends first applies.
    broader = _broader(offender, peers, claims, today)
    return sorted(broader, key=lambda rule: rule.until) + matches


def _broader(
    offender: Offender,
    findings: Iterable[Offender],
    claims: list[tuple[Claim, Rule]],
    today: date,
) -> list[Rule]:
    """Returns the exceptions that together cover a narrowed finding; expired ones only if the others do not suffice."""
    if not claims:
        return []

    holder = offender.claim.holder
    current = [other.claim for other in findings if other.claim.holder == holder]
    unexpired = [(claim, rule) for claim, rule in claims if rule.until >= today]
    for usable in (unexpired, claims):
        broader = narrowing.covering(offender.claim, [claim for claim, _ in usable], current)
        if broader:
            return [rule for claim, rule in usable if claim in broader]
    return []


def covering_its_cause(
    offender: Offender, cause: str, findings: Iterable[Offender], matches: Mapping[str, list[Rule]]
) -> list[Rule]:
    """Returns the exceptions of the findings that ``offender`` only repeats, the one that ends last first.

    ``cause`` and ``findings`` are those of its problem, and ``matches`` has the exceptions of each finding by id.
    So the exception for a finding still holds when a further check reports the same problem.
    """
    covered = [finding for finding in findings if matches.get(finding.id)]
    if not covered:
        return []

    rules = [matches[original.id][0] for original in symptoms.repeated(offender, cause, covered)]
    return sorted(rules, key=lambda rule: rule.until, reverse=True)
