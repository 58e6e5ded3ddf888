"""Evaluates the traffic of a test after it has stopped, and adds its timeline to the report."""

# ruff: noqa: SLF001 - `TrafficStats` is public, and these of its members are not for tests

from __future__ import annotations

import math
from collections.abc import Sequence
from dataclasses import dataclass, replace
from itertools import groupby
from typing import TYPE_CHECKING, Any

from pytest_k8sha.clusters.measured_test import running_test
from pytest_k8sha.core.assertions import blocks
from pytest_k8sha.core.errors import Inconclusive
from pytest_k8sha.experiments.probes import enforcement
from pytest_k8sha.experiments.probes.summary import WINDOWS_KEPT, fault_data, summary

if TYPE_CHECKING:
    from pytest_k8sha.core.verdicts.judge import Judge
    from pytest_k8sha.experiments.probes.outage import Fault, Judgement, Outage
    from pytest_k8sha.experiments.probes.recovery_watch import RecoveryWatch
    from pytest_k8sha.experiments.probes.sample import Sample
    from pytest_k8sha.experiments.traffic.users import TrafficStats

__tracebackhide__ = True  # pytest shows the test's line, not this module's frames


@dataclass
class TrafficResult:
    """``standby`` is the name of the standby cluster, or empty."""

    subject: str
    watch: RecoveryWatch
    users: TrafficStats
    standby: str
    judge: Judge
    inner_failure: blocks.ObjectiveMissed | None = None
    """The failure of a measurement inside the block, such as lost writes. It is raised when the traffic has ended."""
    no_fault: str = ""
    """Why the requests say nothing about a fault; empty if one has reached the service."""
    crashes: Sequence[str] = ()
    """The crashes of the service's pods just after a rollout."""

    def mark_changes(self, block: Fault) -> None:
        """Marks the test's ``block`` as the cause of whatever no fault explains, such as the errors of a rollout."""
        self.watch.mark_failbacks()
        probe = self.watch.probe
        first_fault = min((fault.start for fault in probe.faults), default=math.inf)
        unexplained = [s for s in probe.outage().failures if block.start <= s.done < first_fault]

        if unexplained:
            block.end = unexplained[0].done  # the change had been made by then
            probe.faults.insert(0, block)
        elif not probe.faults and not self.no_fault:
            probe.faults.append(block)

    def conclude(self, route_problem: str) -> None:
        """Raises `AssertionError` for a missed objective, and `Inconclusive` if the requests prove nothing."""
        try:
            self._evaluate(route_problem)
        except (blocks.ObjectiveMissed, Inconclusive) as error:
            if self.inner_failure is None:
                raise
            self.inner_failure.add_note(str(error))

        if self.inner_failure is not None:
            raise self.inner_failure

    def _evaluate(self, route_problem: str) -> None:
        outage = self._narrowed(self.watch.probe.outage())
        self.users._conclude(outage, route_problem)

        # Each clause of an objective allows for the requests that this machine did not send.
        incomplete = (route_problem or outage.broken) if outage.objective else self.users._problem
        if incomplete:
            incomplete = self.users._not_measured(incomplete)

        # That prevents a pass, but the failures that were measured have happened.
        doubt = incomplete or self.watch.doubt or self._unused_standby(outage) or self.no_fault
        judgements = enforcement.evaluate(outage, doubt) + enforcement.judge_crashes(self.crashes)
        self._report(outage, judgements)

        enforcement.enforce(self.subject, outage, judgements)
        if incomplete:
            raise Inconclusive(incomplete)
        if not judgements:
            blocks.check_at_end(lambda: self._check_unread(outage))

    def _narrowed(self, outage: Outage) -> Outage:
        """Starts the loss of a cluster at the last request that it answered. A busy container engine takes seconds to
        begin the freeze, which are not part of the recovery."""
        faults = list(outage.faults)
        for event in self.watch.events:
            if event.loses_cluster:
                start = _last_answer(event.cluster, event.fault, outage.samples)
                faults[faults.index(event.fault)] = replace(event.fault, start=start)
        return replace(outage, faults=faults)

    def report_interruption(self, error: BaseException) -> None:
        """Reports the requests until an error ended the block, and adds their failures to its message."""
        self.watch.mark_failbacks()
        outage = self.watch.probe.outage()
        self._report(outage, enforcement.evaluate(outage, enforcement.INTERRUPTED))

        if self.inner_failure is not None:
            error.add_note(str(self.inner_failure))
        if outage.failed:
            error.add_note("\n".join(enforcement.describe_requests(self.subject, outage)))

    def _check_unread(self, outage: Outage) -> None:
        """Checks what a test without an objective has not looked at."""
        if not self.users._read:
            enforcement.require_no_failures(self.subject, outage)

        unused_standby = self._unused_standby(outage)
        if unused_standby and not outage.failed and "answered_by" not in self.users._read:
            raise Inconclusive(unused_standby)

        # Traffic without a fault may be the baseline for another block of the test.
        if self.no_fault and not running_test.has_measured_fault:
            raise Inconclusive(self.no_fault)

    def _unused_standby(self, outage: Outage) -> str:
        if not self.standby or outage.counted.instances[self.standby]:
            return ""
        return (
            f"the standby {self.standby} served no request, so no failover was tested; "
            "stop the primary inside the block, for example with cluster_lost(), or leave out standby="
        )

    def _report(self, outage: Outage, judgements: Sequence[Judgement]) -> None:
        timeline = summary(self.watch.probe, outage, self.subject, judgements)

        # The report aligns the timelines of a test by their faults, so these keep their announced times.
        timeline["faults"] = [fault_data(fault, outage.began) for fault in self.watch.probe.faults]
        if self.standby:
            timeline["answered"] = _answering_clusters(outage)[:WINDOWS_KEPT]
        self.judge.timelines.append(timeline)


def _last_answer(cluster: str, fault: Fault, samples: Sequence[Sample]) -> float:
    """Returns the time during a fault's injection until which the cluster answered every request."""
    last = fault.start
    for sample in samples:
        if fault.start <= sample.sent <= (fault.end or fault.start):
            if not sample.ok or sample.instance != cluster:
                break
            last = sample.sent
    return last


def _answering_clusters(outage: Outage) -> list[dict[str, Any]]:
    """Returns the periods in which one cluster answered every request, in seconds on the timeline."""
    periods = []
    sent = [sample for sample in outage.samples if sample.sent]
    for name, group in groupby(sent, lambda sample: sample.instance if sample.ok else ""):
        times = [round(sample.sent - outage.began, 4) for sample in group]
        if name:
            periods.append({"name": name, "start": times[0], "end": times[-1]})
    return periods
