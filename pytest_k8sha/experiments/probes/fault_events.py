"""Tells the running measurements, such as traffic and continuous writes, of each fault of a test on any cluster.

A measurement subclasses `FaultObserver`, and runs inside `observing`. `Experiment.announced` calls it.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from contextlib import contextmanager
from dataclasses import dataclass, field

from pytest_k8sha.core import clock
from pytest_k8sha.core.assertions import blocks
from pytest_k8sha.experiments.probes.outage import Fault

__tracebackhide__ = True  # pytest shows the test's line, not this module's frames


class FaultObserver:
    """A running measurement. For each fault, the methods are called in this order."""

    sends_requests = False

    def before_fault(self, event: FaultEvent) -> None:
        """Called before the injection. An error prevents the fault."""

    def mark(self, event: FaultEvent) -> None:
        """Called when the fault is in effect. ``event.fault`` has the times of the injection."""

    def await_recovery(self, event: FaultEvent) -> None:
        """Gives the service time to recover under the fault. Not called if the test's block raised."""

    def before_undo(self, event: FaultEvent) -> None:
        """Called after `await_recovery` of all observers. The fault is undone next, even if this raises."""


@dataclass
class MeasuredTest:
    """The measurements of the running test, and what the plugin says about that test."""

    observers: list[FaultObserver] = field(default_factory=list)
    """The running measurements, in the order in which they started. Those of a fixture can outlive the test."""
    fixtures: Mapping[str, object] = field(default_factory=dict)
    """The values of the fixtures that are set up by now. The clusters of the test are among them."""
    needs_fault: bool = True
    """False for a check, which may measure a baseline, and for a search, whose faults surround the test."""
    has_measured_fault: bool = False
    """Whether a fault has reached one of the measurements."""


# This belongs to the process, since a test can start a probe without any fixture, and in any thread.
measured_test = MeasuredTest()


@dataclass(eq=False)
class FaultEvent:
    """One fault of a test. ``cluster`` is the name of its cluster, and ``fault`` its mark on the timelines."""

    cluster: str
    fault: Fault
    lasts: bool = True
    """Whether the fault stays until it is undone. A killed pod is replaced without that."""
    loses_cluster: bool = False
    """Whether the whole cluster, with its API server, is down."""
    is_block: bool = False
    """Whether the fault has no duration of its own, and lasts as long as a block of the test."""
    is_graceful: bool = False
    """Whether the pods get time to shut down, and so to hand their data over."""
    _is_measured: bool = False

    def injected(self, began: float | None = None, ended: float | None = None) -> None:
        """Reports that the fault is in effect. By default, its injection lasted from the announcement until now."""
        if began is not None:
            self.fault.start = began
        self.fault.end = clock.now() if ended is None else ended

        for observer in observers():
            observer.mark(self)

        if not any(observer.sends_requests for observer in observers()):
            blocks.note_unmeasured_fault(self.fault.name)

    def before_undo(self) -> None:
        """Lets the measurements finish what they must do while the fault is in effect. Only the first call counts."""
        if self._is_measured:
            return

        self._is_measured = True
        for observer in observers():
            observer.await_recovery(self)

        for observer in observers():
            observer.before_undo(self)


def observers() -> list[FaultObserver]:
    """Returns a copy of the running measurements, since another thread may start one."""
    return list(measured_test.observers)


@contextmanager
def observing(observer: FaultObserver) -> Iterator[None]:
    """Tells ``observer`` of the faults during the block."""
    measured_test.observers.append(observer)
    try:
        yield
    finally:
        measured_test.observers.remove(observer)


@contextmanager
def announced(
    cluster: str, name: str, *, lasts: bool = True, loses_cluster: bool = False
) -> Iterator[FaultEvent]:
    """Announces a fault that the block injects and undoes. The arguments are those of `FaultEvent`."""
    event = FaultEvent(cluster, Fault(name, clock.now()), lasts, loses_cluster)
    for observer in observers():
        observer.before_fault(event)

    # The observers may have waited, which is not part of the fault.
    event.fault.start = clock.now()
    try:
        yield event
    finally:
        if event.fault.undone is None:
            event.fault.undone = clock.now()
