"""Orders problems by what they stop, and combines them into the entries of the to-do list."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterable, Sequence

from pytest_k8sha.core.model import Purpose
from pytest_k8sha.reports.copies import REHEARSALS
from pytest_k8sha.reports.dependencies.text import depend_on
from pytest_k8sha.reports.labels import plural
from pytest_k8sha.reports.model import severity_rank
from pytest_k8sha.reports.problems.cause_table import cause_named
from pytest_k8sha.reports.problems.model import Consequence, Problem, TodoItem
from pytest_k8sha.reports.problems.titles import omission, title

_PURPOSES = [*Purpose, None]
_OUTAGES = {
    Purpose.DNS: "no pod can resolve names",
    Purpose.ENTRY_POINT: "requests from outside the cluster fail",
    Purpose.DATABASE: "clients cannot reach the data",
    Purpose.EPHEMERAL_DATABASE: "there is no persistent volume, so any data is lost",
}


def todo_list(selected: Iterable[Problem]) -> list[TodoItem]:
    """Returns the entries for the problems that are not accepted, most urgent first."""
    groups: dict[tuple[str, ...], list[Problem]] = {}
    for problem in sorted(selected, key=urgency):
        if not problem.accepted:
            groups.setdefault(problem.entry, []).append(problem)

    prefixes = Counter(key[:length] for key in groups for length in range(1, len(key) + 1))
    entries = []
    for key, group in groups.items():
        if group[0].add_on:
            entries.append(_add_on_entry(".".join(key), group))
        else:
            length = next(
                length for length in range(1, len(key) + 1) if prefixes[key[:length]] == 1
            )
            entries.append(_entry(".".join(key[:length]), group))

    return sorted(
        entries, key=lambda entry: (_rank(entry.problems[0]), -len(entry.problems), entry.id)
    )


def urgency(problem: Problem) -> tuple[tuple[int, ...], int, str, str, str]:
    """The sort key of a problem."""
    return _rank(problem), -len(problem.findings), problem.object, problem.cluster, problem.cause


def _rank(problem: Problem) -> tuple[int, ...]:
    if problem.add_on:
        return (len(_PURPOSES) + 1,)

    cause = cause_named(problem.cause)
    is_local = not (cause and (cause.cluster_wide or cause.object == "cluster"))
    stays_down = any(
        f.check.startswith(REHEARSALS) and f.code != "replicas-colocated" for f in problem.findings
    )
    tier = _PURPOSES.index(problem.purpose) + problem.minor
    return (
        tier,
        problem.consequence,
        not stays_down,
        -severity_rank(problem.severity),
        is_local,
        -len(problem.dependents),
    )


def _entry(name: str, group: Sequence[Problem]) -> TodoItem:
    first = group[0]
    cause = cause_named(group[0].cause)
    text = first.title
    remedy = first.remedy
    if group[1:]:
        template = cause.title_with.get(first.variant, cause.title) if cause else ""
        template = template or f"{{object}} {{fails|fail}} {first.checks[0]}"
        text = title(
            template,
            list({problem.object: problem.ref or problem.object for problem in group}.values()),
        )
        clusters = {
            problem.cluster for problem in group if problem.object != f"Cluster {problem.cluster}"
        }
        text += f" ({len(clusters)} clusters)" if len(clusters) > 1 else ""
        text += omission(sum(problem.omitted for problem in group))
    if any(problem.remedy != remedy for problem in group):
        remedy = cause.remedy if cause else ""
    if cause and first.purpose and (event := cause.stops.get(first.variant)):
        text += f": {_OUTAGES[first.purpose]} {event}"
    if not first.minor and (
        dependents := list(dict.fromkeys(name for p in group for name in p.dependents))
    ):
        with_dependents = {problem.object for problem in group if problem.dependents}
        pronoun = (
            "them"
            if len(with_dependents) > 1
            else with_dependents.pop().partition(" ")[2]
            if group[1:]
            else "it"
        )
        text += f"; {depend_on(dependents, pronoun)}"

    return TodoItem(first.cause, text, remedy, tuple(group), name)


def _add_on_entry(name: str, group: Sequence[Problem]) -> TodoItem:
    group = sorted(
        group, key=lambda problem: (problem.consequence is Consequence.HYGIENE, problem.cause)
    )
    text = f"The add-on in namespace {group[0].add_on} has {plural(len(group), 'minor problem')}"
    return TodoItem(group[0].cause, text, "", tuple(group), name)
