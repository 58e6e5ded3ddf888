"""Orders problems by what they stop, and combines them into the entries of the to-do list."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterable, Sequence

from pytest_k8sha.core.grouping import grouped
from pytest_k8sha.core.model import ObjectRef, Purpose
from pytest_k8sha.core.text import plural
from pytest_k8sha.results.copies import REHEARSALS
from pytest_k8sha.results.dependencies.text import depend_on
from pytest_k8sha.results.model import severity_rank
from pytest_k8sha.results.problems.cause_table import SEARCH_CAUSES, Cause, cause_named
from pytest_k8sha.results.problems.entry_ids import entry_ids, entry_key
from pytest_k8sha.results.problems.model import SINGLE_NODE, Consequence, Problem, Section, TodoItem
from pytest_k8sha.results.problems.titles import omission, title

_PURPOSES = [*Purpose, None]
_DOWN = {"no-ready-replica", "node-not-ready", "api-unavailable"}
"""The cause codes of what is down altogether, and not only degraded."""
_FACTS = 2
"""The most facts that the title of an entry states."""
_RESERVED = {
    Section.BROKEN: 4,
    Section.RUNNING_OUT: 1,
    Section.DATA: 2,
    Section.EXPOSED: 2,
    Section.NEXT_FAILURE: 2,
    Section.DEPENDENCY: 1,
}
"""How many entries of each section a short list has before it gets further ones of any section."""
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


def first_entries(entries: Sequence[TodoItem], limit: int) -> list[TodoItem]:
    """Selects the entries for a short list, in their order. Many entries of one section do not displace the others."""
    counts: Counter[Section] = Counter()
    turns = []
    for index, entry in enumerate(entries):
        section = entry.problems[0].section
        turns.append((_turn(section, counts[section]), index))
        counts[section] += 1

    selected = sorted(index for _, index in sorted(turns)[:limit])
    return [entries[index] for index in selected]


def _turn(section: Section, position: int) -> tuple[int, float]:
    """Returns when the entry at a position of its section gets a place in a short list. The lowest comes first."""
    if section not in _RESERVED:
        return 3, 0
    if position < _RESERVED[section]:
        return 0, position / _RESERVED[section]
    if section is Section.BROKEN:
        return 1, 0

    # This section has the most varied risks: replicas, placement, capacity and drains.
    return 2, position / 1.5 if section is Section.NEXT_FAILURE else position


def urgency(problem: Problem) -> tuple[tuple[int, ...], int, str, str, str]:
    """The sort key of a problem."""
    return _rank(problem), -len(problem.findings), problem.object, problem.cluster, problem.cause


def _rank(problem: Problem) -> tuple[int, ...]:
    """Returns the urgency of a problem as a sort key: its section, and then how much it stops."""
    if problem.add_on:
        return (Section.SUGGESTIONS + 1,)

    cause = cause_named(problem.cause)
    is_cluster_wide = bool(cause and (cause.cluster_wide or cause.object == "cluster"))
    stays_down = any(
        f.check.startswith(REHEARSALS) and f.code != "replicas-colocated" for f in problem.findings
    )
    section = problem.section
    affected = len(problem.affected)
    return (
        section,
        _reach(problem, section),
        affected < 2,
        problem.consequence,
        not stays_down,
        -severity_rank(problem.severity),
        not is_cluster_wide,
        -len(problem.dependents) - affected,
    )


def _reach(problem: Problem, section: Section) -> int:
    """Orders the problems of one section by what they stop. The lowest is the gravest."""
    if section is Section.DATA:
        # Data that nobody gave a volume is more often expendable than data without a backup.
        return int(problem.purpose is Purpose.EPHEMERAL_DATABASE)

    codes = {finding.code.partition(":")[0] for finding in problem.findings if not finding.accepted}
    reach = _PURPOSES.index(problem.purpose)
    if section is Section.BROKEN and not codes.isdisjoint(_DOWN):
        return reach - len(_PURPOSES)
    if problem.cause == SINGLE_NODE or "control-plane" in codes:
        return -1
    return reach


def _entry(name: str, group: Sequence[Problem]) -> TodoItem:
    """Returns the entry for problems that are alike. ``name`` becomes its id."""
    first = group[0]
    cause = cause_named(first.cause)
    named = [part for problem in group for part in _named_in_title(problem)]
    named.sort(key=_rank)

    text = shared_title(named)
    event = cause.stops.get(first.variant) if cause else None
    if first.purpose and event and not (first.is_root_cause or first.template):
        text += f"{_start_of_outage(named, first.purpose)} {_OUTAGES[first.purpose]} {event}"
    if not first.minor:
        text += _dependents_clause(named)
    return TodoItem(first.cause, text, shared_remedy(named), tuple(group), name)


def _start_of_outage(group: Sequence[Problem], purpose: Purpose) -> str:
    """Returns what leads from a title to its outage. It names the objects with the purpose, unless all have it."""
    objects = {p.object: p.ref for p in group if p.purpose is purpose}
    if not objects or all(problem.object in objects for problem in group):
        return ":"
    return title("; for {object},", list(objects.values()))


def _named_in_title(problem: Problem) -> Sequence[Problem]:
    """Returns the parts of a problem that is the same change to many objects, and otherwise the problem."""
    if problem.is_root_cause or any(part.object == problem.object for part in problem.parts):
        return [problem]
    return problem.parts or [problem]


def shared_remedy(group: Sequence[Problem]) -> str:
    """Returns a remedy that applies to all problems of an entry. Empty if there is none."""
    first = group[0]
    if all(problem.remedy == first.remedy for problem in group):
        return first.remedy

    cause = cause_named(first.cause)
    if cause is None or first.is_root_cause:
        return ""
    return cause.remedy_with.get(first.variant, cause.remedy)


def shared_title(group: Sequence[Problem]) -> str:
    """Returns the title for the problems of an entry. A specific fact is stated only of the objects that have it."""
    if len(group) == 1:
        return group[0].title

    first = group[0]
    cause = cause_named(first.cause)
    is_quoted = cause and cause.quotes_finding and not first.suggestion
    if not (first.is_root_cause or first.template or is_quoted):
        return _title_of_all(group, cause)

    by_fact = grouped((problem.template or problem.title, problem) for problem in group)
    stated = list(by_fact.values())[:_FACTS]
    facts = []
    for alike in stated:
        facts.append(_title_of_all(alike, None) if alike[0].template else alike[0].title)

    others = len(group) - sum(map(len, stated))
    if others:
        facts.append(f"and {others:,} more like these")
    return "; ".join(facts)


def _title_of_all(group: Sequence[Problem], cause: Cause | None) -> str:
    """Returns the title of the first problem for all of them: it names the first objects, and counts the others."""
    first = group[0]
    template = cause.title_with.get(first.variant, cause.title) if cause else first.template
    # A user's own check may declare a cause with the same name as one of a fault search.
    if not template or (cause in SEARCH_CAUSES.values() and not first.call):
        template = f"{{object}} {{fails|fail}} {first.checks[0]}"

    objects = {problem.object: problem.ref for problem in group}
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
