"""Turns a test into a fault search (the marker ``k8sha_search``), or replays faults (``--k8sha-break``)."""

from __future__ import annotations

import os
import re
from collections.abc import Sequence
from dataclasses import dataclass
from functools import partial
from typing import TYPE_CHECKING, Any, NoReturn, cast

import pytest

from pytest_k8sha.core import clock, commands
from pytest_k8sha.core.errors import Inconclusive, NotEvaluated, UsageError
from pytest_k8sha.core.model import Verdict
from pytest_k8sha.faults.calls.fault import NAME, TARGET, CallFault
from pytest_k8sha.plugin.item_state import Case, case_of, is_search

if TYPE_CHECKING:
    from pytest_k8sha.faults.calls.findings import Findings, Problem
    from pytest_k8sha.faults.calls.search import Faults
    from pytest_k8sha.plugin.running_test import ClusterInTest
    from pytest_k8sha.plugin.session import Session

__tracebackhide__ = True  # hide this module's frames in pytest tracebacks

SECTION = "fault search"
_ENTRY = re.compile(rf"(?:{NAME} *-> *)?{TARGET}")
"""An entry of ``required`` or ``namespaces``, such as ``db`` or ``api -> cache``."""


@dataclass(frozen=True)
class SearchSpec:
    """The arguments of the marker, and the faults to replay."""

    required: list[str] | None = None
    namespaces: list[str] | None = None
    budget: int = 100
    max_timeout: float = 30.0
    recover_within: float = 60.0
    replay: Faults = ()

    @classmethod
    def of(cls, item: Any) -> SearchSpec:
        """Reads the marker and the options of a test. Raises `UsageError` for an invalid marker or fault."""
        marker = item.get_closest_marker("k8sha_search")
        positional = marker.args if marker else ()
        arguments = marker.kwargs if marker else {}

        allowed = [name for name in cls.__annotations__ if name != "replay"]
        unknown = [*positional, *(arguments.keys() - set(allowed))]
        if unknown:
            raise UsageError(
                "the marker k8sha_search has no such argument", value=unknown[0], allowed=allowed
            )

        for name, value in arguments.items():
            _validate_argument(name, value)

        replay = tuple(CallFault.parse(text) for text in item.config.option.k8sha_break)
        return cls(**arguments, replay=replay)


def _validate_argument(name: str, value: Any) -> None:
    """Raises `UsageError` unless an argument of the marker is a valid list, or a positive number."""
    examples = {"required": '["db", "api -> cache"]', "namespaces": '["shop"]'}
    if name not in examples:
        # Not isinstance, which accepts True.
        if type(value) not in {int, float} or value <= 0:
            problem = f"`{name}` of the marker k8sha_search must be a positive number"
            raise UsageError(problem, value=value)
        return

    if value is None:
        return

    is_list = isinstance(value, (list, tuple, set))
    if not is_list or not all(_ENTRY.fullmatch(str(entry)) for entry in value):
        problem = f"`{name}` of the marker k8sha_search must be a list such as {examples[name]}"
        raise UsageError(problem, value=value)


class FaultSearch:
    """The hooks that replace the one call of a test function by a search."""

    def __init__(self, session: Session) -> None:
        self._session = session
        self._running = False
        """Whether a search is calling the test function, through the same hook."""

    @pytest.hookimpl(tryfirst=True)
    def pytest_pyfunc_call(self, pyfuncitem: pytest.Function) -> bool | None:
        """Runs a search in place of the test function. Returns None for other tests, which pytest then calls."""
        case = case_of(pyfuncitem)
        if self._running or case is None or not is_search(pyfuncitem):
            return None
        if not case.cluster:
            raise UsageError(
                "a fault search runs on one cluster",
                remedy="use the fixture `cluster`, not `fleet`",
            )

        self._running = True
        try:
            self._search(case, SearchSpec.of(pyfuncitem))
        except (Inconclusive, NotEvaluated) as error:  # a skip would keep CI green
            case.judged = True
            raise Inconclusive(str(error)) from None
        finally:
            self._running = False
        return True

    def _search(self, case: Case, spec: SearchSpec) -> None:
        """Runs the test without a fault, then with each set of faults, and judges the runs."""
        from pytest_k8sha.faults.calls.findings import MARGIN, Findings
        from pytest_k8sha.faults.calls.runner import ProxiedTest
        from pytest_k8sha.faults.calls.search import Search

        cluster = self._session.cluster(case.cluster)
        timer = clock.Deadline(0)
        namespaces = spec.namespaces or []
        for name in namespaces:
            if not cluster.resource("v1", "Namespace").find(name):
                problem = (
                    "`namespaces` of the marker k8sha_search names no namespace of the cluster"
                )
                raise UsageError(problem, value=name)

        test = cast("ClusterInTest", cluster.running_test)
        proxy = test.proxy("k8sha_search", namespaces)
        proxy.hang_limit = spec.max_timeout + MARGIN
        runner = ProxiedTest(cluster, proxy, partial(_run_once, case), test.ready_namespaces)
        with runner.started() as first:
            # Only the run without a fault may skip the test. Under a fault, a skip counts as a failure.
            if isinstance(first.error, pytest.skip.Exception):
                raise first.error

            search = Search(
                runner, spec.budget, spec.recover_within, spec.replay, runner.background
            )
            findings = Findings(search, proxy.application.behind, spec.max_timeout, spec.required)
            search.run(first)
            findings.confirm()

        edges = []
        for dependency in findings.dependencies:
            # A replay tries too few faults to tell whether a dependency is required.
            need = "" if spec.replay else findings.need(dependency)
            edges.append(proxy.edge(dependency, case.item.nodeid, need))
        test.record_edges(edges)

        case.judge.measure("runs of the test", runner.runs, "runs")
        _conclude(case, findings, f"{runner.runs} runs in {timer.spent:.0f} s")

    def pytest_terminal_summary(self, terminalreporter: Any) -> None:
        """Prints the overview of each search that passed.

        pytest shows the sections of a test only if it fails.
        """
        for report in terminalreporter.getreports("passed"):
            for title, content in report.sections:
                if title == f"Captured {SECTION} call":
                    terminalreporter.write_sep("_", f"{SECTION}: {report.head_line}")
                    terminalreporter.line(content)


