"""The notification about a nightly run. The most urgent lines come first, since receivers truncate long texts."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterable, Iterator, Sequence
from typing import TYPE_CHECKING, Any

from pytest_k8sha.core import commands
from pytest_k8sha.core.notifications.delivery import Notification
from pytest_k8sha.reports import copies, threshold
from pytest_k8sha.reports.findings import (
    Offender,
    foreign_clusters,
    inconclusive_subjects,
    of_result,
)
from pytest_k8sha.reports.labels import listed, plural
from pytest_k8sha.reports.missing_rights import missing_right, open_question
from pytest_k8sha.reports.model import SEVERITIES
from pytest_k8sha.reports.problems import Problem, TodoItem, problems, todo_list
from pytest_k8sha.reports.screen import Part, cut, fit, listing, rows
from pytest_k8sha.reports.terminal import Overview, reference

if TYPE_CHECKING:
    from pytest_k8sha.reports.nightly.outcome import Outcome

SHOWN = 4
"""The maximum number of entries of the to-do list in a notification, and of problems for each."""
IN_DATA = 100
_NOT_IN_DATA = frozenset({"fix", "object", "related", "location", "symptom_of"})
_PROBLEM_FIELDS = (
    "id",
    "cause",
    "title",
    "severity",
    "cluster",
    "object",
    "namespace",
    "team",
    "remedy",
    "checks",
)


def notification(outcome: Outcome, link: str = "") -> Notification:
    data = {**_data(outcome, outcome.new, outcome.new_problems()), "lost": outcome.problems}
    return Notification(
        "findings", title(outcome), "\n".join(lines(outcome, SHOWN)), link=link, data=data
    )


def team_notification(outcome: Outcome, team: str, link: str = "") -> Notification:
    new_problems = outcome.new_problems(team)
    new_ids = {offender.id for _, offender in outcome.new_of(team)}
    findings = [
        (o.cluster, o) for problem in new_problems for o in problem.findings if o.id in new_ids
    ]
    clusters = listed(sorted({cluster for cluster, offender in outcome.new_of(team)}), SHOWN)
    todo = _todo(outcome, new_problems, SHOWN, team)
    text = [*todo, _totals(outcome, team), *_next_steps(outcome, new_problems, team)]
    data = {**_data(outcome, findings, new_problems), "team": team}
    heading = f"k8sha for team {team} on {clusters}: {_counted(new_problems)}"
    return Notification("findings", heading, "\n".join(text), link=link, data=data)


def _data(
    outcome: Outcome, findings: list[tuple[str, Offender]], new_problems: list[Problem]
) -> dict[str, Any]:
    """Returns the data for webhooks. It has no patches, since they can quote the cluster's objects."""
    return {
        "night": outcome.night.name,
        "new": len(findings),
        "findings": [
            {key: value for key, value in vars(offender).items() if key not in _NOT_IN_DATA}
            | {"cluster": cluster}
            for cluster, offender in findings[:IN_DATA]
        ],
        "problems": [
            {key: getattr(problem, key) for key in _PROBLEM_FIELDS}
            | {"consequence": problem.consequence.label}
            for problem in new_problems[:IN_DATA]
        ],
    }


def _counted(new_problems: list[Problem]) -> str:
    severities = Counter(problem.severity for problem in new_problems)
    counts = ", ".join(
        f"{severities[name]} {name or 'unrated'}" for name in SEVERITIES if severities[name]
    )
    return f"{plural(len(new_problems), 'new problem')} ({counts})"


def title(outcome: Outcome) -> str:
    changes = outcome.changes.values()
    parts = [_counted(outcome.new_problems())] if outcome.new else []
    for count, noun, state in (
        (len(outcome.errors), "error", "of the run itself"),
        (len(outcome.problems), "cluster", "not checked"),
        (sum(len(change.unjudged) for change in changes), "check", "without a complete verdict"),
        (sum(len(change.grown) for change in changes), "check", "with more findings"),
    ):
        parts += [f"{plural(count, noun)} {state}"] if count else []

    clusters = [name for name, change in outcome.changes.items() if change.noteworthy] or list(
        outcome.changes
    )
    if not parts:
        parts = [
            "nothing new, but the run still fails"
            if outcome.fails(outcome.level)
            else "nothing new"
        ]

    return f"k8sha on {listed(clusters, SHOWN)}: {'; '.join(parts)}"


