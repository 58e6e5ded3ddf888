"""Evaluates the samples and the ledger of a drill: whether the service is up, the abort conditions, RTO and RPO."""

from __future__ import annotations

import math
from dataclasses import dataclass, replace
from typing import TYPE_CHECKING

from pytest_k8sha.core import clock
from pytest_k8sha.core.errors import K8shaError
from pytest_k8sha.core.model import Verdict
from pytest_k8sha.experiments.faults.abort import MAX_SAMPLE_DELAY as LATE
from pytest_k8sha.experiments.faults.abort import Abort
from pytest_k8sha.experiments.probes.interval import Interval, worst
from pytest_k8sha.experiments.probes.objective import Clause, Objective
from pytest_k8sha.experiments.probes.outage import Fault, Outage, span
from pytest_k8sha.experiments.probes.recovery import steady
from pytest_k8sha.experiments.traffic.driver import TrafficDriver

if TYPE_CHECKING:
    from pytest_k8sha.drills.clients import Writes
    from pytest_k8sha.experiments.probes.source import Source

UNKNOWN = Interval(0.0, math.inf)


@dataclass(frozen=True)
class ObjectiveResult:
    """The measurement of an objective. ``value`` is None if there is no data."""

    value: Interval | None
    verdict: Verdict
    method: str


_NOT_MEASURED = ObjectiveResult(
    None, Verdict.NOT_EVALUATED, "the drill ended before this measurement"
)


class Monitor(TrafficDriver):
    """The traffic of a drill. The service counts as up after ``stable`` seconds without a failure.

    ``faults`` are the events from which a recovery time can be measured: faults, their removal, switches and restores.
    ``removals`` are the times at which the removal of a fault began.
    ``unrecovered`` means that a fault was removed before the service was up, so its recovery time has no upper bound.
    """

    def __init__(self, stable: float) -> None:
        super().__init__()
        self.stable = stable
        self.writes: Writes | None = None
        self.unrecovered = False
        self.data_losses: list[tuple[Interval, str]] = []
        self.altered = False
        self.removals: list[float] = []

    def add[S: Source](self, source: S) -> S:
        source.stable = self.stable
        return super().add(source)

    def is_answering(self) -> bool:
        """Whether the latest requests of every source have succeeded, even if not yet for ``stable`` seconds."""
        return all(steady(source.samples()) for source in self.sources)

    def first_failure(self, since: float) -> float | None:
        """Returns the earliest time from ``since`` on at which a request failed; None if none did."""
        times = []
        for source in self.sources:
            for sample in source.samples():
                if sample.failed and sample.done >= since:
                    times.append(sample.done)
        return min(times, default=None)

    def state(self) -> str:
        """Describes the last sample of each source."""
        parts = []
        for source in self.sources:
            samples = source.samples()
            outcome = samples[-1].outcome if samples else "no answer yet"
            parts.append(f"{source.name}: {outcome}")
        return "; ".join(parts)

    def abort_reason(self, abort: Abort) -> str:
        """Returns why the drill must abort: a condition is met or has no data. Empty otherwise."""
        for source in self.sources:
            samples = source.samples()
            latest = max((sample.done or sample.scheduled for sample in samples), default=0.0)
            silence = clock.now() - latest
            # More than `Abort.look` allows: a database takes one write at a time, so one that hangs stops all samples.
            longest_window = max(clause.over for clause in abort.clauses)
            if silence > 2 * source.timeout + LATE + longest_window:
                return f"no data for the abort condition: no sample of the {source.name} for {silence:.0f} s"

            for clause in abort.clauses:
                observation = clause.look(samples)
                if observation.holds:
                    return f"the abort condition holds: {observation.seen}"
                if observation.holds is None:
                    return f"no data for the abort condition: {observation.seen}"
        return ""

    def recoveries(self) -> list[tuple[Fault, Interval]]:
        """Returns each fault with the recovery time of the slowest source.

        A fault while any source is down does not restart the clock: the failures of all sources count towards the
        earlier fault.
        """
        outages = [source.outage() for source in self.sources]
        if not outages:
            return []

        faults: list[Fault] = []
        for fault in sorted(self.faults, key=lambda fault: fault.start):
            if not faults or all(_was_up(outage, fault.start) for outage in outages):
                faults.append(fault)

        recoveries = []
        for fault in faults:
            times = [replace(outage, faults=faults).recovery_of(fault) for outage in outages]
            recoveries.append((fault, worst(times)))
        return recoveries

    def compare_writes(self, fault: Fault) -> str:
        """Records the data loss since the last call, and returns its description. Empty if the data cannot be read."""
        if self.writes is None:
            return ""

        inject = span(fault)
        try:
            loss = self.writes.compare(inject)
        except K8shaError as error:
            self.data_losses.append(
                (UNKNOWN, f"the {self.writes.name} could not be read back: {error}")
            )
            return ""

        self.altered |= loss.altered
        text = f"{self.writes.name}, {loss}"
        rpo = loss.rpo(inject)
        # One lost write misses an RPO of 0, however close to the fault it was acknowledged.
        self.data_losses.append((rpo.at_least(0.001) if loss.lost else rpo, text))
        if not loss.lost:
            return text

        return f"up to the recovery point; {text}"

    def measure(self, clause: Clause) -> ObjectiveResult:
        """Measures and judges one objective."""
        if clause.figure == "rpo":
            return self._measure_rpo(clause)
        if clause.figure == "rto":
            return self._measure_rto(clause)
        return self._measure_slo(clause)

    def _measure_rpo(self, clause: Clause) -> ObjectiveResult:
        if not self.data_losses:
            return _NOT_MEASURED

        value = worst(interval for interval, _ in self.data_losses)
        if self.altered:  # altered data fails the objective, whatever its limit
            _, method = self.data_losses[-1]
            return ObjectiveResult(value, Verdict.FAILED, method)

        # Of equally large losses, describe the latest.
        _, method = max(reversed(self.data_losses), key=lambda loss: loss[0].hi)
        return ObjectiveResult(value, clause.judge(value), method)

    def _measure_rto(self, clause: Clause) -> ObjectiveResult:
        recoveries = self.recoveries()
        if not recoveries:
            return _NOT_MEASURED

        times = [time for _, time in recoveries]
        first_fault, _ = recoveries[0]
        notes = [" and ".join(source.name for source in self.sources)]
        if self.unrecovered:
            times.append(UNKNOWN)
            notes.append("the drill stopped waiting before the service had recovered")
        elif self.first_failure(first_fault.start) is None:
            notes.append("none failed")
        elif len(recoveries) > 1:
            slowest, _ = max(recoveries, key=lambda recovery: recovery[1].hi)
            notes.append(f"longest after {slowest.name}")

        value = worst(times)
        return ObjectiveResult(value, clause.judge(value), "; ".join(notes))

    def _measure_slo(self, clause: Clause) -> ObjectiveResult:
        if not self.sources:
            return _NOT_MEASURED

        source = self.sources[0]
        (judgement,) = source.outage().judgements(Objective((clause,)))

        # From a fraction to a percentage.
        value = judgement.value / 0.01 if clause.unit == "%" else judgement.value
        method = "; ".join(filter(None, (source.name, judgement.reason)))
        return ObjectiveResult(value, judgement.verdict, method)


def _was_up(outage: Outage, time: float) -> bool:
    """Whether a source had never failed by that time, or had recovered."""
    earlier = outage.before(time)
    return not any(sample.failed for sample in earlier) or bool(
        steady(earlier, stable=outage.stable)
    )
