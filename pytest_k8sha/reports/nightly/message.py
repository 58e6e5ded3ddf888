"""The notification about a nightly run. The most urgent lines come first, since receivers truncate long texts."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterator
from typing import TYPE_CHECKING, Any

from pytest_k8sha.core import commands
from pytest_k8sha.core.notifications.delivery import Notification
from pytest_k8sha.reports import copies, threshold
from pytest_k8sha.reports.findings import Offender, foreign_clusters, inconclusive_subjects, of_result
from pytest_k8sha.reports.labels import listed, plural
from pytest_k8sha.reports.missing_rights import missing_right, open_question
from pytest_k8sha.reports.model import SEVERITIES
from pytest_k8sha.reports.problems import Problem, TodoItem, todo_list

if TYPE_CHECKING:
    from pytest_k8sha.reports.nightly.outcome import Outcome

SHOWN = 4
"""The maximum number of entries of the to-do list in a notification, and of problems for each."""
IN_DATA = 100
_NOT_IN_DATA = frozenset({"fix", "object", "related", "location", "symptom_of"})
_PROBLEM_FIELDS = ("id", "cause", "title", "severity", "cluster", "object", "namespace", "team", "remedy", "checks")


def notification(outcome: Outcome, link: str = "") -> Notification:
    data = {**_data(outcome, outcome.new, outcome.new_problems()), "lost": outcome.problems}
    return Notification("findings", title(outcome), "\n".join(lines(outcome, SHOWN)), link=link, data=data)


def team_notification(outcome: Outcome, team: str, link: str = "") -> Notification:
    """Returns a notification that has only the new problems of one team."""
    new_problems = outcome.new_problems(team)
    new_ids = {offender.id for _, offender in outcome.new if offender.team == team}
    findings = [(o.cluster, o) for problem in new_problems for o in problem.findings if o.id in new_ids]
    clusters = listed(sorted({cluster for cluster, offender in outcome.new if offender.team == team}), SHOWN)
    text = [
        *_todo(outcome, new_problems, SHOWN, team),
        _totals(outcome, team),
        *_next_steps(outcome, new_problems, team),
    ]
    data = {**_data(outcome, findings, new_problems), "team": team}
    heading = f"k8sha for team {team} on {clusters}: {_counted(new_problems)}"
    return Notification("findings", heading, "\n".join(text), link=link, data=data)


def _data(outcome: Outcome, findings: list[tuple[str, Offender]], new_problems: list[Problem]) -> dict[str, Any]:
    """Returns the data for webhooks. It has no patches, since they can quote the cluster's objects."""
    return {
        "night": outcome.night.name,
        "new": len(findings),
        "findings": [
            {key: value for key, value in vars(offender).items() if key not in _NOT_IN_DATA} | {"cluster": cluster}
            for cluster, offender in findings[:IN_DATA]
        ],
        "problems": [
            {key: getattr(problem, key) for key in _PROBLEM_FIELDS} | {"consequence": problem.consequence.label}
            for problem in new_problems[:IN_DATA]
        ],
    }


def _counted(new_problems: list[Problem]) -> str:
    severities = Counter(problem.severity for problem in new_problems)
    counts = ", ".join(f"{severities[name]} {name or 'unrated'}" for name in SEVERITIES if severities[name])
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
    clusters = [name for name, change in outcome.changes.items() if change.noteworthy] or list(outcome.changes)
    if not parts:
        parts = ["nothing new, but the run still fails" if outcome.fails(outcome.level) else "nothing new"]
    return f"k8sha on {listed(clusters, SHOWN)}: {'; '.join(parts)}"


def lines(outcome: Outcome, limit: int | None = None) -> Iterator[str]:
    """Yields unchecked clusters, the to-do list of new problems, inconclusive checks, and the report's location."""
    yield from _first([f"ERROR {_short(error)}" for error in outcome.errors], limit, "error")
    problems = [f"NOT CHECKED {cluster}: {_short(problem)}" for cluster, problem in outcome.problems.items()]
    yield from _first(problems, limit, "cluster")
    new_problems = outcome.new_problems()
    yield from _todo(outcome, new_problems, limit)
    reasons: dict[str, list[str]] = {}
    for cluster, change in outcome.changes.items():
        for result in change.unjudged:
            reason = missing_right(result) or _short(open_question(result))
            reasons.setdefault(f"on {cluster}: {reason}", []).append(result.name)
        for result in change.grown:
            yield f"{result.name} on {cluster} has {result.failed_subjects:,} findings; the record keeps only a part"
    yield from _first([f"NO VERDICT {listed(checks, SHOWN)} {why}" for why, checks in reasons.items()], limit, "reason")
    yield from _first(_known_causes(outcome), limit, "cause")
    yield _totals(outcome)
    if outcome.model.filter_notice:
        yield outcome.model.filter_notice
    yield f"Report and records: {outcome.night.store.location}/{outcome.night.key('')}"
    yield from _next_steps(outcome, new_problems)


