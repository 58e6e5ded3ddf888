"""Reports a fault search or a replay, and gives its test the verdict."""

from __future__ import annotations

import os
from collections.abc import Sequence
from functools import partial
from typing import TYPE_CHECKING

import pytest

from pytest_k8sha.core import commands
from pytest_k8sha.core.errors import Inconclusive
from pytest_k8sha.core.model import ObjectRef
from pytest_k8sha.experiments.calls import summary
from pytest_k8sha.experiments.calls.engine import require_effect
from pytest_k8sha.experiments.calls.problems import REMEDIES, Problem
from pytest_k8sha.experiments.calls.runs import Faults, Run, describe
from pytest_k8sha.plugin.item_state import SEARCH_SECTION, Case

if TYPE_CHECKING:
    from pytest_k8sha.experiments.calls.application import Application
    from pytest_k8sha.experiments.calls.findings import Findings
    from pytest_k8sha.experiments.calls.runner import ProxiedTest

__tracebackhide__ = True  # hide this module's frames in pytest tracebacks

_API_VERSIONS = {
    "Pod": "v1",
    "Job": "batch/v1",
    **dict.fromkeys(["Deployment", "StatefulSet", "DaemonSet", "ReplicaSet"], "apps/v1"),
}


def conclude(case: Case, findings: Findings, runner: ProxiedTest, seconds: float) -> None:
    """Fails the test if the faults show a problem, and raises `Inconclusive` if they prove nothing."""
    search = findings.search
    problems = findings.problems()
    replay = partial(_replay_command, case.item)
    effort = f"{runner.runs} runs in {seconds:.0f} s"

    overview = []
    replayed = search.results.get(search.replay)
    if replayed:
        _conclude_replay(replayed, problems)
    elif findings.dependencies:
        overview = ["", *summary.overview(findings, replay)]
        _record_tables(case, findings)

    if problems:
        _record_problems(case, problems, runner.proxy.application)
        count = "one problem" if len(problems) == 1 else f"{len(problems)} problems"
        headline = f"the faults show {count} ({effort})"
        lines = [headline, *overview, *summary.problem_lines(problems, replay)]
        case.explained = True
        pytest.fail("\n".join(lines), pytrace=False)

    if overview:
        case.item.add_report_section("call", SEARCH_SECTION, "\n".join([effort, *overview]))
    _require_conclusive(findings, runner)


def _conclude_replay(run: Run, problems: Sequence[Problem]) -> None:
    """The user replays a fault to debug it, so the test fails with its own error, or with that of its invariant."""
    require_effect(run.faults, run.calls)

    error = next(iter(run.invariants.violations.values()), run.error)
    if error and not isinstance(error, pytest.skip.Exception):
        error.add_note(f"active fault: {describe(run.faults)}")
        for problem in problems:
            error.add_note(f"- {problem.text}")
            for detail in problem.details:
                error.add_note(f"    {detail}")
        raise error

    if run.failed and not problems:
        pytest.fail(f"{run.reason}\nactive fault: {describe(run.faults)}", pytrace=False)


def _require_conclusive(findings: Findings, runner: ProxiedTest) -> None:
    search = findings.search
    if search.incomplete:
        raise Inconclusive(
            f"{len(search.untried)} sets of faults were not tried, because {search.incomplete}",
            remedy="raise `budget` in the marker k8sha_search" if search.budget <= 0 else None,
        )

    if not any(run.had_effect for run in search.results.values()):
        remedy = "name the application's namespaces with k8sha_search(namespaces=[…])"
        raise Inconclusive(
            "no fault had an effect: the test makes no workload call another", remedy=remedy
        )

    findings.violations.require_conclusive(stated_late=runner.stated_late)


def _record_tables(case: Case, findings: Findings) -> None:
    smallest = [
        {"replay": _replay_command(case.item, run.faults)} for run in findings.smallest_sets()
    ]
    untried = []
    for reason, sets in summary.untried(findings).items():
        untried += [{"faults": faults, "reason": reason} for faults in sets]

    tables = {
        "dependencies": summary.rows(findings),
        "operations": summary.operation_rows(findings),
        "smallest sets of faults": smallest,
        "not tried": untried,
        "inconclusive invariants": [{"invariant": text} for text in findings.violations.doubts()],
    }
    for name, rows in tables.items():
        if rows:
            case.judge.table(name, rows)


def _record_problems(case: Case, problems: Sequence[Problem], application: Application) -> None:
    for problem in problems:
        case.judge.failed(
            problem.subject,
            about=_caller_of(problem, application),
            code=problem.kind,
            seen="; ".join([problem.text, *problem.details]),
            remedy=REMEDIES[problem.kind],
            replay=_replay_command(case.item, problem.run.faults),
        )


def _caller_of(problem: Problem, application: Application) -> ObjectRef:
    name = problem.run.faults[-1].dependency.caller
    workloads = application.callers(name)
    if not workloads:  # its pods have ended
        return ObjectRef("Workload", name, api_version="")

    workload = workloads[0]
    api_version = _API_VERSIONS.get(workload.kind, "")
    return ObjectRef(workload.kind, workload.name, workload.namespace, api_version)


def _replay_command(item: pytest.Item, faults: Faults) -> str:
    """Returns the command that runs the test with these faults."""
    config = item.config
    typed = {str(argument).partition("=")[0] for argument in config.invocation_params.args}

    # It repeats only the clusters of the command line. The ini file applies by itself.
    clusters = {}
    if "--k8sha-cluster" in typed:
        clusters["k8sha_cluster"] = config.getoption("k8sha_cluster")
    if "--k8sha-fleet" in typed:
        clusters["k8sha_fleet"] = config.getoption("k8sha_fleet")
    options = commands.options(**clusters, k8sha_break=[str(fault) for fault in faults])

    path = os.path.relpath(item.path, config.invocation_params.dir)
    name = item.nodeid.partition("::")[2]
    return commands.command("pytest {} {}", f"{path}::{name}", options)
