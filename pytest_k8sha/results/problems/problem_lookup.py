"""Finds the problems that an id on the command line refers to."""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from difflib import get_close_matches
from typing import TYPE_CHECKING

from pytest_k8sha.core.errors import UsageError
from pytest_k8sha.results.problems.entry_ids import entry_key

if TYPE_CHECKING:
    from pytest_k8sha.results.model import ReportModel
    from pytest_k8sha.results.problems import Problem, TodoItem


def matching(reference: str, problems: Iterable[Problem]) -> list[Problem]:
    """Returns the problems with this id, cause or entry, or with a finding of this id or check. Case is ignored.

    Of a combined problem that the reference does not name, it returns the parts that match.
    """
    wanted = reference.lower()
    matches = []
    for problem in problems:
        if wanted in map(str.lower, _names(problem)):
            matches.append(problem)
        else:
            matches += matching(reference, problem.parts)
    return matches


def requested_checks(model: ReportModel) -> set[str]:
    """Returns the checks that the user ran by id. Their suggestions are listed like problems."""
    runs = {run.id for run in model.runs if run.selected_by_id}
    return {result.name for result in model.results if result.run in runs}


def is_listed(entry: Problem | TodoItem, requested: set[str]) -> bool:
    """Whether it is listed by default: a problem always is, and a suggestion if one of its checks was requested."""
    return not entry.suggestion or not requested.isdisjoint(entry.checks)


def unknown(
    reference: str, problems: Sequence[Problem], *, kind: str, checks: Iterable[str] = ()
) -> UsageError:
    """Returns the error for an id that matches nothing. It suggests similar ids, and those of matching objects."""
    remedy = "`k8sha findings` lists the problems"
    if checks:
        remedy += ", `k8sha catalog` the checks"

    suggestions = _suggestions(reference.lower(), problems, checks)
    if suggestions:
        remedy = f"did you mean {' or '.join(suggestions[:3])}? {remedy}"
    return UsageError(kind, value=reference, remedy=remedy)


def _suggestions(text: str, problems: Sequence[Problem], checks: Iterable[str]) -> list[str]:
    """Returns the names that contain a text, then similar names, then the problems whose object contains it."""
    names = {check.lower(): check for check in checks}
    problems = [each for problem in problems for each in (problem, *problem.parts)]
    for problem in problems:
        names.update((name.lower(), name) for name in _names(problem))

    similar = [names[name] for name in get_close_matches(text, names, n=3)]
    if len(text) < 3:  # almost every name would contain it
        return similar

    containing = [names[name] for name in sorted(names) if text in name]
    by_object = [problem.id for problem in problems if text in problem.object.lower()]
    return list(dict.fromkeys([*containing, *similar, *by_object]))


def _names(problem: Problem) -> set[str]:
    """Returns every name by which a command can refer to a problem."""
    key = entry_key(problem)
    if problem.parts:
        return {problem.id, problem.cause, str(key), key.cause}

    return {
        problem.id,
        problem.cause,
        str(key),
        *([] if problem.add_on else [key.cause]),
        *problem.checks,
        *(finding.id for finding in problem.findings),
    }


def select(references: Sequence[str], everything: Sequence[Problem]) -> list[Problem]:
    """Returns the problems that the references name, or all, in their order. Raises `UsageError`."""
    ids: set[str] = set()
    for reference in references:
        matches = matching(reference, everything)
        if not matches:
            raise unknown(reference, everything, kind="the run has no such problem")
        ids.update(problem.id for problem in matches)

    selected = []
    for problem in everything:
        if not references or problem.id in ids:
            selected.append(problem)
        else:
            selected += [part for part in problem.parts if part.id in ids]
    return selected


def without_suggestions(
    problems: Sequence[Problem], references: Sequence[str], model: ReportModel
) -> list[Problem]:
    """Leaves out the suggestions that the user has not asked for.

    A check, whether it is a reference or was run by id, asks for all of its suggestions. A cause asks for them only if
    it has no problem, because the entry of its problems has the name of the cause.
    """
    checks = requested_checks(model) | {name.upper() for name in references}
    wanted = {p.id for p in problems if is_listed(p, checks)}
    for reference in references:
        matches = matching(reference, problems)
        if all(problem.suggestion for problem in matches):
            wanted.update(problem.id for problem in matches)

    return [problem for problem in problems if problem.id in wanted]
