"""The notification about a nightly run. The most urgent lines come first, since receivers truncate long texts."""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable, Iterable, Iterator, Sequence
from typing import TYPE_CHECKING, Any

from pytest_k8sha.core import commands
from pytest_k8sha.core.model import Verdict
from pytest_k8sha.core.notifications.delivery import Notification, with_index
from pytest_k8sha.core.text import plural, shorten
from pytest_k8sha.nightly import forecasts, safe_fields
from pytest_k8sha.results import copies, threshold
from pytest_k8sha.results.answers import text as answers_text
from pytest_k8sha.results.answers.questions import is_nothing_broken, run_answers
from pytest_k8sha.results.exceptions import accept_all
from pytest_k8sha.results.findings import (
    Offender,
    foreign_clusters,
    inconclusive_subjects,
    of_result,
)
from pytest_k8sha.results.labels import listed
from pytest_k8sha.results.model import SEVERITIES
from pytest_k8sha.results.not_checked.missing_rights import missing_right, open_question
from pytest_k8sha.results.problems import Problem, TodoItem, problems, todo_list
from pytest_k8sha.results.problems.affected import affected_names
from pytest_k8sha.results.recovery.table import recovery_table
from pytest_k8sha.results.terminal.entries import reference
from pytest_k8sha.results.terminal.overview import Overview
from pytest_k8sha.results.terminal.screen import ScreenSection, cut, fit, listing
from pytest_k8sha.results.tracking import hidden_findings

if TYPE_CHECKING:
    from pytest_k8sha.nightly.baseline import ClusterBaseline
    from pytest_k8sha.nightly.outcome import NightOutcome
    from pytest_k8sha.results.model import ReportModel, Result

SHOWN = 4
"""The maximum number of entries of the to-do list in a notification, and of problems for each."""
IN_DATA = 100
"""The maximum number of findings, and of problems, in the data for webhooks."""

_Filter = Callable[[str], str]
"""Returns what may be shown of an error or an observation: all of it in the terminal, less in a notification."""


def notification(outcome: NightOutcome, link: str = "") -> Notification:
    """Returns the notification about the whole night, for the receivers that are not those of a team."""
    safe = safe_fields.safe_text(outcome.model)
    data = _data(outcome, outcome.new_of(), outcome.new_problems())
    data["lost"] = {cluster: safe(problem) for cluster, problem in outcome.problems.items()}
    table = recovery_table(outcome.model)
    if table:
        data["recovery_points"] = table.totals()

    text = "\n".join(lines(outcome, SHOWN))
    message = Notification("findings", title(outcome), text, link=link, data=data)
    return with_index(message, outcome.index_head)


def team_notification(outcome: NightOutcome, team: str, link: str = "") -> Notification:
    """Returns the notification for the receiver of one team, with only its new problems."""
    new_problems = outcome.new_problems(team)
    new = outcome.new_of(team)
    new_ids = {offender.id for _, offender in new}
    findings = []
    for problem in new_problems:
        findings += [(o.cluster, o) for o in problem.findings if o.id in new_ids]

    clusters = listed(sorted({cluster for cluster, _ in new}), SHOWN)
    heading = f"k8sha for team {team} on {clusters}: {'; '.join(_counts(outcome, team))}"
    listed_problems = _new_problems(outcome, team)
    team_model, _ = outcome.of_team(team)
    text = [
        *_answers(team_model),
        *_todo(outcome, listed_problems, SHOWN, team),
        *_suggestions(outcome, f" {commands.join(_team_option(team))}", team),
        *_recovery(team_model),
        _totals(outcome, team),
        *_next_steps(outcome, listed_problems, team),
    ]
    data = {**_data(outcome, findings, new_problems), "team": team}
    message = Notification("findings", heading, "\n".join(text), link=link, data=data)
    return with_index(message, outcome.index_head)


def _data(
    outcome: NightOutcome, findings: list[tuple[str, Offender]], new_problems: list[Problem]
) -> dict[str, Any]:
    """Returns the data for webhooks. It has no patches, since they can quote the cluster's objects."""
    return {
        "night": outcome.night.name,
        "new": len(findings),
        "findings": [
            safe_fields.finding_data(offender, cluster) for cluster, offender in findings[:IN_DATA]
        ],
        "problems": [safe_fields.problem_data(problem) for problem in new_problems[:IN_DATA]],
    }


