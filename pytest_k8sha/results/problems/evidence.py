"""Decides whether the findings of one object and cause are a problem, or only a suggestion.

A problem has a consequence on this cluster: a check measured it, a rehearsal showed it, or it follows for certain from
the objects. A good practice without such a consequence is a suggestion. Three things can make a finding one: its rule
says so, its cause is a matter of hygiene, or the table of causes marks the cause with the key ``suggestion``.
"""

from __future__ import annotations

from typing import TYPE_CHECKING

from pytest_k8sha.core.model import Impact
from pytest_k8sha.results.problems.cause_table import FALLBACK_PREFIX, Cause
from pytest_k8sha.results.problems.model import Consequence

if TYPE_CHECKING:
    from pytest_k8sha.results.problems.classification import CauseGroup, ClassifiedFinding

_READ_ONLY = {"", str(Impact.OBSERVE)}
"""The impacts of checks that only read. A result of the linter has none."""


def has_consequence(root: CauseGroup, *, is_critical: bool) -> bool:
    """Returns whether a cause or one of its symptoms has a consequence.

    ``is_critical`` says whether the object is the cluster DNS, an entry point, a database or the backend of a route.
    """
    _, *symptoms = root.with_symptoms()
    if root.is_harmless:
        # What always follows from a harmless cause is harmless too. A symptom with a title of its own goes beyond it,
        # such as a volume that ties a deliberate single replica to one zone.
        symptoms = [symptom for symptom in symptoms if symptom.cause.name in root.cause.title_with]

    return any(
        _shows_consequence(group.cause, member, is_critical=is_critical)
        for group in (root, *symptoms)
        for member in group.members
    )


def _shows_consequence(cause: Cause, member: ClassifiedFinding, *, is_critical: bool) -> bool:
    finding = member.finding
    if finding.suggestion:
        return False

    # A check that acts on the cluster has measured the consequence.
    if member.result.impact not in _READ_ONLY:
        return True

    # Nothing is known about the check of a user that declares no cause, so its failure must not be hidden.
    if cause.name.startswith(FALLBACK_PREFIX):
        return True

    if cause.consequence is Consequence.HYGIENE:
        return False
    if not cause.suggestion or finding.code.partition(":")[0] in cause.certain_codes:
        return True
    return cause.suggestion == "unless-critical" and is_critical
