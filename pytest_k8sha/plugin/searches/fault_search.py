"""Turns a test into a fault search (the marker ``k8sha_search``), or replays faults (``--k8sha-break``)."""

from __future__ import annotations

import re
from dataclasses import dataclass
from functools import partial
from typing import TYPE_CHECKING, Any

import pytest

from pytest_k8sha.core import clock
from pytest_k8sha.core.assertions import blocks
from pytest_k8sha.core.errors import Inconclusive, NotEvaluated, UsageError
from pytest_k8sha.core.model import Verdict
from pytest_k8sha.experiments.calls.fault import NAME, TARGET, CallFault
from pytest_k8sha.plugin.fixture_support import forgotten_steps, running_test
from pytest_k8sha.plugin.item_state import SEARCH_SECTION, Case, case_of, is_search
from pytest_k8sha.plugin.searches.invariants import invariants_of

if TYPE_CHECKING:
    from pytest_k8sha.experiments.calls.findings import Findings
    from pytest_k8sha.experiments.calls.runner import ProxiedTest
    from pytest_k8sha.experiments.calls.runs import Faults, Run
    from pytest_k8sha.plugin.session import Session

__tracebackhide__ = True  # hide this module's frames in pytest tracebacks

_PROGRESS_INTERVAL = 5.0
"""The least number of seconds between two lines about faults, without ``-v``."""
_ENTRY = re.compile(rf"(?:{NAME} *-> *)?{TARGET}")
"""An entry of ``required`` or ``namespaces``, such as ``db`` or ``api -> cache``."""


