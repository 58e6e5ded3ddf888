"""Turns a test into a fault search (the marker ``k8sha_search``), or replays faults (``--k8sha-break``)."""

from __future__ import annotations

import os
import re
from dataclasses import dataclass
from functools import partial
from typing import TYPE_CHECKING, Any, cast

import pytest

from pytest_k8sha.core import clock, commands
from pytest_k8sha.core.errors import Inconclusive, NotEvaluated, UsageError
from pytest_k8sha.core.model import Verdict
from pytest_k8sha.faults.calls.fault import NAME, TARGET, CallFault
from pytest_k8sha.plugin.item_state import Case, case_of, is_search

if TYPE_CHECKING:
    from pytest_k8sha.faults.calls.findings import Findings
    from pytest_k8sha.faults.calls.search import Faults
    from pytest_k8sha.plugin.running_test import ClusterInTest
    from pytest_k8sha.plugin.session import Session

__tracebackhide__ = True  # hide this module's frames in pytest tracebacks

SECTION = "fault search"
_ENTRY = re.compile(rf"(?:{NAME} *-> *)?{TARGET}")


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
        """Raises `UsageError` for an invalid marker or fault."""
        marker = item.get_closest_marker("k8sha_search")
        arguments = marker.kwargs if marker else {}
        allowed = [name for name in cls.__annotations__ if name != "replay"]
        unknown = [*(marker.args if marker else ()), *(arguments.keys() - set(allowed))]
        if unknown:
            raise UsageError(
                "the marker k8sha_search has no such argument", value=unknown[0], allowed=allowed
            )

        for name, value in arguments.items():
            if name not in {"required", "namespaces"}:
                if type(value) not in {int, float} or value <= 0:
                    raise UsageError(
                        f"`{name}` of the marker k8sha_search must be a positive number",
                        value=value,
                    )
            elif value is not None and not (
                isinstance(value, (list, tuple, set))
                and all(_ENTRY.fullmatch(str(entry)) for entry in value)
            ):
                example = '["db", "api -> cache"]' if name == "required" else '["shop"]'
                raise UsageError(
                    f"`{name}` of the marker k8sha_search must be a list such as {example}",
                    value=value,
                )

        return cls(**arguments, replay=tuple(map(CallFault.parse, item.config.option.k8sha_break)))


class FaultSearch:
    def __init__(self, session: Session) -> None:
        self._session = session
        self._running = False

    @pytest.hookimpl(tryfirst=True)
    def pytest_pyfunc_call(self, pyfuncitem: pytest.Function) -> bool | None:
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
        from pytest_k8sha.faults.calls.findings import MARGIN, Findings
        from pytest_k8sha.faults.calls.runner import ProxiedTest
        from pytest_k8sha.faults.calls.search import Search

        cluster = self._session.cluster(case.cluster)
        timer = clock.Deadline(0)
        test = cast("ClusterInTest", cluster.running_test)
        for name in spec.namespaces or ():
            if not cluster.resource("v1", "Namespace").find(name):
                raise UsageError(
                    "`namespaces` of the marker k8sha_search names no namespace of the cluster",
                    value=name,
                )

        proxy = test.proxy("k8sha_search", spec.namespaces or ())
        proxy.hang_limit = spec.max_timeout + MARGIN
        runner = ProxiedTest(cluster, proxy, partial(_run_once, case), test.ready_namespaces)
        with runner.started() as first:
            # under a fault, a skip counts as a failure.
            if isinstance(first.error, pytest.skip.Exception):
                raise first.error

            search = Search(
                runner, spec.budget, spec.recover_within, spec.replay, runner.background
            )
            findings = Findings(search, proxy.application.behind, spec.max_timeout, spec.required)
            search.run(first)
            findings.confirm()

        needs = {
            dependency: "" if spec.replay else findings.need(dependency)
            for dependency in findings.dependencies
        }
        test.record_edges(
            [proxy.edge(dependency, case.item.nodeid, need) for dependency, need in needs.items()]
        )
        case.judge.measure("runs of the test", runner.runs, "runs")
        _conclude(case, findings, f"{runner.runs} runs in {timer.spent:.0f} s")

    def pytest_terminal_summary(self, terminalreporter: Any) -> None:
        """pytest shows the sections of a test only if it fails."""
        for report in terminalreporter.getreports("passed"):
            for title, content in report.sections:
                if title == f"Captured {SECTION} call":
                    terminalreporter.write_sep("_", f"{SECTION}: {report.head_line}")
                    terminalreporter.line(content)


