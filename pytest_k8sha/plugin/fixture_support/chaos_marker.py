"""Runs the experiments of the marker ``chaos`` in a test that does not run them itself.

They run just before the test's first block of traffic or writes ends, when all its measurements have started. In a
test without such a block, the experiment runs around the test function. If neither happened, the test does not pass.
"""

from __future__ import annotations

import inspect
from collections.abc import Generator, Iterator
from contextlib import ExitStack, contextmanager, suppress
from typing import TYPE_CHECKING, Any

import pytest

from pytest_k8sha.core import clock
from pytest_k8sha.core.errors import Inconclusive
from pytest_k8sha.plugin.item_state import case_of, has_chaos_marker

if TYPE_CHECKING:
    from pytest_k8sha.api.running_test import ChaosState, RunningTest
    from pytest_k8sha.plugin.session import Session

__tracebackhide__ = True  # hide this module's frames in pytest tracebacks

_MEASURING_NAMES = frozenset({"traffic", "writes", "availability", "chaos"})
"""A test function with one of these names chooses the moment of the fault, which must not come before it."""


class ChaosMarker:
    """The hook for tests with the marker."""

    def __init__(self, session: Session, test: RunningTest) -> None:
        self._session = session
        self._test = test

    @pytest.hookimpl(wrapper=True, trylast=True)
    def pytest_runtest_call(self, item: pytest.Item) -> Generator[None]:
        case = case_of(item)
        if case is None or not has_chaos_marker(item):
            yield
            return

        from pytest_k8sha.plugin.fixture_support import chaos_arguments

        state = self._test.chaos
        state.wanted = chaos_arguments.read(item)  # a fixture may have added the marker

        with ExitStack() as stack:
            if not state.has_fixture:
                stack.enter_context(self._running_marker(item, state, case.cluster))
            yield

        if state.pending:
            case.judged = True  # otherwise every error of an ordinary test counts as a failure
            remedy = (
                'apply the workload, and then write `with cluster.traffic("service/NAME"): pass`; '
                "with `availability`, add the fixture `chaos`, and call chaos.run() inside the block"
            )
            raise Inconclusive(
                f"the experiment {', '.join(state.pending)} of the marker chaos never ran",
                remedy="call chaos.run() in the test" if state.has_fixture else remedy,
            )

    @contextmanager
    def _running_marker(
        self, item: pytest.Item, state: ChaosState, cluster_name: str
    ) -> Iterator[None]:
        """Wraps the test function. Runs the experiment around it, or else leaves that to the first measurement."""
        from pytest_k8sha.experiments.faults.preflight import NoTargets

        def end() -> None:
            state.is_left_to_marker = False

        state.is_left_to_marker = True
        with ExitStack() as stack:
            stack.callback(end)

            live = None
            if cluster_name and _runs_around_function(item, state):
                chaos = self._session.cluster(cluster_name).chaos
                with suppress(NoTargets):  # the function may apply the workload
                    live = stack.enter_context(chaos.running())

            state.is_under_fault = live is not None
            duration = clock.Deadline(live.spec.spec.hold if live else 0)
            yield
            if live:
                live.hold(duration.left)


def _runs_around_function(item: Any, state: ChaosState) -> bool:
    """Whether the marker's only experiment need not wait for a measurement that the test function starts."""
    from pytest_k8sha.api.chaos import running_probes

    wanted = state.wanted
    if len(wanted.orders) != 1 or not state.pending:
        return False
    if (wanted.objective or wanted.abort) and not running_probes():
        return False

    # This only chooses the moment. If a helper function starts the traffic, that traffic reports it.
    code = inspect.unwrap(item.function).__code__
    return _MEASURING_NAMES.isdisjoint([*code.co_names, *code.co_varnames])
