"""Follows the requests of one or several clients through faults. Tests, checks, drills and charts all use it::

with TrafficDriver() as traffic:
    probe = traffic.add_probe(availability(url, objective="recovery <= 10s"))
    traffic.await_start()
    with traffic.following():
        ...  # inject and undo faults
    traffic.await_objective()
probe.judge(judge)
"""

from __future__ import annotations

import math
from collections.abc import Callable, Iterable, Iterator
from contextlib import AbstractContextManager, ExitStack, contextmanager
from dataclasses import replace
from typing import TYPE_CHECKING

from pytest_k8sha.core import clock
from pytest_k8sha.core.text import listed
from pytest_k8sha.core.wait import wait_at_most
from pytest_k8sha.experiments.probes.availability import SETTLE, Mark, Probe
from pytest_k8sha.experiments.probes.fault_events import FaultEvent, FaultObserver, observing
from pytest_k8sha.experiments.probes.outage import Fault
from pytest_k8sha.experiments.probes.recovery import LONGEST_STEADY, steady

if TYPE_CHECKING:
    from pytest_k8sha.experiments.faults.experiment import Experiment
    from pytest_k8sha.experiments.probes.source import Source

__tracebackhide__ = True  # pytest shows the test's line, not this module's frames

PROPAGATION = 3.0
"""Seconds for the last endpoint change to reach the nodes' routing rules. No API object reports when it has."""
RECOVERY_UNDER_FAULT = 30.0
"""Seconds for a service to recover before a fault is undone, unless its objective allows more."""
RECOVERY = 60.0
"""The same after the last fault or change."""


