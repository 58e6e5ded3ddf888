"""Follows a probe through the faults of a test, and tells a recovery from an outage that only the undo has ended."""

from __future__ import annotations

from dataclasses import replace
from typing import TYPE_CHECKING

from pytest_k8sha.core import clock
from pytest_k8sha.core.model import Verdict
from pytest_k8sha.core.wait import wait_at_most
from pytest_k8sha.experiments.probes.fault_events import FaultEvent, FaultObserver
from pytest_k8sha.experiments.probes.objective import TIMES, Clause
from pytest_k8sha.experiments.probes.outage import Fault
from pytest_k8sha.experiments.probes.recovery import LONGEST_STEADY

if TYPE_CHECKING:
    from pytest_k8sha.experiments.probes.availability import Probe

__tracebackhide__ = True  # pytest shows the test's line, not this module's frames

PROPAGATION = 3.0
"""Seconds for the last endpoint change to reach the nodes' routing rules. No API object reports when it has."""
RECOVERY_UNDER_FAULT = 30.0
"""Seconds for a service to recover before a fault is undone, unless its objective allows more."""


class RecoveryWatch(FaultObserver):
    """Marks each fault on ``probe``, and delays its undo until the service has recovered.

    With ``only_blocks``, a fault that has a duration of its own is undone on time.
    """

    sends_requests = True

    def __init__(self, probe: Probe, *, only_blocks: bool = False) -> None:
        self.probe = probe
        self.events: list[FaultEvent] = []
        self._only_blocks = only_blocks
        self._awaited: list[FaultEvent] = []
        self._steady_until: dict[FaultEvent, float] = {}

    def mark(self, event: FaultEvent) -> None:
        self.events.append(event)
        if event.fault not in self.probe.faults:
            self.probe.faults.append(event.fault)

    def await_recovery(self, event: FaultEvent) -> None:
        if event not in self.events or not self._delays_undo(event):
            return

        self._awaited.append(event)
        steady_until = self.await_steady(event.fault.end or 0.0, RECOVERY_UNDER_FAULT)
        if not event.lasts:
            return

        if steady_until is None:
            self.probe.unrecovered.append(replace(event.fault, undone=clock.now()))
        else:
            self._steady_until[event] = steady_until

    def await_steady(self, since: float, seconds: float) -> float | None:
        """Waits until the requests after ``since`` succeed steadily, and returns when the last of them was sent.

        Returns None after ``seconds``, or the longer time that the objective allows, and as soon as the service has
        missed a time limit and still fails.
        """
        probe = self.probe
        began = clock.now()
        steady_until: float | None = None

        def is_decided() -> bool:
            nonlocal steady_until

            # Earlier successes say nothing about the last thing that the test did.
            latest_success = probe.steady_until(since)
            if latest_success >= began:
                steady_until = latest_success
                return True

            failures = probe.outage().failures
            still_fails = any(sample.sent >= began for sample in failures)
            return still_fails and self.has_missed_a_limit()

        # A recovery just within the limit takes some more time to be confirmed.
        allowed = [clause.limit + probe.timeout + LONGEST_STEADY for clause in self._time_limits()]
        goal = f"{probe.target.name} recovers"
        wait_at_most(is_decided, goal=goal, timeout=max([seconds, *allowed]), growth=1.05)
        return steady_until

    def has_missed_a_limit(self) -> bool:
        """Returns whether a time limit of the objective is exceeded, which no later request can change."""
        outage = self.probe.outage()
        for clause in self._time_limits():
            if clause.figure == "recovery" and not outage.faults:
                continue
            if clause.judge(outage.figure(clause)) is Verdict.FAILED:
                return True
        return False

    def before_fault(self, event: FaultEvent) -> None:  # noqa: ARG002 - it concerns the earlier faults
        self.mark_failbacks()

    def mark_failbacks(self) -> None:
        """Marks each undo after which requests failed, so that they do not count toward the fault's own recovery."""
        failures = self.probe.outage().failures
        for event, steady_until in list(self._steady_until.items()):
            later_faults = [f.start for f in self.probe.faults if f.start > steady_until]
            until = min(later_faults, default=clock.now())
            failed = [sample for sample in failures if steady_until < sample.sent < until]
            if failed:
                name = f"the fault is undone ({event.fault.name})"
                self.probe.faults.append(Fault(name, steady_until, failed[0].done))
                del self._steady_until[event]

        self.probe.faults.sort(key=lambda fault: fault.start)

    @property
    def doubt(self) -> str:
        """Why no objective can pass: the test has caught an error that ended a fault early. Empty if it has not."""
        for event in self.events:
            if event.lasts and self._delays_undo(event) and event not in self._awaited:
                return f"an error ended the fault before it was measured ({event.fault.name})"
        return ""

    def _delays_undo(self, event: FaultEvent) -> bool:
        return event.is_block or not self._only_blocks

    def _time_limits(self) -> list[Clause]:
        clauses = self.probe.objective.clauses if self.probe.objective else ()
        return [clause for clause in clauses if clause.figure in TIMES]
