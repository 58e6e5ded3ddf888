"""`Cluster.traffic`: requests at a constant rate, from before a change until it has taken effect."""

# ruff: noqa: SLF001 - `TrafficStats` is public, and these of its members are not for tests

from __future__ import annotations

from collections.abc import Iterator, Sequence
from contextlib import ExitStack, contextmanager
from dataclasses import dataclass, replace
from itertools import groupby
from pathlib import Path
from typing import TYPE_CHECKING, Any

from pytest_k8sha.core import clock
from pytest_k8sha.core.assertions import blocks
from pytest_k8sha.core.errors import Inconclusive
from pytest_k8sha.experiments.probes import enforcement
from pytest_k8sha.experiments.probes.availability import SETTLE, Probe, availability
from pytest_k8sha.experiments.probes.fault_events import measured_test
from pytest_k8sha.experiments.probes.fault_scope.watch import FaultWatch
from pytest_k8sha.experiments.probes.objective import FASTEST, TIMES, Objective, pace
from pytest_k8sha.experiments.probes.outage import Fault
from pytest_k8sha.experiments.probes.sample import RequestOutcome, Sample
from pytest_k8sha.experiments.probes.source import Source
from pytest_k8sha.experiments.probes.summary import WINDOWS_KEPT, fault_data, summary
from pytest_k8sha.experiments.traffic.block import MeasuredBlock
from pytest_k8sha.experiments.traffic.driver import TrafficDriver
from pytest_k8sha.experiments.traffic.service_route import await_termination
from pytest_k8sha.experiments.traffic.users import TrafficStats
from pytest_k8sha.models.workloads.namespaces import is_add_on, is_system

if TYPE_CHECKING:
    from pytest_k8sha.core.safety.journal import Journal
    from pytest_k8sha.core.verdicts.judge import Judge
    from pytest_k8sha.experiments.probes.outage import Judgement, Outage
    from pytest_k8sha.experiments.probes.target import Target
    from pytest_k8sha.experiments.traffic.destination import Destination

__tracebackhide__ = True  # pytest shows the test's line, not this module's frames

DEFAULT_RATE = 20.0
DEFAULT_TIMEOUT = 2.0
"""The defaults of `Cluster.traffic`."""


@dataclass
class Traffic:
    """The traffic of one block. ``judge`` gets its timeline, and the file ``samples`` keeps its samples."""

    destination: Destination
    judge: Judge
    journal: Journal | None = None
    samples: Path | None = None
    namespaces: Sequence[str] = ()
    """Those that the test has used by the end of the block. The requests last until their old pods are gone."""

    @contextmanager
    def running(self, not_ready: Sequence[str] = ()) -> Iterator[TrafficStats]:
        """Sends the requests during the block, and evaluates them after it. ``not_ready`` describes the workloads that
        may explain a target that does not answer."""
        destination = self.destination
        standby = destination.spec.standby
        target = destination.target()
        subject = destination.name_of(target)

        with ExitStack() as stack:
            probe = stack.enter_context(self._probe(target))
            self._await_start(probe, subject, not_ready)

            block = MeasuredBlock(probe, subject, self._fault_watch())
            result = TrafficResult(block, standby.name if standby else "", self.judge)
            try:
                with block.running():
                    changes = Fault("the test's own changes", clock.now())
                    try:
                        yield result.users
                    except blocks.ObjectiveMissed as error:
                        result.inner_failure = error

                if block.await_rollouts():
                    self._await_old_pods()
                changes.end = clock.now()
                block.await_effects(changes.end)
                block.look_for_fault(is_url=not destination.routes)
            except BaseException as error:
                stack.close()
                result.report_interruption(error)
                raise

        block.driver.mark_changes(changes, has_changes=not block.no_fault)
        result.conclude("; ".join(route.problem for route in destination.routes if route.problem))

    def _probe(self, target: Target) -> Probe:
        """Returns the probe. The default rate and timeout are adapted to what the objective needs."""
        spec = self.destination.spec
        rate = spec.rate
        timeout = spec.timeout
        clauses = Objective.parse(spec.objective).clauses if spec.objective else ()
        for clause in clauses:
            if clause.figure not in TIMES or clause.limit <= 0:
                continue
            if spec.rate == DEFAULT_RATE:
                rate = min(max(rate, pace(clause.limit)), FASTEST)
            if spec.timeout == DEFAULT_TIMEOUT:
                timeout = min(timeout, clause.limit)

        return availability(
            target,
            rate=rate,
            timeout=timeout,
            objective=spec.objective,
            settle=0,
            samples=self.samples,
            journal=self.journal,
        )

    def _fault_watch(self) -> FaultWatch:
        destination = self.destination
        if not destination.routes:
            return FaultWatch()

        # The workloads behind an ingress controller or a gateway are unknown, like those behind a URL.
        route = destination.routes[0]
        if destination.spec.host or is_add_on(route.namespace) or is_system(route.namespace):
            return FaultWatch(destination.cluster)
        return FaultWatch(destination.cluster, [route.service])

    def _await_old_pods(self) -> None:
        """Waits until the pods that the block has replaced are gone."""
        for route in self.destination.routes:
            route.await_end_of_rollout()

        for namespace in self.namespaces:
            await_termination(self.destination.cluster, namespace)

    def _await_start(self, probe: Probe, subject: str, not_ready: Sequence[str]) -> None:
        """Waits until the primary answers steadily, and measures from then on."""
        destination = self.destination
        standby = destination.spec.standby

        def of_primary(sample: Sample) -> Sample:
            if standby and sample.instance == standby.name:
                detail = "from the standby, which is already serving requests"
                return sample._replace(outcome=RequestOutcome.WRONG, detail=detail)
            return sample

        def samples() -> list[Sample]:
            probe.raise_mistake()
            return [of_primary(sample) for sample in probe.samples()]

        primary = Source(subject, samples, rate=probe.rate, timeout=probe.timeout)
        if TrafficDriver([primary]).await_start(SETTLE):
            problem = (
                f"{subject} does not answer steadily before any change: {primary.describe_latest()}"
            )
            remedy = destination.remedy(probe.target)
            raise Inconclusive("\n".join([problem, *not_ready]).strip(), remedy=remedy)

        probe.count_from(primary.began)


