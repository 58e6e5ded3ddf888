"""Orders problems by what they stop, and combines them into the entries of the to-do list."""

from __future__ import annotations

from collections.abc import Iterable, Sequence

from pytest_k8sha.core.grouping import grouped
from pytest_k8sha.core.model import ObjectRef, Purpose
from pytest_k8sha.reports.copies import REHEARSALS
from pytest_k8sha.reports.dependencies.text import depend_on
from pytest_k8sha.reports.labels import plural
from pytest_k8sha.reports.model import severity_rank
from pytest_k8sha.reports.problems.cause_table import SEARCH_CAUSES, Cause, cause_named
from pytest_k8sha.reports.problems.entry_ids import entry_ids, entry_key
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
    """Returns the entries for the problems that are not accepted, most urgent first, and then for the suggestions."""
    unaccepted = [problem for problem in sorted(selected, key=urgency) if not problem.accepted]
    groups = grouped((entry_key(problem), problem) for problem in unaccepted)

    entries = []
    for key, name in entry_ids(groups).items():
        group = groups[key]
        entries.append(_add_on_entry(name, group) if group[0].add_on else _entry(name, group))

    entries.sort(key=lambda entry: (_rank(entry.problems[0]), -len(entry.problems), entry.id))
    return entries


def urgency(problem: Problem) -> tuple[tuple[int, ...], int, str, str, str]:
    """The sort key of a problem."""
    return _rank(problem), -len(problem.findings), problem.object, problem.cluster, problem.cause


def _rank(problem: Problem) -> tuple[int, ...]:
    """Returns the urgency of a problem as a sort key.

    First come the problems that stop DNS, an entry point or a database, then the other urgent ones, the minor ones,
    the suggestions, and those about add-ons. Within each of these tiers the consequence decides, then whether a
    rehearsal showed the outage, the severity, whether the whole cluster is affected, and the number of dependents.
    """
    if problem.add_on:
        return (len(_PURPOSES) + 2,)

    cause = cause_named(problem.cause)
    is_local = not (cause and (cause.cluster_wide or cause.object == "cluster"))
    stays_down = any(
        f.check.startswith(REHEARSALS) and f.code != "replicas-colocated" for f in problem.findings
    )
    tier = _PURPOSES.index(problem.purpose) + problem.minor + problem.suggestion
    return (
        tier,
        problem.consequence,
        problem.is_running_out,
        not stays_down,
        -severity_rank(problem.severity),
        is_local,
        -len(problem.dependents),
    )


def _entry(name: str, group: Sequence[Problem]) -> TodoItem:
    """Returns the entry for problems that are alike. ``name`` becomes its id."""
    first = group[0]
    cause = cause_named(first.cause)

    text = _shared_title(group, cause) if len(group) > 1 else first.title
    event = cause.stops.get(first.variant) if cause else None
    if first.purpose and event:
        text += f": {_OUTAGES[first.purpose]} {event}"
    if not first.minor:
        text += _dependents_clause(group)

    remedy = first.remedy
    if any(problem.remedy != remedy for problem in group):
        remedy = cause.remedy_with.get(first.variant, cause.remedy) if cause else ""
    return TodoItem(first.cause, text, remedy, tuple(group), name)


def _shared_title(group: Sequence[Problem], cause: Cause | None) -> str:
    """Returns the title for several problems: it names the first objects, and counts the others."""
    first = group[0]
    template = cause.title_with.get(first.variant, cause.title) if cause else ""
    # A user's own check may declare a cause with the same name as one of a fault search.
    if not template or (cause in SEARCH_CAUSES.values() and not first.call):
        template = f"{{object}} {{fails|fail}} {first.checks[0]}"

    objects = {problem.object: problem.ref or problem.object for problem in group}
    if first.call:
        calls = [problem.call or problem.object for problem in group]
        objects = {call: ObjectRef.for_name(call) for call in calls}
    text = title(template, list(objects.values()))

    # If the object is the cluster, the title names it already.
    clusters = {p.cluster for p in group if p.object != f"Cluster {p.cluster}"}
    if len(clusters) > 1:
        text += f" ({len(clusters)} clusters)"
    return text + omission(sum(problem.omitted for problem in group))


def _dependents_clause(group: Sequence[Problem]) -> str:
    """Returns the end of a title that says what depends on the objects. Empty if nothing does."""
    dependents = list(dict.fromkeys(name for problem in group for name in problem.dependents))
    if not dependents:
        return ""

    objects = {problem.object for problem in group if problem.dependents}
    if len(objects) > 1:
        target = "them"
    elif len(group) > 1:  # the title names several objects, so "it" would be ambiguous
        target = objects.pop().partition(" ")[2]
    else:
        target = "it"
    return f"; {depend_on(dependents, target)}"


def _add_on_entry(name: str, group: Sequence[Problem]) -> TodoItem:
    """Returns the one entry for the suggestions about an add-on."""
    group = sorted(
        group, key=lambda problem: (problem.consequence is Consequence.HYGIENE, problem.cause)
    )
    text = f"{plural(len(group), 'suggestion')} for the add-on in namespace {group[0].add_on}"
    return TodoItem(group[0].cause, text, "", tuple(group), name)
