"""``k8sha findings``: lists and filters the problems of a run."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from dataclasses import dataclass, replace
from difflib import get_close_matches
from pathlib import Path
from typing import Any

import click

from pytest_k8sha.cli import console, options
from pytest_k8sha.cli.results import recorded_run
from pytest_k8sha.core.errors import UsageError
from pytest_k8sha.core.grouping import grouped
from pytest_k8sha.core.model import Verdict
from pytest_k8sha.core.text import one_line, plural
from pytest_k8sha.results.fixes.fix_text import replay_line, unresolved
from pytest_k8sha.results.model import ReportModel, Result, severity_rank
from pytest_k8sha.results.not_checked import gaps
from pytest_k8sha.results.problems import Problem, problem_lookup, problems
from pytest_k8sha.results.screen import cut, wrap

SEVERITIES = ("critical", "high", "medium", "low")
CONSEQUENCES = ("broken", "exposed", "maintenance", "loss", "dependency", "hygiene")


_EPILOG = """
For --consequence, `broken` is broken now or running out, `exposed` is open to other tenants, `maintenance`
fails at a drain or update, `loss` fails when a node, a zone or data is lost, `dependency` comes from a fault
search, and `hygiene` is minor.

Among problems with the same consequence, the control plane, the cluster DNS, entry points and databases come
first. An entry point is a workload behind a load balancer, a node port, or host port 80 or 443. Most problems
of `loss` and `maintenance` are minor if their severity is below high and they affect only their own object.

A missing budget or preStop hook, a disruptive update strategy, and a spread that leaves a replacement Pending
are problems only for the cluster DNS, an entry point, a database, or the backend of a route outside add-ons.
A budget that selects nothing is a problem if a similar workload with several replicas has none.

A single replica is a problem unless it has the strategy Recreate, is a worker without a Service, or belongs
to an add-on. It always is one if it cannot move to another node or zone. Pods with a negative priority and no
Service need no redundancy.