class TrafficResult:
    """Evaluates the requests after they have stopped. ``standby`` is the name of the standby cluster, or empty."""

    def __init__(self, block: MeasuredBlock, standby: str, judge: Judge) -> None:
        self.block = block
        self.standby = standby
        self.judge = judge
        self.users = TrafficStats(block.subject, block.probe.rate, block.note_read)
        self.inner_failure: blocks.ObjectiveMissed | None = None
        """The failure of a measurement inside the block, such as lost writes. It is raised when the traffic ends."""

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
        outage = self._narrowed(self.block.probe.outage())
        self.users._conclude(outage, route_problem)

        # Each clause of an objective allows for the requests that this machine did not send.
        incomplete = (route_problem or outage.broken) if outage.objective else self.users._problem
        if incomplete:
            incomplete = self.users._not_measured(incomplete)

        judgements = self.block.judgements(outage, incomplete or self._unused_standby(outage))
        self._report(outage, judgements)

        enforcement.enforce(self.block.subject, outage, judgements)
        if incomplete:
            raise Inconclusive(incomplete)
        if not judgements:
            blocks.check_at_end(lambda: self._check_unread(outage))

    def _narrowed(self, outage: Outage) -> Outage:
        """Starts the loss of a cluster at the last request that it answered. A busy container engine takes seconds to
        begin the freeze, which are not part of the recovery."""
        faults = list(outage.faults)
        for event in self.block.follower.events:
            if event.loses_cluster:
                start = _last_answer(event.cluster, event.fault, outage.samples)
                faults[faults.index(event.fault)] = replace(event.fault, start=start)
        return replace(outage, faults=faults)

    def report_interruption(self, error: BaseException) -> None:
        """Reports the requests until an error ended the block, and adds their failures to its message."""
        self.block.driver.mark_failbacks()
        outage = self.block.probe.outage()
        self._report(outage, enforcement.evaluate(outage, enforcement.INTERRUPTED))

        if self.inner_failure is not None:
            error.add_note(str(self.inner_failure))
        if outage.failed:
            error.add_note("\n".join(enforcement.describe_requests(self.block.subject, outage)))

    def _check_unread(self, outage: Outage) -> None:
        """Checks what a test without an objective has not looked at."""
        self.block.check_unread()

        unused_standby = self._unused_standby(outage)
        if unused_standby and not outage.failed and "answered_by" not in self.block.read:
            raise Inconclusive(unused_standby)

        # Traffic without a fault may be the baseline for another block of the test.
        if self.block.no_fault and not measured_test.has_measured_fault:
            raise Inconclusive(self.block.no_fault)

    def _unused_standby(self, outage: Outage) -> str:
        if not self.standby or outage.counted.instances[self.standby]:
            return ""
        return (
            f"the standby {self.standby} served no request, so no failover was tested; "
            "stop the primary inside the block, for example with cluster_lost(), or leave out standby="
        )

    def _report(self, outage: Outage, judgements: Sequence[Judgement]) -> None:
        timeline = summary(self.block.probe, outage, self.block.subject, judgements)

        # The report aligns the timelines of a test by their faults, so these keep their announced times.
        timeline["faults"] = [fault_data(fault, outage.began) for fault in self.block.probe.faults]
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
