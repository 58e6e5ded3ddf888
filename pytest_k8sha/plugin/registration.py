"""Registers the hooks that a process needs once the plugin is in use."""

from __future__ import annotations

from collections.abc import Generator
from typing import TYPE_CHECKING

import pytest

from pytest_k8sha.core.errors import K8shaError
from pytest_k8sha.core.runtime.pytest_command import RESULTS_PLUGIN, TERMINAL_PLUGIN
from pytest_k8sha.plugin.collection.selection import Selection
from pytest_k8sha.plugin.collection.suite_files import FileOrder
from pytest_k8sha.plugin.collection.twin_checks import TwinChecks
from pytest_k8sha.plugin.fixture_support import running_test
from pytest_k8sha.plugin.fixture_support.chaos_marker import ChaosMarker
from pytest_k8sha.plugin.fixture_support.questions import Questions
from pytest_k8sha.plugin.interruptions import Signals, WarningsAsErrors
from pytest_k8sha.plugin.output import junit
from pytest_k8sha.plugin.output.message_masks import MessageMasks
from pytest_k8sha.plugin.output.terminal import Terminal
from pytest_k8sha.plugin.output.waits import Waits
from pytest_k8sha.plugin.searches.fault_search import FaultSearch
from pytest_k8sha.plugin.searches.invariants import InvariantCheck
from pytest_k8sha.plugin.verdicts import Verdicts

if TYPE_CHECKING:
    from pytest_k8sha.plugin.recording.results import Results
    from pytest_k8sha.plugin.session import Session


def register(session: Session) -> None:
    """Called once per process, from `pytest_k8sha.plugin.activation.activate`."""
    manager = session.config.pluginmanager
    manager.register(Signals(session), "k8sha-signals")
    manager.register(WarningsAsErrors(), "k8sha-warnings-as-errors")
    manager.register(Selection(), "k8sha-selection")
    manager.register(FileOrder(), "k8sha-file-order")
    manager.register(Verdicts(session), "k8sha-verdicts")
    manager.register(MessageMasks(session), "k8sha-message-masks")
    manager.register(TwinChecks(session), "k8sha-twin-checks")
    manager.register(FaultSearch(session), "k8sha-fault-search")
    manager.register(InvariantCheck(), "k8sha-invariants")
    _follow_tests(session)
    session.config.hook.pytest_k8sha_activate(session=session)

    if session.role == "worker":
        from pytest_k8sha.plugin.parallel.cluster_locks import ClusterLocks
        from pytest_k8sha.plugin.parallel.xdist import Worker

        manager.register(Worker(session), "k8sha-worker")
        manager.register(ClusterLocks(session), "k8sha-turns")
        return

    from pytest_k8sha.plugin.recording.results import Results

    results = Results(session)
    manager.register(results, RESULTS_PLUGIN)
    manager.register(Terminal(session, results), TERMINAL_PLUGIN)
    manager.register(Waits(session), "k8sha-waits")
    manager.register(End(session, results), "k8sha-end")
    junit.register(session)
    if manager.hasplugin("xdist"):
        from pytest_k8sha.plugin.parallel.xdist import Controller, use_worksteal

        use_worksteal(session)
        manager.register(Controller(session), "k8sha-controller")

    if session.config.getoption("htmlpath", default=None):
        from pytest_k8sha.plugin.output import html

        html.register(results)


def _follow_tests(session: Session) -> None:
    """Registers the hooks through which the methods of each cluster know the running test."""
    hooks = running_test.RunningTestHooks(session)
    session.config.stash[running_test.KEY] = hooks
    session.attach = hooks.attach

    manager = session.config.pluginmanager
    manager.register(ChaosMarker(session, hooks.test), "k8sha-chaos-marker")
    manager.register(hooks, "k8sha-running-test")
    manager.register(Questions(hooks.test.results), "k8sha-questions")


class End:
    """The end of a run: teardown, the last line of the record, the report. Also after Ctrl-C and SIGTERM."""

    def __init__(self, session: Session, results: Results) -> None:
        self.session = session
        self.results = results
        self.done = False
        self.interrupted = False

    @pytest.hookimpl(wrapper=True)
    def pytest_runtestloop(self) -> Generator[None, object, object]:
        """Shows an invalid option as a usage error. Within a test, only `pytest.exit` can end the run."""
        try:
            return (yield)
        except pytest.exit.Exception as error:
            if error.returncode == pytest.ExitCode.USAGE_ERROR:
                raise pytest.UsageError(error.msg) from error
            raise

    # tryfirst, here and below: other hooks write to the terminal, and fail if it is gone.
    @pytest.hookimpl(tryfirst=True)
    def pytest_keyboard_interrupt(self) -> None:
        self.interrupted = True

    @pytest.hookimpl(trylast=True)
    def pytest_sessionfinish(self, session: pytest.Session, exitstatus: int) -> None:
        """Corrects the exit code of a run that proved nothing, and tears down what the run created."""
        if self.results.without_cluster:
            exitstatus = session.exitstatus = K8shaError.exit_code
        elif exitstatus == pytest.ExitCode.OK and self.results.nothing_evaluated:
            exitstatus = session.exitstatus = pytest.ExitCode.NO_TESTS_COLLECTED

        # -x and --maxfail skip the remaining tests, but exit with the same status as any failed run.
        self.interrupted = self.interrupted or bool(session.shouldfail or session.shouldstop)
        # By now the xdist controller has stopped its workers, and every fixture is torn down.
        self.finish(int(exitstatus))

    @pytest.hookimpl(tryfirst=True)
    def pytest_unconfigure(self) -> None:
        self.interrupted = self.interrupted or not self.done
        self.finish(int(pytest.ExitCode.INTERRUPTED))

    def finish(self, status: int) -> None:
        """Tears down what the run created. Idempotent."""
        if self.done:
            return

        self.done = True
        cut_short = self.interrupted or status in {
            pytest.ExitCode.INTERRUPTED,
            pytest.ExitCode.INTERNAL_ERROR,
        }
        self.interrupted = cut_short and not self.results.without_cluster
        if self.results.has_all_results and status == pytest.ExitCode.INTERRUPTED:
            self.interrupted = False

        from pytest_k8sha.plugin import provision

        clean = False
        try:
            if self.session.begun and not self.session.joined:
                self.results.before_end()
                succeeded = status in {pytest.ExitCode.OK, pytest.ExitCode.NO_TESTS_COLLECTED}
                clean = provision.dismiss(
                    self.session, failed=not succeeded, patient=self.session.checks
                )
        finally:
            self.results.end(status, interrupted=self.interrupted)
            if self.session.begun:
                self.session.folder.close(clean=clean)
