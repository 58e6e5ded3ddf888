"""Measures one block of a test with a running probe. `Cluster.traffic` and `pytest_k8sha.availability` share this."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import contextmanager
from typing import TYPE_CHECKING

from pytest_k8sha.core import clock
from pytest_k8sha.core.assertions import caller
from pytest_k8sha.experiments.probes import enforcement
from pytest_k8sha.experiments.probes.fault_events import observing
from pytest_k8sha.experiments.traffic.driver import (
    PROPAGATION,
    RECOVERY,
    FaultFollower,
    TrafficDriver,
)

if TYPE_CHECKING:
    from pytest_k8sha.experiments.probes.availability import Probe
    from pytest_k8sha.experiments.probes.fault_scope.watch import FaultWatch
    from pytest_k8sha.experiments.probes.outage import Judgement, Outage

__tracebackhide__ = True  # pytest shows the test's line, not this module's frames


class MeasuredBlock:
    """``subject`` names the target in messages. ``only_blocks`` is as for `TrafficDriver.following`."""

    def __init__(
        self, probe: Probe, subject: str, watch: FaultWatch, *, only_blocks: bool = False
    ) -> None:
        self.probe = probe
        self.subject = subject
        self.driver = TrafficDriver([probe])
        self.follower = FaultFollower(self.driver, only_blocks=only_blocks)
        self.no_fault = ""
        """Why the requests say nothing about a fault; empty if one has reached the service."""
        self.read: set[str] = set()
        """The results that the test has read, of those that depend on the outcome of the requests."""
        self._watch = watch
        self._crashes: list[str] = []

    @contextmanager
    def running(self) -> Iterator[None]:
        """Follows the faults and changes of the test."""
        with self._watch.running(), observing(self.follower):
            yield

    def await_rollouts(self) -> bool:
        """Waits for the rollouts of the block. Returns False at once if the objective is missed anyway."""
        self.driver.mark_failbacks()
        if self.probe.has_missed_a_limit():
            return False

        self._watch.await_rollouts()
        return True

    def await_effects(self, last_change: float) -> None:
        """Keeps the requests running until the change at that time has taken effect, and the service has recovered or
        missed its objective."""
        clock.pause(max(0.0, last_change + PROPAGATION - clock.now()))
        self.driver.await_objective(RECOVERY, since=last_change)
        self.probe.halt()
        self._crashes = self._watch.crashes()

    def look_for_fault(self, *, is_url: bool) -> None:
        """Sets `no_fault`. The workloads behind a URL or a function are unknown."""
        outage = self.probe.outage()
        self.no_fault = enforcement.missing_fault(self.subject, outage, self._watch, is_url=is_url)

    def judgements(self, outage: Outage, doubt: str = "") -> list[Judgement]:
        """Evaluates the objective and the new pods. A doubt prevents a pass, but measured failures have happened."""
        doubt = doubt or self.follower.doubt or self.no_fault
        return enforcement.evaluate(outage, doubt) + enforcement.judge_crashes(self._crashes)

    def note_read(self, result: str) -> None:
        """Notes that the test reads a result, unless it only prints that."""
        if not caller.is_printing():
            self.read.add(result)

    def check_unread(self) -> None:
        """Fails a test without an objective if a request has failed, and the test has not read the results."""
        if not self.read:
            enforcement.require_no_failures(self.subject, self.probe.outage())