class TrafficDriver(ExitStack):
    """The sources of samples that measure the same faults.

    What `add_probe` has started stops at the end of the ``with`` block. The other sources are already running, and
    their owner stops them.
    """

    def __init__(self, probes: Iterable[Source] = ()) -> None:
        super().__init__()
        self.sources = list(probes)
        self.faults: list[Fault] = []
        self._undos: list[tuple[Source, Fault]] = []
        """Each undo, which starts at the last success of a source that had recovered under the fault."""

    @property
    def probes(self) -> list[Probe]:
        """The sources that are probes."""
        return [source for source in self.sources if isinstance(source, Probe)]

    def add[S: Source](self, source: S) -> S:
        """Adds a source of samples that is already running, and returns it."""
        self.sources.append(source)
        return source

    def add_probe(self, probe: AbstractContextManager[Probe]) -> Probe:
        """Starts a probe and returns it. Raises as entering a `Probe` does; the probe is then not added."""
        return self.add(self.enter_context(probe))

    def halt(self) -> None:
        """Stops all probes at once, without waiting for requests in flight. Later errors do not count."""
        for source in self.sources:
            source.halt()

    def await_start(self, timeout: float = SETTLE) -> list[Source]:
        """Waits until requests succeed steadily, and ignores the failures before that: nodes learn of new pods and
        ports with a delay. Returns the sources whose requests still fail after ``timeout`` seconds."""
        starts: dict[Source, float] = {}

        def have_started() -> bool:
            for source in self._running():
                successes = steady(source.samples(), stable=source.stable)
                if successes:
                    starts[source] = successes[0].sent
                else:
                    starts.pop(source, None)
            return len(starts) == len(self._running())

        wait_at_most(have_started, goal=self._goal("answers"), timeout=timeout, growth=1.05)
        for source, start in starts.items():
            source.count_from(start)
        return [source for source in self._running() if source not in starts]

    def await_baseline(self) -> None:
        """Measures each probe's errors before the first fault (see `Probe.await_baseline`)."""
        for probe in self.probes:
            probe.await_baseline()

    def mark(self, fault: Fault) -> Fault:
        """Adds a fault to the timeline of every probe, and returns it. Later changes to its times apply to all."""
        self.faults.append(fault)
        for source in self.sources:
            source.faults.append(fault)
        return fault

    @contextmanager
    def fault(self, name: str) -> Iterator[Mark]:
        """Marks the block as a fault on every probe (see `Probe.fault`)."""
        with Mark(self.mark(Fault(name, clock.now()))) as mark:
            yield mark

    @contextmanager
    def during(
        self, name: str, experiment: AbstractContextManager[Experiment]
    ) -> Iterator[Experiment]:
        """Runs an experiment during the block, and marks when it was injected and when it was undone.

        ``experiment`` is the result of `Experiment.running` or `Experiment.judged`.
        """
        with self.fault(name) as mark, experiment as running:
            mark.injected(*running.report.injected)
            yield running

    @contextmanager
    def following(self, *, only_blocks: bool = False) -> Iterator[FaultFollower]:
        """Marks each fault that is announced during the block, and delays its undo until the service has recovered.

        With ``only_blocks``, a fault that has a duration of its own is undone on time.
        """
        follower = FaultFollower(self, only_blocks=only_blocks)
        with observing(follower):
            yield follower

    def last_change(self) -> float:
        """Returns when the latest injection or undo ended."""
        faults = [fault for source in self.sources for fault in source.faults]
        return max((fault.undone or fault.end or fault.start for fault in faults), default=0.0)

    def is_steady(self, since: float | None = None) -> bool:
        """Returns whether all services have recovered after ``since``; by default after the last injection or undo."""
        moment = self.last_change() if since is None else since
        return all(math.isfinite(source.steady_until(moment)) for source in self._running())

    def await_steady(
        self,
        timeout: float,
        *,
        since: float | None = None,
        give_up: Callable[[Source], bool] = lambda _: False,
    ) -> list[Source]:
        """Waits up to ``timeout`` seconds until all probes have recovered at the same time, and returns those that have
        not. It does not wait for one for which ``give_up`` is true. ``since`` is as for `is_steady`."""
        recovered = self._await_recoveries(timeout, since, give_up)
        return [source for source in self._running() if source not in recovered]

    def await_objective(
        self, timeout: float = RECOVERY, *, since: float | None = None
    ) -> list[Source]:
        """Like `await_steady`, but waits longer if an objective allows that, and no longer for a service that has
        missed a time limit and still fails."""
        recovered = self._await_objective(timeout, since)
        return [source for source in self._running() if source not in recovered]

    def await_before_undo(self, fault: Fault, timeout: float = RECOVERY_UNDER_FAULT) -> None:
        """Gives the services time to recover under a lasting fault. An outage that only the undo ends has no known
        length, and misses each time limit."""
        recovered = self._await_objective(timeout, None)
        for source in self._running():
            if source in recovered:
                name = f"the fault is undone ({fault.name})"
                undo = Fault(name, recovered[source], is_injected=False)
                self._undos.append((source, undo))
            else:
                source.unrecovered.append(replace(fault, undone=clock.now()))

    def mark_failbacks(self) -> None:
        """Marks each undo after which requests failed, so that they do not count toward the fault's own recovery."""
        for source, undo in self._undos:
            if undo in source.faults:
                continue

            # The failures after the next fault are its own, and so are those after the undo of an outer fault.
            others = [*source.faults, *(other for of, other in self._undos if of is source)]
            until = min((o.start for o in others if o.start > undo.start), default=math.inf)
            failures = [s for s in source.samples() if s.failed and undo.start < s.sent < until]
            if failures:
                undo.end = min(sample.done for sample in failures)
                source.faults.append(undo)
                source.faults.sort(key=lambda fault: fault.start)

    def mark_changes(self, block: Fault, *, has_changes: bool) -> None:
        """Marks a test's ``block`` as the cause of the failures that no fault explains, such as those of a rollout.
        Without failures or faults, it is marked if it ``has_changes``. Call it when the requests have ended."""
        self.mark_failbacks()
        block = replace(block, is_injected=False)
        for source in self.sources:
            first_fault = min((fault.start for fault in source.faults), default=math.inf)
            failures = [sample.done for sample in source.samples() if sample.failed]
            unexplained = [done for done in failures if block.start <= done < first_fault]

            if unexplained:
                # The change had been made by the first failure.
                source.faults.insert(0, replace(block, end=min(unexplained)))
            elif has_changes and not source.faults:
                source.faults.append(block)

    def _await_objective(self, timeout: float, since: float | None) -> dict[Source, float]:
        began = clock.now()

        def is_lost(source: Source) -> bool:
            still_fails = any(s.failed and s.sent >= began for s in source.samples())
            return still_fails and source.has_missed_a_limit()

        # A recovery just within the limit takes some more time to be confirmed.
        allowed = [
            clause.limit + source.timeout + max(LONGEST_STEADY, source.stable)
            for source in self.sources
            for clause in source.time_limits
        ]
        return self._await_recoveries(max([timeout, *allowed]), since, is_lost)

    def _await_recoveries(
        self, timeout: float, since: float | None, give_up: Callable[[Source], bool]
    ) -> dict[Source, float]:
        """Returns when the latest success was sent, for each source that has recovered by the end of the wait."""
        began = clock.now()
        moment = self.last_change() if since is None else since
        recovered: dict[Source, float] = {}

        def is_awaited(source: Source) -> bool:
            # Earlier successes say nothing about the last thing that the caller did.
            latest_success = source.steady_until(moment)
            if latest_success >= began:
                recovered[source] = latest_success
                return False

            if give_up(source):
                return False

            # Errors that existed before the fault will not end.
            is_overdue = clock.now() > began + LONGEST_STEADY + source.timeout
            return not (is_overdue and source.outage().has_only_steady_errors)

        def is_decided() -> bool:
            self.mark_failbacks()
            recovered.clear()
            awaited = [source for source in self._running() if is_awaited(source)]
            return not awaited

        wait_at_most(is_decided, goal=self._goal("recovers"), timeout=timeout, growth=1.05)
        return recovered

    def _running(self) -> list[Source]:
        return [source for source in self.sources if not source.is_halted]

    def _goal(self, verb: str) -> str:
        return f"{listed([source.name for source in self._running()])} {verb}"


class FaultFollower(FaultObserver):
    """Passes the announced faults on to a driver: see `TrafficDriver.following`. The faults may be nested."""

    sends_requests = True

    def __init__(self, driver: TrafficDriver, *, only_blocks: bool = False) -> None:
        self.driver = driver
        self.events: list[FaultEvent] = []
        self._only_blocks = only_blocks
        self._awaited: list[FaultEvent] = []

    def mark(self, event: FaultEvent) -> None:
        self.events.append(event)
        self.driver.mark(event.fault)

    def await_recovery(self, event: FaultEvent) -> None:
        if event not in self.events or not self._delays_undo(event):
            return

        self._awaited.append(event)
        if event.lasts:
            self.driver.await_before_undo(event.fault)
        else:
            self.driver.await_objective(RECOVERY_UNDER_FAULT)

    @property
    def doubt(self) -> str:
        """Why no objective can pass: the test has caught an error that ended a fault early. Empty if it has not."""
        for event in self.events:
            if event.lasts and self._delays_undo(event) and event not in self._awaited:
                return f"an error ended the fault before it was measured ({event.fault.name})"
        return ""

    def _delays_undo(self, event: FaultEvent) -> bool:
        return event.is_block or not self._only_blocks
