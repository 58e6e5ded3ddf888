"""Runs the experiments of the marker ``chaos`` in a test that does not run them itself.

They run just before the test's first block of traffic or writes ends, when all its measurements have started. In a
test without such a block, the experiment runs around the test function. If neither happened, the test does not pass.
"""

from __future__ import annotations

import inspect
from collections.abc import Generator, Iterator
from contextlib import ExitStack, contextmanager, suppress
from dataclasses import dataclass
from typing import TYPE_CHECKING, Any

import pytest

from pytest_k8sha.core import clock
from pytest_k8sha.core.errors import Inconclusive, UsageError
from pytest_k8sha.plugin.item_state import case_of, has_chaos_marker, judge_of

if TYPE_CHECKING:
    from pytest_k8sha.api.cluster import Cluster
    from pytest_k8sha.plugin.fixture_support.chaos_fixture import Chaos
    from pytest_k8sha.plugin.session import Session

__tracebackhide__ = True  # hide this module's frames in pytest tracebacks

_MEASURING_NAMES = frozenset({"traffic", "writes", "availability", "chaos"})
"""A test function with one of these names chooses the moment of the fault, which must not come before it."""


@dataclass
class _Call:
    """The call phase of a test whose marker is responsible for running the experiments."""

    session: Session
    is_under_fault: bool = False


_CALL = pytest.StashKey[_Call]()


def chaos_on(session: Session, item: Any, cluster: Cluster) -> Chaos:
    """Returns what runs the experiments of a test on one cluster."""
    from pytest_k8sha.plugin.fixture_support.chaos_fixture import chaos_of

    compare = session.options.chaos_control
    return chaos_of(item, cluster, judge_of(item), session.faults, compare=compare)


def with_marker_objective(item: pytest.Item, objective: str | None) -> str | None:
    """Returns the objective of a test's traffic: its own clauses, and those of the marker. The traffic refuses
    two limits for one figure."""
    marker = item.get_closest_marker("chaos")
    of_marker = marker.kwargs.get("objective") if marker else None
    if not of_marker or of_marker == objective:
        return objective
    return f"{objective}, {of_marker}" if objective else str(of_marker)


@contextmanager
def measured_block(item: pytest.Item, cluster: Cluster) -> Iterator[None]:
    """Wraps the body of a block of traffic or writes, and runs the marker's experiments at its end if they are due."""
    call = item.stash.get(_CALL, None)
    if call and call.is_under_fault:
        raise UsageError(
            "the marker chaos injected its fault before this measurement started, which would miss it",
            remedy="add the fixture `chaos` to the test, and call chaos.run() inside this block",
        )

    yield
    if call and _pending(item):
        chaos_on(call.session, item, cluster).run()


class ChaosMarker:
    """The hook for tests with the marker."""

    def __init__(self, session: Session) -> None:
        self._session = session

    @pytest.hookimpl(wrapper=True, trylast=True)
    def pytest_runtest_call(self, item: pytest.Item) -> Generator[None]:
        case = case_of(item)
        if case is None or not has_chaos_marker(item):
            yield
            return

        has_fixture = "chaos" in getattr(item, "fixturenames", ())
        with ExitStack() as stack:
            if not has_fixture:
                stack.enter_context(self._running_marker(item, case.cluster))
            yield

        pending = _pending(item)
        if pending:
            case.judged = True  # otherwise every error of an ordinary test counts as a failure
            remedy = (
                'apply the workload, and then write `with cluster.traffic("service/NAME"): pass`'
            )
            raise Inconclusive(
                f"the experiment {', '.join(pending)} of the marker chaos never ran",
                remedy="call chaos.run() in the test" if has_fixture else remedy,
            )

    @contextmanager
    def _running_marker(self, item: pytest.Item, cluster_name: str) -> Iterator[None]:
        """Wraps the test function. Runs the experiment around it, or else leaves that to `measured_block`."""
        from pytest_k8sha.experiments.faults.preflight import NoTargets

        call = item.stash[_CALL] = _Call(self._session)
        with ExitStack() as stack:
            stack.callback(item.stash.__delitem__, _CALL)

            live = None
            if cluster_name and _runs_around_function(item):
                chaos = chaos_on(self._session, item, self._session.cluster(cluster_name))
                with suppress(NoTargets):  # the function may apply the workload
                    live = stack.enter_context(chaos.running())

            call.is_under_fault = live is not None
            duration = clock.Deadline(live.spec.spec.hold if live else 0)
            yield
            if live:
                live.hold(duration.left)


def _pending(item: pytest.Item) -> list[str]:
    """Returns the names of the marker's experiments that have not run."""
    from pytest_k8sha.plugin.fixture_support.chaos_fixture import state_of

    state = state_of(item)
    return [order.name for order in state.wanted.orders if order.name not in state.injected]


def _runs_around_function(item: Any) -> bool:
    """Whether the marker's only experiment need not wait for a measurement that the test function starts."""
    from pytest_k8sha.plugin.fixture_support.chaos_fixture import running_probes, state_of

    wanted = state_of(item).wanted
    if len(wanted.orders) != 1 or not _pending(item):
        return False
    if (wanted.objective or wanted.abort) and not running_probes():
        return False

    # This only chooses the moment. If a helper function starts the traffic, `measured_block` reports that.
    code = inspect.unwrap(item.function).__code__
    return _MEASURING_NAMES.isdisjoint([*code.co_names, *code.co_varnames])