def _new_problems(outcome: NightOutcome, team: str = "") -> list[Problem]:
    """Returns the new problems that a message lists. It only counts the suggestions."""
    return [problem for problem in outcome.new_problems(team) if not problem.suggestion]


def _counts(outcome: NightOutcome, team: str = "") -> list[str]:
    """Counts the new problems and the new suggestions, if there are any."""
    new_problems = _new_problems(outcome, team)
    counts = [_counted(new_problems)] if new_problems else []

    # A team's report can have suggestions that follow from the findings of other teams.
    listed_suggestions = len(outcome.new_problems(team)) - len(new_problems)
    suggestions = max(outcome.new_suggestions(team), listed_suggestions)
    if suggestions:
        counts.append(plural(suggestions, "new suggestion"))
    return counts


def _suggestions(outcome: NightOutcome, arguments: str, team: str = "") -> list[str]:
    """Returns the line that says how to list the suggestions. Empty if none is new."""
    if not outcome.new_suggestions(team):
        return []

    line = f"To list the suggestions: k8sha findings --suggestions{arguments}"
    if outcome.level == "new" and not _new_problems(outcome, team):
        return [line, "With --fail-on problems, a new suggestion neither notifies nor fails."]
    return [line]


def _counted(new_problems: list[Problem]) -> str:
    """Returns a text such as ``3 new problems (1 critical, 2 low)``."""
    severities = Counter(problem.severity for problem in new_problems)
    counts = ", ".join(
        f"{severities[name]} {name or 'unrated'}" for name in SEVERITIES if severities[name]
    )
    return f"{plural(len(new_problems), 'new problem')} ({counts})"


def title(outcome: NightOutcome) -> str:
    """Returns one line that names the clusters, and counts what is new or went wrong."""
    changes = outcome.news.values()
    parts = _counts(outcome)
    hidden = sum(len(change.newly_hidden) for change in changes)
    for count, noun, state in (
        (len(outcome.errors), "error", "of the run itself"),
        (len(outcome.problems), "cluster", "not checked"),
        (sum(len(change.unjudged) for change in changes), "check", "without a complete verdict"),
        (sum(len(change.grown) for change in changes), "check", "with more findings"),
        (hidden, "earlier finding", "not checked again"),
    ):
        if count:
            parts.append(f"{plural(count, noun)} {state}")

    if parts:
        text = "; ".join(parts)
    elif outcome.fails(outcome.level):
        text = "nothing new, but the run still fails"
    else:
        text = "nothing new"

    noteworthy = [name for name, change in outcome.news.items() if change.noteworthy]
    clusters = noteworthy or list(outcome.changes)
    return f"k8sha on {listed(clusters, SHOWN)}: {text}"


def lines(outcome: NightOutcome, limit: int | None = None) -> Iterator[str]:
    """Yields the answers, unchecked clusters, new problems, inconclusive checks, and the report's location."""
    safe = safe_fields.safe_text(outcome.model)
    yield from _answers(outcome.model)
    yield from _first([f"ERROR {_short(error)}" for error in outcome.errors], limit, "error")
    yield from _first(_unchecked(outcome, safe), limit, "cluster")
    new_problems = _new_problems(outcome)
    yield from _todo(outcome, new_problems, limit)
    hidden = outcome.hidden(outcome.level)
    yield from _first(hidden_findings.lines(hidden), limit, "finding")
    yield from hidden_findings.remedy(hidden)
    yield from _first(forecasts.lines(outcome.model), limit, "forecast")
    yield from _suggestions(outcome, "")
    yield from _first(_without_verdict(outcome, safe), limit, "check")
    yield from _first(_known_causes(outcome, safe, safe_fields.summary), limit, "reason")
    yield from _recovery(outcome.model)
    yield _totals(outcome)
    if outcome.model.filter_notice:
        yield outcome.model.filter_notice

    yield f"Report and records: {outcome.night.store.location}/{outcome.night.key('')}"
    yield from _next_steps(outcome, new_problems)


