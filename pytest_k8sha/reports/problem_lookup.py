"""Finds the problems that an id on the command line refers to."""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from difflib import get_close_matches
from typing import TYPE_CHECKING

from pytest_k8sha.core.errors import UsageError

if TYPE_CHECKING:
    from pytest_k8sha.reports.problems import Problem


def matching(reference: str, problems: Iterable[Problem]) -> list[Problem]:
    """Returns the problems with this id, cause or entry, or with a finding of this id or check. Case is ignored."""
    return [
        problem
        for problem in problems
        if reference.lower() in {name.lower() for name in _names(problem)}
    ]


def unknown(
    reference: str, problems: Sequence[Problem], *, kind: str, checks: Iterable[str] = ()
) -> UsageError:
    """Returns the error for an id that matches nothing. It suggests similar ids, and those of matching objects."""
    names = {
        name.lower(): name
        for name in (*checks, *(name for problem in problems for name in _names(problem)))
    }
    text = reference.lower()
    close = [name for name in sorted(names) if len(text) >= 3 and text in name]
    close += get_close_matches(text, names, n=3)
    suggestions = [names[name] for name in close]
    suggestions += [
        problem.id for problem in problems if len(text) >= 3 and text in problem.object.lower()
    ]
    hint = (
        f"did you mean {' or '.join(list(dict.fromkeys(suggestions))[:3])}? " if suggestions else ""
    )
    listing = "`k8sha findings` lists the problems" + (
        ", `k8sha catalog` the checks" if checks else ""
    )
    return UsageError(kind, value=reference, remedy=hint + listing)


def _names(problem: Problem) -> set[str]:
    entries = (".".join(problem.entry[:length]) for length in (2, 3))
    return {
        problem.id,
        problem.cause,
        *entries,
        *problem.checks,
        *(finding.id for finding in problem.findings),
    }
