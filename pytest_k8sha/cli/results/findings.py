"""``k8sha findings``: lists and filters the problems of a run."""

from __future__ import annotations

from dataclasses import replace
from pathlib import Path
from typing import TYPE_CHECKING

import click

from pytest_k8sha.cli import console, options
from pytest_k8sha.cli.results import recorded_run
from pytest_k8sha.core.errors import UsageError
from pytest_k8sha.core.text import plural
from pytest_k8sha.results.not_checked import gaps
from pytest_k8sha.results.problems import problem_lookup, problems
from pytest_k8sha.results.problems.filters import Filters, validate_prefixes
from pytest_k8sha.results.terminal import problem_list
from pytest_k8sha.results.terminal.overview import Overview

if TYPE_CHECKING:
    from pytest_k8sha.results.model import ReportModel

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


@click.command("findings", cls=options.Command, epilog=_EPILOG)
@click.argument("runs", nargs=-1, type=options.PATH, metavar="[RUN]…")
@options.teams
@recorded_run.cluster_option
@options.repeatable("--check", metavar="ID[,ID]", help="Only this check, or a prefix such as TEN.")
@click.option(
    "--severity", type=click.Choice(SEVERITIES), help="Only this severity and higher ones."
)
@options.repeatable("--consequence", type=click.Choice(CONSEQUENCES), help="Only this one.")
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
    filters = Filters(
        clusters=options.split(cluster),
        prefixes=tuple(text.upper() for text in options.split(check)),
        severity=severity or "",
        consequences=consequence,
        search=search,
    )
    recorded_run.check_clusters(filters.clusters, model)
    validate_prefixes(filters.prefixes, model)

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
        console.dump({**document, "hidden": hidden, **gaps.as_json(model)})
        return

    counted = []
    if not (suggestions or filters.selects_suggestions):
        requested = problem_lookup.requested_checks(model)
        counted = [p for p in shown if not problem_lookup.is_listed(p, requested)]
        shown = [p for p in shown if problem_lookup.is_listed(p, requested)]

    console.say_all(problem_list.lines(shown))

    console.say(problem_list.summary(shown, hidden, arguments))
    if counted:
        console.say(f"{plural(len(counted), 'suggestion')} not listed: add --suggestions")
    console.say_all(Overview(model, arguments=arguments).caveats())


def _show_gaps(model: ReportModel, filters: Filters, *, as_json: bool) -> None:
    """Prints the checks and subjects that have no verdict."""
    selected = replace(
        model,
        results=[result for result in model.results if filters.match_result(result)],
        absent=[result for result in model.absent if filters.match_result(result)],
    )
    if as_json:
        console.dump(gaps.as_json(selected))
        return

    details = "\n".join(gaps.details(selected))
    console.say(details or "no selected check or subject lacks a verdict")