def screen(outcome: NightOutcome, arguments: str, closing: Sequence[str], limit: int) -> list[str]:
    """Returns the answers, what changed and why the night fails, and then the list of `k8sha run`, in ``limit`` rows.
    ``arguments`` select the night's records in other commands."""
    # On the first night everything is new, and the overview lists it.
    new = todo_list(_new_problems(outcome)) if _has_earlier(outcome) else []
    new_titles = [f"NEW [{reference(item)}] {item.title}" for item in new]

    gaps = f"k8sha findings --not-evaluated{arguments}"
    hidden = outcome.hidden(outcome.level)
    parts = [
        ScreenSection([(0, [cut(title(outcome), 2)])]),
        listing(_unchecked(outcome), gaps),
        listing(new_titles, f"k8sha findings{arguments}"),
        listing(hidden_findings.lines(hidden), "run with --details"),
        ScreenSection([(1, hidden_findings.remedy(hidden))]),
        listing(forecasts.lines(outcome.model), "see the tables of the report"),
        listing(_without_verdict(outcome), gaps),
        listing(_known_causes(outcome), f"k8sha accept{arguments}"),
        ScreenSection([(1, _suggestions(outcome, arguments) if _has_earlier(outcome) else [])]),
        ScreenSection([(1, _how_to_accept(outcome, arguments))]),
        ScreenSection([(0, [_totals(outcome), ""])]),
    ]
    changes = fit(parts, limit // 2)
    overview = Overview(
        outcome.model,
        exceptions=outcome.exceptions,
        arguments=arguments,
        closing=closing,
        news=changes,
    )
    return overview.lines(limit)


def _how_to_accept(outcome: NightOutcome, arguments: str) -> list[str]:
    """Returns the line with the command that accepts what fails the night. Empty if no exception can help."""
    if not outcome.fails(outcome.level) or outcome.problems:
        return []

    acceptable = accept_all.open_problems(outcome.model)
    has_problem = any(not problem.suggestion for problem in acceptable)
    if outcome.level == "problems":
        has_id = has_problem
        has_any = has_problem
    else:
        # The output has the ids of problems and of inconclusive subjects, and only counts suggestions.
        has_id = has_problem or bool(accept_all.open_subjects(outcome.model))
        has_any = has_id or bool(acceptable)

    if has_id and _has_earlier(outcome):
        return [f"To accept one: k8sha accept ID --until DATE --reason TEXT{arguments}"]
    if has_any:
        return [f"To accept all: k8sha accept --all --until DATE --reason TEXT{arguments}"]
    return []


def _answers(model: ReportModel) -> list[str]:
    """Returns a line for each question. They describe the whole night, not only what is new."""
    every = problems(model)
    # A night that reached no cluster has no checks that could tell what was asked.
    answers = run_answers(model, every, ask_all=not model.results)
    texts = answers_text.lines(safe_fields.answers(answers, model, every))
    if not texts:
        return []

    if is_nothing_broken(model, every):
        texts.append(answers_text.NOTHING_BROKEN)
    return [*texts, ""]


def _recovery(model: ReportModel) -> list[str]:
    """Returns the line that counts the recovery points. Empty if the night has none."""
    table = recovery_table(model)
    return [_short(table.summary)] if table else []


def _unchecked(outcome: NightOutcome, shown: _Filter = str) -> list[str]:
    return [
        f"NOT CHECKED {cluster}: {_short(shown(problem))}"
        for cluster, problem in outcome.problems.items()
    ]


def _without_verdict(outcome: NightOutcome, shown: _Filter = str) -> list[str]:
    """Names the checks that have become inconclusive, and those with more findings than a record keeps."""
    reasons: dict[str, list[str]] = {}
    grown = []
    for cluster, change in outcome.news.items():
        for result in change.unjudged:
            is_foreign = cluster in foreign_clusters(outcome.model)
            subjects = inconclusive_subjects(result, foreign=is_foreign).values()
            reason = (
                missing_right(result)
                or _unaccepted(subjects, shown)
                or _short(shown(open_question(result)))
            )
            reasons.setdefault(f"on {cluster}: {reason}", []).append(result.name)

        for result in change.grown:
            count = f"{result.failed_subjects:,} findings"
            grown.append(f"{result.name} on {cluster} has {count}; the record keeps only a part")

    return grown + [f"NO VERDICT {listed(checks, SHOWN)} {why}" for why, checks in reasons.items()]


def _unaccepted(subjects: Iterable[Offender], shown: _Filter) -> str:
    """Describes the first subject that is not accepted, with its id for `k8sha accept`. Empty if there is none."""
    unaccepted = [offender for offender in subjects if not offender.accepted]
    if not unaccepted:
        return ""

    first = unaccepted[0]
    rest = f" and {len(unaccepted) - 1:,} more" if unaccepted[1:] else ""
    return _short(f"{first.subject} ({first.id}){rest}: {shown(first.seen)}".removesuffix(": "))


def _known_causes(
    outcome: NightOutcome, shown: _Filter = str, observed: _Filter = str
) -> list[str]:
    """Names what fails the run, although it is not new."""
    if outcome.level == "new":
        return _expired_exceptions(outcome)

    causes = []
    failing = threshold.failing(outcome.model, outcome.level)
    if outcome.level == "problems":
        # The to-do list has the problems, so only the checks that did not finish are named.
        failing = [r for r in failing if r.unfinished or r.verdict is Verdict.INCONCLUSIVE]
        count = len(threshold.open_problems(outcome.model))
        if count:
            causes.append(f"FAILS --fail-on problems: {plural(count, 'open problem')}")

    foreign = foreign_clusters(outcome.model)
    for result in failing:
        reason = _why_it_fails(result, shown, observed, foreign=result.cluster in foreign)
        causes.append(f"FAILS --fail-on {outcome.level}: {result.name} {reason}")
    return causes


def _expired_exceptions(outcome: NightOutcome) -> list[str]:
    """Names the expired exceptions, except those that the entry of a new finding mentions."""
    if not outcome.exceptions:
        return []

    new_ids = {offender.id for _, offender in outcome.new}
    texts = []
    for offender, rule in outcome.exceptions.expired:
        if offender.id not in new_ids:
            texts.append(f"EXPIRED on {rule.until}: the exception for {_short(rule.label)}")
    return list(dict.fromkeys(texts))


def _why_it_fails(result: Result, shown: _Filter, observed: _Filter, *, foreign: bool) -> str:
    """Explains a result by its first failed subject that is not accepted, else by an inconclusive one, else by its
    reason.
    """
    failed = _unaccepted(of_result(result, foreign=foreign), observed)
    if failed:
        return f"failed on {result.cluster}: {failed}"

    inconclusive = _unaccepted(inconclusive_subjects(result, foreign=foreign).values(), shown)
    if inconclusive:
        return f"is inconclusive on {result.cluster}: {inconclusive}"
    return f"has no complete verdict on {result.cluster}: {_short(shown(open_question(result)))}"


def _todo(
    outcome: NightOutcome, new_problems: list[Problem], limit: int | None, team: str = ""
) -> list[str]:
    """Returns a text of several lines for each of the first entries of the to-do list, and counts the rest."""
    items = todo_list(new_problems)
    new = {offender.id: offender for _, offender in outcome.new_of(team)}
    texts = []
    for number, item in enumerate(items[:limit], 1):
        entry = "\n".join(_entry(outcome, item, new, limit, team))
        texts.append(f"{number}. {entry}")

    rest = sum(len(item.problems) for item in items[len(texts) :])
    if rest:
        texts.append(f"and {plural(rest, 'further problem')} in the report")
    return texts


def _entry(
    outcome: NightOutcome, item: TodoItem, new: dict[str, Offender], limit: int | None, team: str
) -> Iterator[str]:
    """Yields the lines of one entry: its title, its first problems, the remedy, and the command to go on with."""
    heading = safe_fields.title(item.title, item.problems[0].findings)
    yield f"{_short(heading)} ({item.severity or 'unrated'}; {item.label})"
    affected = affected_names(item)
    if affected:
        yield f"Affects {_short(affected)}"

    for problem in item.problems[:limit]:
        yield from _problem_lines(outcome, problem, new, with_team=not team)

    if limit and len(item.problems) > limit:
        yield f"- and {len(item.problems) - limit:,} more"
    if item.remedy:
        yield f"Remedy: {_short(item.remedy)}"

    check = item.problems[0].findings[0].check
    result = next((result for result in outcome.model.results if result.name == check), None)
    if result and result.title and heading != item.title:
        yield f"Failed check: {_short(result.title)}"
    if result and result.why:
        yield f"Why it matters: {_short(result.why)}"

    arguments = reference(item), _team_option(team)
    if any(problem.fix for problem in item.problems):
        yield "Patch: " + commands.command("k8sha fix {} {}", *arguments)
    else:
        yield "Details: " + commands.command("k8sha explain {} {}", *arguments)
    yield ""


def _problem_lines(
    outcome: NightOutcome, problem: Problem, new: dict[str, Offender], *, with_team: bool
) -> Iterator[str]:
    """Yields the first ``new`` finding of a problem, and the expired exceptions of its new findings."""
    findings = [finding for finding in problem.findings if finding.id in new]
    # Of findings that share an id, the tracker has the one that is new.
    finding = next((f for f in findings if f.subject == new[f.id].subject), findings[0])
    observation = ": ".join(filter(None, [finding.subject, safe_fields.summary(finding.seen)]))
    details = [
        problem.cluster,
        problem.team if with_team else "",
        finding.check,
        finding.id,
        "on a copy" if finding.on_copy else "",
    ]
    yield f"- {_short(observation)} ({', '.join(filter(None, details))})"

    if outcome.exceptions:
        expired = {offender.id: rule for offender, rule in outcome.exceptions.expired}
        for rule in dict.fromkeys(str(expired[f.id]) for f in findings if f.id in expired):
            yield f"  Its exception has expired: {rule}"


def _team_option(team: str) -> commands.Options:
    return commands.Options(commands.argv("--team {}", team) if team else [])


def _next_steps(
    outcome: NightOutcome, new_problems: list[Problem], team: str = ""
) -> Iterator[str]:
    """Yields the commands that repeat the run on the reader's machine, and that accept the first problem."""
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
    # No exception accepts a failure without a subject.
    if all(finding.subject for finding in problem.findings):
        accept = commands.command("k8sha accept {} --until DATE --reason TEXT", problem.id)
        yield f"To accept a problem, after that run: {accept}"


def _has_earlier(outcome: NightOutcome) -> bool:
    """Whether an earlier night gives a baseline for any of the clusters."""
    return any(outcome.night.baseline.of(cluster).night for cluster in outcome.changes)


def _listed_ids(before: ClusterBaseline, now: ClusterBaseline) -> dict[str, str]:
    """Maps each earlier finding to the problem under which its object is listed tonight, or else was listed last."""
    remaining = set(now.problem_ids.values())
    ids = {}
    for finding, part in before.problem_ids.items():
        baseline = now if part in remaining or part in now.combined_ids else before
        ids[finding] = baseline.combined_ids.get(part, part)
    return ids


def _totals(outcome: NightOutcome, team: str = "") -> str:
    """Counts the problems of earlier nights, without suggestions. One is resolved when none of its findings is left."""
    if not _has_earlier(outcome):
        consequence = ", so every problem is new" if _new_problems(outcome, team) else ""
        return f"No earlier nightly run completed{consequence}."

    tonight = {f.id: problem.id for problem in problems(outcome.model) for f in problem.findings}
    problem_of: dict[str, str] = {}
    for cluster, change in outcome.changes.items():
        problem_of |= _listed_ids(outcome.night.baseline.of(cluster), change.baseline)
    problem_of |= tonight

    earlier, resolved = _earlier_findings(outcome, team)
    # A finding whose problem is not known counts as a problem of its own.
    still_open = {problem_of.get(offender.id, offender.id) for offender in earlier}
    with_resolved = {problem_of.get(offender.id, offender.id) for offender in resolved}
    current = set(tonight.values())
    text = f"Earlier problems: {len(with_resolved - still_open - current)} resolved"
    if not still_open:
        return f"{text}."

    unchecked = len(still_open - current)
    note = f" ({unchecked} not checked again)" if unchecked else ""
    # The first ten characters of an ISO 8601 time are its date.
    oldest = min(offender.since[:10] for offender in earlier)
    return f"{text}, {len(still_open)} still open{note}, the oldest since {oldest}."


def _earlier_findings(outcome: NightOutcome, team: str) -> tuple[list[Offender], list[Offender]]:
    """Returns the findings of earlier nights that are still open, and those that are resolved."""
    unresolved: list[Offender] = []
    resolved: list[Offender] = []
    new_ids = {offender.id for _, offender in outcome.new_of()}
    for cluster, change in outcome.changes.items():
        left_out = new_ids.union(change.baseline.suggestions)
        unresolved += [o for o in outcome.unresolved(cluster) if o.id not in left_out]
        # A subject that now fails for another cause has not resolved its problem.
        resolved += [e.finding for e in change.resolved if not e.suggestion and not e.absorbed_by]

    if team:
        unresolved = [offender for offender in unresolved if offender.team == team]
        resolved = [offender for offender in resolved if offender.team == team]
    return unresolved, resolved


def _first(texts: list[str], limit: int | None, noun: str) -> list[str]:
    """Returns the first texts, and a line that counts the others."""
    shown = texts[:limit]
    rest = len(texts) - len(shown)
    if rest:
        shown.append(f"and {plural(rest, f'further {noun}')} in the report")
    return shown


def _short(text: str) -> str:
    """Returns the text on one line, cut to 400 columns."""
    return shorten(" ".join(text.split()), 400)