def _known_causes(outcome: Outcome) -> list[str]:
    """Names what fails the run, although it is not new."""
    new_ids = {offender.id for _, offender in outcome.new}
    if outcome.level == "new":
        return [
            f"EXPIRED on {rule.until}: the exception for {o.check} on {o.cluster}: {_short(o.subject)} ({o.id})"
            for o, rule in (outcome.exceptions.expired if outcome.exceptions else ())
            if o.id not in new_ids
        ]
    causes, foreign = [], foreign_clusters(outcome.model)
    for result in threshold.failing(outcome.model, outcome.level):
        is_foreign, prefix = result.cluster in foreign, f"FAILS --fail-on {outcome.level}: {result.name}"
        for state, subjects in (
            ("failed", of_result(result, foreign=is_foreign)),
            ("is inconclusive", inconclusive_subjects(result, foreign=is_foreign).values()),
        ):
            if unaccepted := [o for o in subjects if not o.accepted]:
                first, rest = unaccepted[0], f" and {len(unaccepted) - 1:,} more" if unaccepted[1:] else ""
                finding = _short(": ".join(filter(None, [first.subject, first.seen])))
                causes.append(f"{prefix} {state} on {result.cluster}: {finding} ({first.id}){rest}")
                break
        else:
            causes.append(f"{prefix} has no complete verdict on {result.cluster}: {_short(open_question(result))}")
    return causes


def _todo(outcome: Outcome, new_problems: list[Problem], limit: int | None, team: str = "") -> list[str]:
    entries = enumerate(todo_list(new_problems), 1)
    new_ids = {offender.id for _, offender in outcome.new}
    texts = [f"{number}. " + "\n".join(_entry(outcome, item, new_ids, limit, team)) for number, item in entries]
    rest = len(texts) - len(texts[:limit])
    return texts[:limit] + ([f"and {plural(rest, 'further cause')} in the report"] if rest else [])


def _entry(outcome: Outcome, item: TodoItem, new_ids: set[str], limit: int | None, team: str) -> Iterator[str]:
    expired = {offender.id: rule for offender, rule in outcome.exceptions.expired} if outcome.exceptions else {}
    yield f"{_short(item.title)} ({item.severity or 'unrated'}; {item.consequence.label})"
    for problem in item.problems[:limit]:
        new = [finding for finding in problem.findings if finding.id in new_ids]
        where = ", ".join(filter(None, [problem.cluster, "" if team else problem.team, new[0].check, new[0].id]))
        where += ", on a copy" if new[0].on_copy else ""
        yield f"- {_short(': '.join(filter(None, [new[0].subject, new[0].seen])))} ({where})"
        for rule in dict.fromkeys(str(expired[finding.id]) for finding in new if finding.id in expired):
            yield f"  Its exception has expired: {rule}"
    if limit and item.problems[limit:]:
        yield f"- and {len(item.problems) - limit:,} more"
    if item.remedy:
        yield f"Remedy: {_short(item.remedy)}"
    first = item.problems[0].findings[0]
    if why := next((result.why for result in outcome.model.results if result.name == first.check), ""):
        yield f"Why it matters: {_short(why)}"
    label, command = ("Patch", "fix") if any(problem.fix for problem in item.problems) else ("Details", "explain")
    yield f"{label}: {commands.command('k8sha {} {} {}', command, item.cause, _team_option(team))}"
    yield ""


def _team_option(team: str) -> commands.Options:
    return commands.Options(commands.argv("--team {}", team) if team else [])


def _next_steps(outcome: Outcome, new_problems: list[Problem], team: str = "") -> Iterator[str]:
    if not new_problems:
        return
    problem = new_problems[0]
    new_ids = {offender.id for _, offender in outcome.new}
    finding = next(finding for finding in problem.findings if finding.id in new_ids)
    name = problem.cluster or next(iter(outcome.changes))
    is_twin = any(view.name == name and copies.is_twin(view.facts) for view in outcome.model.clusters)
    cluster = f"{name}={'twin' if is_twin else 'context'}:CONTEXT"
    run = commands.command("k8sha run --impact observe --cluster {} {}", cluster, _team_option(team))
    if not is_twin and any(offender.on_copy for _, offender in outcome.new):
        run += " -- --k8sha-whatif"
    yield f"These commands read your last run, which also verifies a fix: {run}"
    accept = commands.command("k8sha accept {} --until DATE --reason TEXT", finding.id)
    yield f"To accept a finding, after that run: {accept}"


def _totals(outcome: Outcome, team: str = "") -> str:
    if not any(outcome.night.baseline.of(cluster).night for cluster in outcome.changes):
        return "No earlier nightly run completed, so every finding is new."
    changes = outcome.changes.values()
    resolved = sum(not team or o.team == team for change in changes for o in change.resolved)
    new_ids = {offender.id for _, offender in outcome.new}
    earlier = [o for name in outcome.changes for o in outcome.unresolved(name) if o.id not in new_ids]
    earlier = [offender for offender in earlier if not team or offender.team == team]
    if not earlier:
        return f"Earlier findings: {resolved} resolved."
    confirmed = {offender.id for change in changes for offender in change.unchanged}
    unchecked = sum(offender.id not in confirmed for offender in earlier)
    note = f" ({unchecked} not checked again)" if unchecked else ""
    oldest = min(offender.since[:10] for offender in earlier)
    return f"Earlier findings: {resolved} resolved, {len(earlier)} still open{note}, the oldest since {oldest}."


def _first(texts: list[str], limit: int | None, noun: str) -> list[str]:
    rest = len(texts) - len(texts[:limit])
    return texts[:limit] + ([f"and {plural(rest, f'further {noun}')} in the report and the log"] if rest else [])


def _short(text: str) -> str:
    line = " ".join(text.split())
    return line if len(line) <= 400 else f"{commands.truncate(line, 398).rstrip()} …"