def _run_once(case: Case) -> BaseException | None:
    """Calls the test function, and returns the error that failed it. Only the first run adds to the test's report."""
    judge = case.judge
    earlier_findings = len(judge.findings)
    earlier_timelines = len(judge.timelines)
    try:
        case.item.ihook.pytest_pyfunc_call(pyfuncitem=case.item)
    except (pytest.exit.Exception, NotEvaluated, UsageError):
        raise
    except (Exception, pytest.fail.Exception, pytest.skip.Exception) as error:  # noqa: BLE001 - whatever fails a test
        return error
    else:
        for finding in judge.findings[earlier_findings:]:
            if finding.verdict in {Verdict.FAILED, Verdict.INCONCLUSIVE}:
                return AssertionError(str(finding))
        return None
    finally:
        if earlier_findings:
            del judge.findings[earlier_findings:]
        if earlier_timelines:
            del judge.timelines[earlier_timelines:]


def _conclude(case: Case, findings: Findings, effort: str) -> None:
    """Reports the search. Fails the test if the faults show a problem, and raises `Inconclusive` if they prove
    nothing."""
    from pytest_k8sha.faults.calls.engine import require_effect

    search = findings.search
    problems = findings.problems()
    replayed = search.results.get(search.replay)
    if replayed:
        # The user replays a fault to debug it, so the test fails with its own error.
        require_effect(replayed.faults, replayed.calls)
        if replayed.error and not isinstance(replayed.error, pytest.skip.Exception):
            for problem in problems:
                replayed.error.add_note(f"- {problem.text}")
            raise replayed.error
        if replayed.failed and not problems:
            pytest.fail(replayed.reason, pytrace=False)
    elif findings.dependencies:
        _report_search(case, findings, effort)

    if problems:
        _fail(case, problems)

    if search.incomplete:
        raise Inconclusive(
            f"{len(search.untried)} sets of faults were not tried, because {search.incomplete}"
        )

    if not findings.runs:
        remedy = "name the application's namespaces with k8sha_search(namespaces=[…])"
        raise Inconclusive(
            "no fault had an effect: the test makes no workload call another", remedy=remedy
        )


def _report_search(case: Case, findings: Findings, effort: str) -> None:
    """Adds the overview to the terminal output, and its tables to the record."""
    from pytest_k8sha.faults.calls import summary

    replay = partial(_replay_command, case.item)
    overview = "\n".join([effort, *summary.overview(findings, replay)])
    case.item.add_report_section("call", SECTION, overview)

    dependencies = summary.rows(findings)
    smallest = [{"replay": replay(run.faults)} for run in findings.smallest_sets()]
    untried = []
    for reason, sets in summary.untried(findings).items():
        untried += [{"faults": faults, "reason": reason} for faults in sets]

    tables = {
        "dependencies": dependencies,
        "smallest sets of faults": smallest,
        "not tried": untried,
    }
    for name, rows in tables.items():
        if rows:
            case.judge.tables[name] = list(rows)


def _fail(case: Case, problems: Sequence[Problem]) -> NoReturn:
    """Records a finding for each problem, and fails the test with all of them."""
    from pytest_k8sha.faults.calls.findings import REMEDIES

    count = "one problem" if len(problems) == 1 else f"{len(problems)} problems"
    lines = [f"the faults show {count}:"]
    for problem in problems:
        remedy = REMEDIES[problem.kind]
        command = _replay_command(case.item, problem.run.faults)
        subject = str(problem.run.faults[-1].dependency)
        case.judge.failed(
            subject, seen=problem.text, code=problem.kind, remedy=f"{remedy}; replay: `{command}`"
        )
        lines += [f"- {problem.text}", f"    remedy: {remedy}", f"    replay: {command}"]

    case.explained = True
    pytest.fail("\n".join(lines), pytrace=False)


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
