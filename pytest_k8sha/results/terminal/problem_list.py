"""The output of `k8sha findings`: a line for each problem, and their counts."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from typing import TYPE_CHECKING

from pytest_k8sha.core.grouping import grouped
from pytest_k8sha.core.model import Verdict
from pytest_k8sha.core.text import one_line, plural
from pytest_k8sha.results.fixes.fix_text import replay_line, unresolved
from pytest_k8sha.results.model import PATCH_STATES
from pytest_k8sha.results.terminal.screen import cut, wrap

if TYPE_CHECKING:
    from pytest_k8sha.results.problems import Problem


def lines(problems: Sequence[Problem]) -> Iterator[str]:
    """Yields the problems by cause, and then the suggestions. Each is one line, so that grep finds it."""
    groups = grouped(((problem.cause, problem.suggestion), problem) for problem in problems)
    for group in groups.values():
        yield _heading(group)
        if all(problem.call for problem in group):
            yield from _search_lines(group)
        else:
            for problem in group:
                yield _problem_line(problem)
                yield from (f"  {_problem_line(part)}" for part in problem.parts)
        yield ""


def summary(shown: Sequence[Problem], hidden: dict[str, int], arguments: str) -> str:
    """Returns the line below the list, which counts the problems that are shown and hidden."""
    causes = {problem.cause for problem in shown}
    suggestions = sum(problem.suggestion for problem in shown)
    counts = [plural(len(shown) - suggestions, "problem")]
    if suggestions:
        counts.append(plural(suggestions, "suggestion"))

    counts.append(plural(len(causes), "cause"))
    if hidden["filtered"]:
        counts.append(f"{hidden['filtered']:,} hidden by the filters")
    if hidden["accepted"]:
        counts.append(f"{hidden['accepted']:,} accepted (--accepted lists them)")

    hint = f"; details: k8sha explain ID{arguments}" if shown else ""
    return ", ".join(counts) + hint


def _search_lines(group: list[Problem]) -> Iterator[str]:
    """Yields the problems of a fault search with their replay commands, and each remedy once."""
    for remedy, alike in grouped((problem.remedy, problem) for problem in group).items():
        for problem in alike:
            yield _problem_line(problem)
            yield f"            {replay_line(problem)}"
        yield from wrap(remedy, "  remedy: ")


def _heading(group: list[Problem]) -> str:
    checks: list[str] = []
    for problem in group:
        checks += problem.checks

    first = group[0]
    label = "suggestion" if first.suggestion else first.label
    return one_line(f"{first.cause}: {label} ({', '.join(dict.fromkeys(checks))})")


def _problem_line(problem: Problem) -> str:
    team = f"team {problem.team}" if problem.team else ""
    accepted = "accepted" if problem.accepted else ""
    purpose = (problem.purpose or "").replace("-", " ")
    caller = problem.object if problem.call else ""
    facts = (problem.cluster, caller, team, purpose, _patch_state(problem), accepted)
    notes = [note for note in facts if note]

    suffix = f" ({one_line(', '.join(notes))})" if notes else ""
    title = cut(problem.title, 3, suffix)
    return f"  {problem.id}  {problem.severity or 'unrated':<8}  {title}"


def _patch_state(problem: Problem) -> str:
    """Returns the label of a problem's patch, such as ``rehearsed partial patch``. Empty if it has no patch."""
    verdict = problem.rehearsal.verdict
    if verdict is Verdict.FAILED:
        return f"patch {PATCH_STATES[verdict]}"

    patch = ""
    if unresolved(problem):
        patch = "partial patch"
    elif problem.fix:
        patch = "patch"

    return patch if verdict is Verdict.NOT_EVALUATED else f"{PATCH_STATES[verdict]} {patch}"
