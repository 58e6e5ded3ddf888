"""``k8sha findings``: lists and filters the problems of a run."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from dataclasses import replace
from difflib import get_close_matches
from pathlib import Path
from typing import Any

import click

from pytest_k8sha.cli import console, options, recorded_run
from pytest_k8sha.core.errors import UsageError
from pytest_k8sha.core.model import Verdict
from pytest_k8sha.core.text import one_line
from pytest_k8sha.reports import gaps
from pytest_k8sha.reports.fix_text import unresolved
from pytest_k8sha.reports.labels import plural
from pytest_k8sha.reports.model import ReportModel, severity_rank
from pytest_k8sha.reports.problems import Problem, problems
from pytest_k8sha.reports.screen import cut

SEVERITIES = ("critical", "high", "medium", "low")
CONSEQUENCES = ("broken", "exposed", "maintenance", "loss", "hygiene")

_REHEARSALS = {Verdict.PASSED: "rehearsed {}", Verdict.FAILED: "patch withheld"}


@click.command("findings")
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
    accepted: bool,
    not_evaluated: bool,
    records: tuple[Path, ...],
    exceptions: Path | None,
    as_json: bool,
) -> None:
    """List the problems of a run, most urgent first.

    RUN is a record or its folder (default: k8sha-out). A problem is one object with one cause; `k8sha explain`,
    `k8sha fix` and `k8sha accept` take its id or its cause. The exit code is 0 whatever the problems.
    """
    if not_evaluated and (consequence or search or accepted):
        raise UsageError(
            "--consequence, --search and --accepted apply to problems, not to --not-evaluated"
        )

    model, arguments = recorded_run.read([*runs, *records], exceptions, team, namespace)
    clusters = options.split(cluster)
    prefixes = tuple(text.upper() for text in options.split(check))
    recorded_run.check_clusters(clusters, model)
    _check_prefixes(prefixes, model)

    def selects(cluster_name: str, checks: Sequence[str], level: str) -> bool:
        return (
            (not clusters or cluster_name in clusters)
            and (not prefixes or any(name.upper().startswith(prefixes) for name in checks))
            and (not level or severity_rank(level) >= severity_rank(severity or ""))
        )

    if not_evaluated:
        selected = replace(
            model,
            results=[r for r in model.results if selects(r.cluster, [r.name], r.severity)],
            absent=[r for r in model.absent if selects(r.cluster, [r.name], r.severity)],
        )
        if as_json:
            console.dump(_gaps(selected))
        else:
            console.say(
                "\n".join(gaps.details(selected)) or "no selected check or subject lacks a verdict"
            )
        return

    everything = problems(model)
    matches = [
        problem
        for problem in everything
        if selects(problem.cluster, problem.checks, problem.severity)
        and (not consequence or problem.consequence.name.lower() in consequence)
        and _contains(problem, search)
    ]
    shown = [problem for problem in matches if accepted or not problem.accepted]
    if as_json:
        from pytest_k8sha.reports import json_export

        hidden = {"filtered": len(everything) - len(matches), "accepted": len(matches) - len(shown)}
        console.dump(
            {**json_export.problems_as_json(shown, model), "hidden": hidden, **_gaps(model)}
        )
        return

    for line in _lines(shown):
        console.say(line)

    counts = [
        plural(len(shown), "problem"),
        plural(len({problem.cause for problem in shown}), "cause"),
    ]
    counts += (
        [f"{len(everything) - len(matches):,} hidden by the filters"]
        if len(matches) < len(everything)
        else []
    )
    counts += (
        [f"{len(matches) - len(shown):,} accepted (--accepted lists them)"]
        if len(shown) < len(matches)
        else []
    )
    console.say(", ".join(counts) + (f"; details: k8sha explain ID{arguments}" if shown else ""))
    for line in recorded_run.caveats(model, arguments):
        console.say(line)


def _check_prefixes(prefixes: Sequence[str], model: ReportModel) -> None:
    """Raises `UsageError` for a check that is not in the run, since an empty list would look like a pass."""
    names = sorted({result.name.upper() for result in (*model.results, *model.absent)})
    for prefix in prefixes:
        if not any(name.startswith(prefix) for name in names):
            hint = "".join(
                f"did you mean {name}? " for name in get_close_matches(prefix, names, n=1)
            )
            raise UsageError(
                "the run has no such check",
                value=prefix,
                remedy=f"{hint}`k8sha catalog` lists them",
            )


def _contains(problem: Problem, search: str) -> bool:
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
    """Yields the problems by cause and urgency. Each is one line, so that grep finds it."""
    groups: dict[tuple[str, str], list[Problem]] = {}
    for problem in problems:
        kind = problem.purpose or ("add-ons" if problem.add_on else "minor" * problem.minor)
        groups.setdefault((problem.cause, kind), []).append(problem)

    for (cause, kind), group in groups.items():
        checks = ", ".join(dict.fromkeys(check for problem in group for check in problem.checks))
        yield one_line(
            f"{cause}: {'; '.join(filter(None, [group[0].consequence.label, kind]))} ({checks})"
        )
        for problem in group:
            patch = "partial patch" if unresolved(problem) else "patch" if problem.fix else ""
            patch = _REHEARSALS.get(problem.rehearsal.verdict, "{}").format(patch)
            facts = [problem.cluster, problem.team and f"team {problem.team}", patch]
            notes = ", ".join(filter(None, [*facts, "accepted" if problem.accepted else ""]))
            title = cut(problem.title, 3, f" ({one_line(notes)})" if notes else "")
            yield f"  {problem.id}  {problem.severity or 'unrated':<8}  {title}"
        yield ""


def _gaps(model: ReportModel) -> dict[str, Any]:
    without_verdict = (Verdict.INCONCLUSIVE, Verdict.NOT_EVALUATED)
    results = [result for verdict in without_verdict for result in model.with_verdict(verdict)]
    return {
        "warnings": [
            *gaps.unreliable(model),
            *(cluster.problem for cluster in model.clusters if cluster.problem),
        ],
        "without_verdict": [
            {
                "check": result.name,
                "cluster": result.cluster,
                "severity": result.severity,
                "verdict": str(result.verdict),
                "reason": result.unfinished or result.reason,
                "subjects": [
                    finding.as_dict()
                    for finding in result.findings
                    if finding.verdict in without_verdict
                ],
            }
            for result in (*results, *gaps.partly_checked(model))
        ],
    }