A permission of a service account beyond its namespace is a problem, unless it only reads workloads and
cluster-scoped objects. Probes, requests, image tags, quotas and a third replica are suggestions, unless a
check measured a failure.
"""


@click.command("findings", epilog=_EPILOG)
@click.argument("runs", nargs=-1, type=click.Path(path_type=Path), metavar="[RUN]…")
@options.teams
@click.option(
    "--cluster",
    multiple=True,
    metavar="NAME[,NAME]",
    help="Only this cluster of the run. Repeatable.",
)
@click.option(
    "--check",
    multiple=True,
    metavar="ID[,ID]",
    help="Only this check, or a prefix such as TEN. Repeatable.",
)
@click.option(
    "--severity", type=click.Choice(SEVERITIES), help="Only this severity and higher ones."
)
@click.option(
    "--consequence",
    multiple=True,
    type=click.Choice(CONSEQUENCES),
    help="Only this one. Repeatable.",
)
@click.option(
    "--search",
    default="",
    metavar="TEXT",
    help="Only problems whose texts contain each of these words.",
)
@click.option(
    "--suggestions",
    is_flag=True,
    help="List the suggestions instead: good practices without a consequence on this cluster.",
)
@click.option("--accepted", is_flag=True, help="Also list the problems that exceptions accept.")
@click.option(
    "--not-evaluated",
    is_flag=True,
    help="List the checks and subjects without a verdict, and why, instead.",
)
@recorded_run.record_options
@options.as_json
@options.debug
def findings(
    runs: tuple[Path, ...],
    *,
    team: tuple[str, ...],
    namespace: tuple[str, ...],
    cluster: tuple[str, ...],
    check: tuple[str, ...],
    severity: str | None,
    consequence: tuple[str, ...],
    search: str,
    suggestions: bool,
    accepted: bool,
    not_evaluated: bool,
    records: tuple[Path, ...],
    exceptions: Path | None,
    as_json: bool,
) -> None:
    """List the problems of a run, most urgent first.

    RUN is a record or its folder (default: k8sha-out). A problem is one object with one cause; `k8sha explain`,
    `k8sha fix` and `k8sha accept` take its id or its cause. Suggestions are only counted, unless --suggestions,
    --check or --consequence hygiene selects them; --json has both. The exit code is 0 whatever the problems.
    """
    if not_evaluated and (consequence or search or accepted or suggestions):
        raise UsageError(
            "--consequence, --search, --suggestions and --accepted apply to problems, not to --not-evaluated"
        )

    model, arguments = recorded_run.read([*runs, *records], exceptions, team, namespace)
    filters = _Filters(
        clusters=options.split(cluster),
        prefixes=tuple(text.upper() for text in options.split(check)),
        severity=severity or "",
        consequences=consequence,
        search=search,
    )
    recorded_run.check_clusters(filters.clusters, model)
    _validate_prefixes(filters.prefixes, model)

    if not_evaluated:
        _show_gaps(model, filters, as_json=as_json)
        return

    everything = problems(model)
    if suggestions:
        everything = [problem for problem in everything if problem.suggestion]

    matches = [problem for problem in everything if filters.match_problem(problem)]
    shown = [problem for problem in matches if accepted or not problem.accepted]
    hidden = {"filtered": len(everything) - len(matches), "accepted": len(matches) - len(shown)}
    if as_json:
        from pytest_k8sha.results.formats import json_export

        document = json_export.problems_as_json(shown, model)
        console.dump({**document, "hidden": hidden, **_gaps_as_json(model)})
        return

    counted = []
    if not (suggestions or filters.selects_suggestions):
        requested = problem_lookup.requested_checks(model)
        counted = [p for p in shown if not problem_lookup.is_listed(p, requested)]
        shown = [p for p in shown if problem_lookup.is_listed(p, requested)]

    for line in _lines(shown):
        console.say(line)

    console.say(_summary(shown, hidden, arguments))
    if counted:
        console.say(f"{plural(len(counted), 'suggestion')} not listed: add --suggestions")
    for line in recorded_run.caveats(model, arguments):
        console.say(line)


@dataclass(frozen=True)
class _Filters:
    """The options that narrow the list. One that is empty matches everything."""

    clusters: list[str]
    prefixes: tuple[str, ...]
    severity: str
    consequences: tuple[str, ...]
    search: str

    @property
    def selects_suggestions(self) -> bool:
        return bool(self.prefixes) or "hygiene" in self.consequences

    def match_result(self, result: Result) -> bool:
        return self._match(result.cluster, [result.name], result.severity)

    def match_problem(self, problem: Problem) -> bool:
        if not self._match(problem.cluster, problem.checks, problem.severity):
            return False
        if self.consequences and problem.consequence.name.lower() not in self.consequences:
            return False
        return _contains(problem, self.search)

    def _match(self, cluster: str, checks: Sequence[str], severity: str) -> bool:
        if self.clusters and cluster not in self.clusters:
            return False
        if self.prefixes and not any(name.upper().startswith(self.prefixes) for name in checks):
            return False
        if not severity:  # an unrated one could have any severity
            return True
        return severity_rank(severity) >= severity_rank(self.severity)


def _summary(shown: Sequence[Problem], hidden: dict[str, int], arguments: str) -> str:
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


def _validate_prefixes(prefixes: Sequence[str], model: ReportModel) -> None:
    """Raises `UsageError` for a check that is not in the run, since an empty list would look like a pass."""
    names = sorted({result.name.upper() for result in (*model.results, *model.absent)})
    for prefix in prefixes:
        if any(name.startswith(prefix) for name in names):
            continue

        similar = get_close_matches(prefix, names, n=1)
        hint = f"did you mean {similar[0]}? " if similar else ""
        raise UsageError(
            "the run has no such check", value=prefix, remedy=f"{hint}`k8sha catalog` lists them"
        )


def _contains(problem: Problem, search: str) -> bool:
    """Whether each word of ``search`` occurs in some text of the problem, in any case."""
    texts = [
        problem.id,
        problem.cause,
        problem.title,
        problem.object,
        problem.remedy,
        problem.team,
        problem.cluster,
    ]
    texts += [f"{finding.check} {finding.subject} {finding.seen}" for finding in problem.findings]
    text = " ".join(texts).lower()
    return all(term in text for term in search.lower().split())


def _lines(problems: Sequence[Problem]) -> Iterator[str]:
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
    if problem.rehearsal.verdict is Verdict.FAILED:
        return "patch withheld"

    patch = ""
    if unresolved(problem):
        patch = "partial patch"
    elif problem.fix:
        patch = "patch"

    if problem.rehearsal.verdict is Verdict.PASSED:
        return f"rehearsed {patch}"
    if problem.rehearsal.verdict is Verdict.INCONCLUSIVE:
        return f"partly rehearsed {patch}"
    return patch


def _show_gaps(model: ReportModel, filters: _Filters, *, as_json: bool) -> None:
    """Prints the checks and subjects that have no verdict."""
    selected = replace(
        model,
        results=[result for result in model.results if filters.match_result(result)],
        absent=[result for result in model.absent if filters.match_result(result)],
    )
    if as_json:
        console.dump(_gaps_as_json(selected))
        return

    details = "\n".join(gaps.details(selected))
    console.say(details or "no selected check or subject lacks a verdict")


def _gaps_as_json(model: ReportModel) -> dict[str, Any]:
    """Returns what limits the run: warnings about records and clusters, and the results without a complete verdict."""
    warnings = list(gaps.unreliable(model))
    warnings += [cluster.problem for cluster in model.clusters if cluster.problem]

    results = [
        *model.with_verdict(Verdict.INCONCLUSIVE),
        *model.with_verdict(Verdict.NOT_EVALUATED),
        *gaps.partly_checked(model),
    ]
    return {"warnings": warnings, "without_verdict": [_gap_as_json(result) for result in results]}


def _gap_as_json(result: Result) -> dict[str, Any]:
    without_verdict = {Verdict.INCONCLUSIVE, Verdict.NOT_EVALUATED}
    subjects = [finding for finding in result.findings if finding.verdict in without_verdict]
    return {
        "check": result.name,
        "cluster": result.cluster,
        "severity": result.severity,
        "verdict": str(result.verdict),
        "reason": result.unfinished or result.reason,
        "subjects": [finding.as_dict() for finding in subjects],
    }