@dataclass(frozen=True)
class SearchSpec:
    """The arguments of the marker, and the faults to replay.

    ``required`` lists the dependencies whose errors may fail the test, as ``TARGET`` or ``CALLER -> TARGET``.
    ``namespaces`` adds callers to those in the namespaces of the test and its fixtures. ``budget`` limits the runs with
    faults. ``max_timeout`` and ``recover_within`` are in seconds.

    The test first runs twice to show the calls. If it survives the hang of a call, that call is delayed by 80% of its
    timeout. Faults are combined only where one made a new call appear. So two redundant services that are both always
    called each count as optional. A call that is cached, or made only now and then, is listed as not tried.

    *Attempts* is how many calls one call becomes under a fault. A write after a cache miss counts too, and the test's
    own retries count for the first service. Retries that follow only a timeout are not counted.

    If pods have probes, the calls that they make in the background are refused for as long as a probe takes to fail,
    and for at most 48 s. If no pod of the caller is then ready, the dependency is required.

    The search closes open connections at its start and at its end. At the start, it repeats a failing test up to ten
    times, and then restarts the clients. At the end, it repeats the test until it passes if other tests share the
    application. To go on after a service has not recovered, it kills the first container of that service's pods.

    Paths that differ only in an id are one *operation*. An id is a segment that looks like one, or that changes between
    runs. ``GET``, ``HEAD``, ``OPTIONS``, and the gRPC methods ``Get…`` and ``List…`` are reads, and all others are
    writes. The search tries these faults on operations:

    - ``status 503`` on each operation, and on each repeated call of it. With an invariant, also on only the first
      attempt of a call that is retried.
    - ``hang`` on each operation whose dependency has a timeout. With an invariant, also on each repeated write.
    - ``drop-response`` on each write. With an invariant, also on all attempts of a write, the first call of each
      ``GET``, and the first reply over plain TCP.
    - ``drop-response hang`` on each write that is retried only after a timeout. With an invariant, on each write that
      has a timeout.

    Of more than five calls of one operation, only the first two and the last get a fault of their own. An operation
    that is called only after a fault, such as a refund, gets none. A fault on all attempts of a call also affects the
    later calls of its operation.

    Without an invariant, a ``budget`` that ends among these faults does not make the search inconclusive, and the
    output lists the rest. Such a test reports duplicate work or a lost response if it fails although the retry
    succeeded, or although it survives an error of that call.

    The causes ``partial-work``, ``lost-response`` and ``duplicate-work`` are critical. ``no-timeout``,
    ``call-does-not-recover`` and ``new-required-dependency`` are high, and ``timeout-order`` and ``retries-multiply``
    are medium.

    The search shows its progress every few seconds, and with ``-v`` each fault.
    """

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
        self._next_progress = clock.Deadline(0)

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
        from pytest_k8sha.api.calls import proxy_of
        from pytest_k8sha.experiments.calls.findings import MARGIN
        from pytest_k8sha.experiments.calls.runner import ProxiedTest
        from pytest_k8sha.plugin.searches.search_result import conclude

        cluster = self._session.cluster(case.cluster)
        timer = clock.Deadline(0)
        namespaces = spec.namespaces or []
        for name in namespaces:
            if not cluster.resource("v1", "Namespace").find(name):
                problem = (
                    "`namespaces` of the marker k8sha_search names no namespace of the cluster"
                )
                raise UsageError(problem, value=name)

        test = self._session.config.stash[running_test.KEY].test
        proxy = proxy_of(test, cluster, "k8sha_search", namespaces)
        proxy.hang_limit = spec.max_timeout + MARGIN
        runner = ProxiedTest(
            cluster,
            proxy,
            partial(_run_once, case),
            partial(test.ready_namespaces, cluster),
            invariants=invariants_of(case.item),
            progress=self._session.progress.say,
            shows_results=bool(spec.replay),
        )
        with runner.started() as first:
            # Only the run without a fault may skip the test. Under a fault, a skip counts as a failure.
            if isinstance(first.error, pytest.skip.Exception):
                raise first.error

            if spec.replay:
                findings = self._replay(runner, spec, first)
            else:
                if not first.failed:
                    runner.watch_idle()
                findings = self._try_faults(runner, spec, first)

        edges = []
        for dependency in findings.dependencies:
            # A replay tries too few faults to tell whether a dependency is required.
            need = "" if spec.replay else findings.need(dependency)
            edges.append(proxy.edge(dependency, case.item.nodeid, need))
        test.record_edges(cluster, edges, proxy.application.namespaces)

        is_shared = bool(namespaces or cluster.fixture_namespaces)
        if is_shared:
            runner.reconnect()

        case.judge.measure("runs of the test", runner.runs, "runs")
        conclude(case, findings, runner, timer.spent)

    def _replay(self, runner: ProxiedTest, spec: SearchSpec, first: Run) -> Findings:
        """Tries the faults at once. Only if they show nothing does it wait for the calls that probes make."""
        findings = self._try_faults(runner, spec, first)
        if findings.problems() or any(run.failed for run in findings.search.results.values()):
            return findings

        runner.watch_idle()
        if any(fault.dependency in runner.background for fault in spec.replay):
            return self._try_faults(runner, spec, first)
        return findings

    def _try_faults(self, runner: ProxiedTest, spec: SearchSpec, first: Run) -> Findings:
        from pytest_k8sha.experiments.calls.findings import Findings
        from pytest_k8sha.experiments.calls.search import Search

        search = Search(
            runner,
            spec.budget,
            spec.recover_within,
            spec.replay,
            runner.background,
            progress=self._show_progress,
        )
        self._next_progress = clock.Deadline(0)
        search.run(first)

        findings = Findings(
            search, runner.proxy.application.behind, spec.max_timeout, spec.required
        )
        findings.confirm()
        return findings

    def _show_progress(self, text: str) -> None:
        if self._next_progress.passed or self._session.config.option.verbose > 0:
            self._next_progress = clock.Deadline(_PROGRESS_INTERVAL)
            self._session.progress.say(text)

    def pytest_terminal_summary(self, terminalreporter: Any) -> None:
        """Prints the overview of each search that passed.

        pytest shows the sections of a test only if it fails.
        """
        for report in terminalreporter.getreports("passed"):
            for title, content in report.sections:
                if title == f"Captured {SEARCH_SECTION} call":
                    terminalreporter.write_sep("_", f"{SEARCH_SECTION}: {report.head_line}")
                    terminalreporter.line(content)


def _run_once(case: Case) -> BaseException | None:
    """Calls the test function, and returns the error that failed it. Only the first run adds to the test's report."""
    judge = case.judge
    earlier_findings = len(judge.findings)
    earlier_timelines = len(judge.timelines)
    try:
        case.item.ihook.pytest_pyfunc_call(pyfuncitem=case.item)
        forgotten_steps.conclude(case.item, has_failed=False)
    except pytest.exit.Exception, NotEvaluated, UsageError:
        raise
    except (Exception, pytest.fail.Exception, pytest.skip.Exception) as error:  # noqa: BLE001 - whatever fails a test
        return error
    else:
        for finding in judge.findings[earlier_findings:]:
            if finding.verdict in {Verdict.FAILED, Verdict.INCONCLUSIVE}:
                return AssertionError(str(finding))
        return None
    finally:
        blocks.forget()  # what a failed run has left must not fail the next one
        if earlier_findings:
            del judge.findings[earlier_findings:]
        if earlier_timelines:
            del judge.timelines[earlier_timelines:]