def lines(outcome: Outcome, limit: int | None = None) -> Iterator[str]:
    """Yields unchecked clusters, the to-do list of new problems, inconclusive checks, and the report's location."""
    yield from _first([f"ERROR {_short(error)}" for error in outcome.errors], limit, "error")
    yield from _first(_unchecked(outcome), limit, "cluster")
    new_problems = outcome.new_problems()
    yield from _todo(outcome, new_problems, limit)
    yield from _first(_without_verdict(outcome), limit, "check")
    yield from _first(_known_causes(outcome), limit, "reason")
    yield _totals(outcome)
    if outcome.model.filter_notice:
        yield outcome.model.filter_notice

    yield f"Report and records: {outcome.night.store.location}/{outcome.night.key('')}"
    yield from _next_steps(outcome, new_problems)


def screen(outcome: Outcome, arguments: str, closing: Sequence[str], limit: int) -> list[str]:
    """Returns what changed and why the night fails, and then the result as `k8sha run` shows it, in ``limit`` rows.
    ``arguments`` select the night's records in other commands."""
    new = todo_list(outcome.new_problems()) if _has_earlier(outcome) else []
    accept = f"To accept one: k8sha accept ID --until DATE --reason TEXT{arguments}"
    gaps = f"k8sha findings --not-evaluated{arguments}"
    parts = [
        Part([(0, [cut(title(outcome), 2)])]),
        listing(_unchecked(outcome), gaps),
        listing(
            [f"NEW [{reference(item)}] {item.title}" for item in new], f"k8sha findings{arguments}"
        ),
        listing(_without_verdict(outcome), gaps),
        listing(_known_causes(outcome), f"k8sha accept{arguments}"),
        Part([(1, [accept] if outcome.fails(outcome.level) and not outcome.problems else [])]),
        Part([(0, [_totals(outcome), ""])]),
    ]
    changes = fit(parts, limit // 2)
    overview = Overview(
        outcome.model, exceptions=outcome.exceptions, arguments=arguments, closing=closing
    )
    return [*changes, *overview.lines(limit - rows(changes))]


def _unchecked(outcome: Outcome) -> list[str]:
    return [
        f"NOT CHECKED {cluster}: {_short(problem)}" for cluster, problem in outcome.problems.items()
    ]


def _without_verdict(outcome: Outcome) -> list[str]:
    """Names the checks that have become inconclusive, and those with more findings than a record keeps."""
    reasons: dict[str, list[str]] = {}
    grown = []
    for cluster, change in outcome.changes.items():
        for result in change.unjudged:
            subjects = inconclusive_subjects(
                result, foreign=cluster in foreign_clusters(outcome.model)
            ).values()
            reason = missing_right(result) or _unaccepted(subjects) or _short(open_question(result))
            reasons.setdefault(f"on {cluster}: {reason}", []).append(result.name)

        for result in change.grown:
            count = f"{result.failed_subjects:,} findings"
            grown.append(f"{result.name} on {cluster} has {count}; the record keeps only a part")

    return grown + [f"NO VERDICT {listed(checks, SHOWN)} {why}" for why, checks in reasons.items()]


def _unaccepted(subjects: Iterable[Offender]) -> str:
    """Describes the first subject that is not accepted, with its id for `k8sha accept`. Empty if there is none."""
    unaccepted = [offender for offender in subjects if not offender.accepted]
    if not unaccepted:
        return ""

    first = unaccepted[0]
    rest = f" and {len(unaccepted) - 1:,} more" if unaccepted[1:] else ""
    return _short(f"{first.subject} ({first.id}){rest}: {first.seen}")


def _known_causes(outcome: Outcome) -> list[str]:
    """Names what fails the run, although it is not new."""
    if outcome.level == "new":
        new_ids = {offender.id for _, offender in outcome.new}
        expired = (
            [rule for o, rule in outcome.exceptions.expired if o.id not in new_ids]
            if outcome.exceptions
            else []
        )
        texts = (
            f"EXPIRED on {rule.until}: the exception for {_short(rule.label)}" for rule in expired
        )
        return list(dict.fromkeys(texts))

    causes = []
    foreign = foreign_clusters(outcome.model)
    for result in threshold.failing(outcome.model, outcome.level):
        is_foreign = result.cluster in foreign
        prefix = f"FAILS --fail-on {outcome.level}: {result.name}"
        subject = _unaccepted(of_result(result, foreign=is_foreign))
        if subject:
            causes.append(f"{prefix} failed on {result.cluster}: {subject}")
        elif subject := _unaccepted(inconclusive_subjects(result, foreign=is_foreign).values()):
            causes.append(f"{prefix} is inconclusive on {result.cluster}: {subject}")
        else:
            causes.append(
                f"{prefix} has no complete verdict on {result.cluster}: {_short(open_question(result))}"
            )
    return causes


def _todo(
    outcome: Outcome, new_problems: list[Problem], limit: int | None, team: str = ""
) -> list[str]:
    items = todo_list(new_problems)
    entries = enumerate(items[:limit], 1)
    new_ids = {offender.id for _, offender in outcome.new_of(team)}
    texts = [
        f"{number}. " + "\n".join(_entry(outcome, item, new_ids, limit, team))
        for number, item in entries
    ]
    rest = sum(len(item.problems) for item in items[len(texts) :])
    return texts + ([f"and {plural(rest, 'further problem')} in the report"] if rest else [])


def _entry(
    outcome: Outcome, item: TodoItem, new_ids: set[str], limit: int | None, team: str
) -> Iterator[str]:
    expired = (
        {offender.id: rule for offender, rule in outcome.exceptions.expired}
        if outcome.exceptions
        else {}
    )
    yield f"{_short(item.title)} ({item.severity or 'unrated'}; {item.consequence.label})"
    for problem in item.problems[:limit]:
        new = [finding for finding in problem.findings if finding.id in new_ids]
        where = ", ".join(
            filter(None, [problem.cluster, "" if team else problem.team, new[0].check, new[0].id])
        )
        where += ", on a copy" if new[0].on_copy else ""
        yield f"- {_short(': '.join(filter(None, [new[0].subject, new[0].seen])))} ({where})"
        for rule in dict.fromkeys(
            str(expired[finding.id]) for finding in new if finding.id in expired
        ):
            yield f"  Its exception has expired: {rule}"

    if limit and item.problems[limit:]:
        yield f"- and {len(item.problems) - limit:,} more"
    if item.remedy:
        yield f"Remedy: {_short(item.remedy)}"

    first = item.problems[0].findings[0]
    why = next((result.why for result in outcome.model.results if result.name == first.check), "")
    if why:
        yield f"Why it matters: {_short(why)}"

    label, command = (
        ("Patch", "fix")
        if any(problem.fix for problem in item.problems)
        else ("Details", "explain")
    )
    yield f"{label}: {commands.command('k8sha {} {} {}', command, reference(item), _team_option(team))}"
    yield ""


def _team_option(team: str) -> commands.Options:
    return commands.Options(commands.argv("--team {}", team) if team else [])


def _next_steps(outcome: Outcome, new_problems: list[Problem], team: str = "") -> Iterator[str]:
    if not new_problems:
        return

    problem = new_problems[0]
    name = problem.cluster or next(iter(outcome.changes))
    is_twin = any(
        view.name == name and copies.is_twin(view.facts) for view in outcome.model.clusters
    )
    cluster = f"{name}={'twin' if is_twin else 'context'}:CONTEXT"
    run = commands.command(
        "k8sha run --impact observe --cluster {} {}", cluster, _team_option(team)
    )
    if not is_twin and any(offender.on_copy for _, offender in outcome.new):
        run += " -- --k8sha-whatif"

    yield f"These commands read your last run, which also verifies a fix: {run}"
    accept = commands.command("k8sha accept {} --until DATE --reason TEXT", problem.id)
    yield f"To accept a problem, after that run: {accept}"


def _has_earlier(outcome: Outcome) -> bool:
    return any(outcome.night.baseline.of(cluster).night for cluster in outcome.changes)


def _totals(outcome: Outcome, team: str = "") -> str:
    """Counts the problems of earlier nights. One is resolved when none of its findings is left."""
    if not _has_earlier(outcome):
        return "No earlier nightly run completed, so every problem is new."

    tonight = {
        finding.id: problem.id
        for problem in problems(outcome.model)
        for finding in problem.findings
    }
    ids = {
        k: v
        for name in outcome.changes
        for k, v in outcome.night.baseline.of(name).problem_ids.items()
    } | tonight

    def problem_ids(findings: Iterable[Offender]) -> set[str]:
        return {ids.get(o.id, o.id) for o in findings if not team or o.team == team}

    new_ids = {offender.id for _, offender in outcome.new}
    earlier = [
        o for name in outcome.changes for o in outcome.unresolved(name) if o.id not in new_ids
    ]
    still_open = problem_ids(earlier)
    current = set(tonight.values())
    with_resolved = problem_ids(o for change in outcome.changes.values() for o in change.resolved)
    resolved = len(with_resolved - still_open - current)
    if not still_open:
        return f"Earlier problems: {resolved} resolved."

    note = f" ({unchecked} not checked again)" if (unchecked := len(still_open - current)) else ""
    oldest = min(o.since[:10] for o in earlier if not team or o.team == team)
    return f"Earlier problems: {resolved} resolved, {len(still_open)} still open{note}, the oldest since {oldest}."


def _first(texts: list[str], limit: int | None, noun: str) -> list[str]:
    rest = len(texts) - len(texts[:limit])
    return texts[:limit] + (
        [f"and {plural(rest, f'further {noun}')} in the report"] if rest else []
    )


def _short(text: str) -> str:
    line = " ".join(text.split())
    if len(line) <= 400:
        return line
    return f"{commands.truncate(line, 398).rstrip()} …"
