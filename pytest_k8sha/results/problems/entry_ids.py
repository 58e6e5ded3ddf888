"""Assigns each problem to an entry of the to-do list, and names the entries.

One cause is one entry. Only a variant of the cause that needs another remedy has an entry of its own, such as a single
replica that a volume ties to one zone. Suggestions never share an entry with problems. Each failed test and each
failed drill has its own entry, since nothing says that two of them have the same cause.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Collection
from typing import TYPE_CHECKING, NamedTuple

from pytest_k8sha.core.model import Purpose
from pytest_k8sha.results.findings import identify
from pytest_k8sha.results.problems.cause_table import FAILED_DRILL, FAILED_TEST, cause_named

if TYPE_CHECKING:
    from pytest_k8sha.results.problems.model import Problem

_DATABASES = {Purpose.DATABASE, Purpose.EPHEMERAL_DATABASE}


class EntryKey(NamedTuple):
    """What the problems of one entry have in common."""

    cause: str
    variant: str
    is_suggestion: bool

    def __str__(self) -> str:
        """The full id of the entry."""
        return f"{self.cause}.{self.variant}"


def entry_key(problem: Problem) -> EntryKey:
    """Returns the key of the entry that lists a problem."""
    if problem.add_on:
        return EntryKey("add-on", problem.add_on, is_suggestion=True)

    if problem.suggestion:
        variant = f"{problem.variant}-suggestions" if problem.variant else "suggestions"
        return EntryKey(problem.cause, variant, is_suggestion=True)

    if problem.cause in {FAILED_TEST.name, FAILED_DRILL.name}:
        # The parameters of a test, such as its clusters, share the entry.
        function = problem.object.partition("[")[0]
        return EntryKey(problem.cause, identify("", "", function, "")[:8], is_suggestion=False)

    cause = cause_named(problem.cause)
    variant = problem.variant

    # Replicas that share a node are one entry, whether or not their workloads also lack a spread constraint.
    symptom = cause_named(variant)
    if cause and symptom and cause.takes_title_of(symptom):
        cause = symptom
        variant = ""

    name = cause.name if cause else problem.cause
    ids = cause.entry_ids if cause else {}
    if not variant and problem.purpose in _DATABASES and problem.purpose in ids:
        variant = problem.purpose
    return EntryKey(name, ids.get(variant, variant or "general"), is_suggestion=False)


def entry_ids(keys: Collection[EntryKey]) -> dict[EntryKey, str]:
    """Returns the id of each entry. That is the name of its cause, unless the name would be ambiguous."""
    all_entries = Counter(key.cause for key in keys)
    problem_entries = Counter(key.cause for key in keys if not key.is_suggestion)

    ids = {}
    for key in keys:
        counts = all_entries if key.is_suggestion else problem_entries
        needs_variant = counts[key.cause] > 1 or key.cause == "add-on"
        ids[key] = str(key) if needs_variant else key.cause
    return ids