def _run_once(case: Case) -> BaseException | None:
    """Only the first run adds to the test's report."""
    judge = case.judge
    findings = len(judge.findings)
    timelines = len(judge.timelines)
    try:
        case.item.ihook.pytest_pyfunc_call(pyfuncitem=case.item)
    except (pytest.exit.Exception, NotEvaluated, UsageError):
        raise
    except (Exception, pytest.fail.Exception, pytest.skip.Exception) as error:  # noqa: BLE001 - whatever fails a test
        return error
    else:
        unmet = [
            f
            for f in judge.findings[findings:]
            if f.verdict in {Verdict.FAILED, Verdict.INCONCLUSIVE}
        ]
        return AssertionError(str(unmet[0])) if unmet else None
    finally:
        del (
            judge.findings[findings or len(judge.findings) :],
            judge.timelines[timelines or len(judge.timelines) :],
        )


def _conclude(case: Case, findings: Findings, effort: str) -> None:
    from pytest_k8sha.faults.calls import summary
    from pytest_k8sha.faults.calls.engine import require_effect
    from pytest_k8sha.faults.calls.findings import REMEDIES

    search = findings.search
    replay = partial(_replay_command, case.item)
    problems = findings.problems()
    run = search.results.get(search.replay)
    if run:
        require_effect(run.faults, run.calls)
        if run.error and not isinstance(run.error, pytest.skip.Exception):
            for problem in problems:
                run.error.add_note(f"- {problem.text}")
            raise run.error
        if run.failed and not problems:
            pytest.fail(run.reason, pytrace=False)
    elif findings.dependencies:
        case.item.add_report_section(
            "call", SECTION, "\n".join([effort, *summary.overview(findings, replay)])
        )
        tables = {
            "dependencies": summary.rows(findings),
            "smallest sets of faults": [
                {"replay": replay(run.faults)} for run in findings.smallest_sets()
            ],
            "not tried": [
                {"faults": f, "reason": r}
                for r, names in summary.untried(findings).items()
                for f in names
            ],
        }
        case.judge.tables |= {name: list(rows) for name, rows in tables.items() if rows}

    lines = []
    for problem in problems:
        remedy = REMEDIES[problem.kind]
        command = replay(problem.run.faults)
        subject = str(problem.run.faults[-1].dependency)
        case.judge.failed(
            subject, seen=problem.text, code=problem.kind, remedy=f"{remedy}; replay: `{command}`"
        )
        lines += [f"- {problem.text}", f"    remedy: {remedy}", f"    replay: {command}"]

    if problems:
        case.explained = True
        count = "one problem" if len(problems) == 1 else f"{len(problems)} problems"
        pytest.fail("\n".join([f"the faults show {count}:", *lines]), pytrace=False)

    if search.incomplete:
        raise Inconclusive(
            f"{len(search.untried)} sets of faults were not tried, because {search.incomplete}"
        )

    if not findings.runs:
        remedy = "name the application's namespaces with k8sha_search(namespaces=[…])"
        raise Inconclusive(
            "no fault had an effect: the test makes no workload call another", remedy=remedy
        )


def _replay_command(item: pytest.Item, faults: Faults) -> str:
    """Repeats the options for clusters that are on the command line; the ini file applies by itself."""
    config = item.config
    typed = {argument.partition("=")[0] for argument in map(str, config.invocation_params.args)}
    clusters = {name: config.getoption(name) for name in ("k8sha_cluster", "k8sha_fleet")}
    kept = {
        name: value for name, value in clusters.items() if f"--{name.replace('_', '-')}" in typed
    }
    options = commands.options(**kept, k8sha_break=list(map(str, faults)))
    path = os.path.relpath(item.path, config.invocation_params.dir)
    return commands.command("pytest {} {}", f"{path}::{item.nodeid.partition('::')[2]}", options)
