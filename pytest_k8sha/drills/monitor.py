"""Evaluates the samples and the ledger of a drill: whether the service is up, the abort conditions, RTO and RPO."""

from __future__ import annotations

import math
from dataclasses import dataclass, field
from typing import TYPE_CHECKING

from pytest_k8sha.core import clock
from pytest_k8sha.core.errors import K8shaError
from pytest_k8sha.core.model import Verdict
from pytest_k8sha.faults.chaos.abort import MAX_SAMPLE_DELAY as LATE
from pytest_k8sha.faults.chaos.abort import Abort
from pytest_k8sha.faults.probes.interval import Interval, worst
from pytest_k8sha.faults.probes.objective import Clause, Objective
from pytest_k8sha.faults.probes.outage import STEADY_COUNT, STEADY_SECONDS, Fault, Outage, span
from pytest_k8sha.faults.probes.sample import Outcome, Sample

if TYPE_CHECKING:
    from pytest_k8sha.drills.clients import Source, Writes

UNKNOWN = Interval(0.0, math.inf)


@dataclass(frozen=True)
class ObjectiveResult:
    """The measurement of an objective. ``value`` is None if there is no data."""

    value: Interval | None
    verdict: Verdict
    method: str


@dataclass
class Monitor:
    """Tracks the service, which counts as up after ``stable`` seconds without a failure.

    ``faults`` are the events from which a recovery time can be measured: faults, their removal, switches and restores.
    ``removals`` are the times at which the removal of a fault began.
    ``unrecovered`` means that a fault was removed before the service was up, so its recovery time has no upper bound.
    """

    stable: float
    sources: list[Source] = field(default_factory=list)
    writes: Writes | None = None
    faults: list[Fault] = field(default_factory=list)
    unrecovered: bool = False
    data_losses: list[tuple[Interval, str]] = field(default_factory=list)
    altered: bool = False
    removals: list[float] = field(default_factory=list)

    def is_up(self, since: float = 0.0, *, settled: bool = False) -> bool:
        """Whether the requests of every source have succeeded steadily after ``since``. With ``settled``, they must
        have done so for ``stable`` seconds."""
        for source in self.sources:
            samples = source.samples()
            # Within one time-out, a request that hangs has not failed yet.
            least = source.timeout + STEADY_SECONDS if since else STEADY_SECONDS
            if _streak(samples, since) < max(least, self.stable if settled else 0.0):
                return False
            if since and not (
                self._is_stable(samples)
                and Outage(samples).recovery_of(Fault("", since, since)).bounded
            ):
                return False
        return True

    def _is_stable(self, samples: list[Sample]) -> bool:
        return not any(map(_failed, samples)) or _streak(samples) >= self.stable

    def first_failure(self, since: float) -> float | None:
        failures = (
            s.done
            for source in self.sources
            for s in source.samples()
            if _failed(s) and s.done >= since
        )
        return min(failures, default=None)

    def state(self) -> str:
        """Returns the last sample of each source."""
        last = ((source.name, source.samples()[-1:]) for source in self.sources)
        return "; ".join(
            f"{name}: {samples[0].outcome if samples else 'no answer yet'}"
            for name, samples in last
        )

    def abort_reason(self, abort: Abort) -> str:
        """Returns why the drill must abort: a condition is met or has no data. Empty otherwise."""
        for source in self.sources:
            samples = source.samples()
            silence = clock.now() - max((s.done or s.scheduled for s in samples), default=0.0)
            if silence > 2 * source.timeout + LATE + max(clause.over for clause in abort.clauses):
                return f"no data for the abort condition: no sample of the {source.name} for {silence:.0f} s"

            for observation in (clause.look(samples) for clause in abort.clauses):
                if observation.holds is not False:
                    cause = (
                        "the abort condition holds"
                        if observation.holds
                        else "no data for the abort condition"
                    )
                    return f"{cause}: {observation.seen}"
        return ""

    def recoveries(self) -> list[tuple[Fault, Interval]]:
        """Returns each fault with the recovery time of the slowest source. A fault during an outage does not restart
        the clock: its failures count towards the earlier fault."""
        series = [source.samples() for source in self.sources]
        ordered = sorted(self.faults, key=lambda fault: fault.start) if series else []
        faults = ordered[:1] + [
            fault
            for fault in ordered[1:]
            if all(
                self._is_stable([s for s in samples if s.sent < fault.start]) for samples in series
            )
        ]
        return [
            (fault, worst(Outage(samples, faults).recovery_of(fault) for samples in series))
            for fault in faults
        ]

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
        if clause.figure == "rpo" and self.data_losses:
            value = worst(interval for interval, _ in self.data_losses)
            method = (
                self.data_losses[-1][1]
                if self.altered
                else max(self.data_losses[::-1], key=lambda loss: loss[0].hi)[1]
            )
            return ObjectiveResult(
                value, Verdict.FAILED if self.altered else clause.judge(value), method
            )

        if clause.figure == "rto" and (recoveries := self.recoveries()):
            value = worst(
                [
                    *(interval for _, interval in recoveries),
                    *([UNKNOWN] if self.unrecovered else []),
                ]
            )
            method = " and ".join(source.name for source in self.sources)
            if self.unrecovered:
                method += "; the drill stopped waiting before the service had recovered"
            elif self.first_failure(recoveries[0][0].start) is None:
                method += "; none failed"
            elif len(recoveries) > 1:
                method += f"; longest after {max(recoveries, key=lambda recovery: recovery[1].hi)[0].name}"
            return ObjectiveResult(value, clause.judge(value), method)

        if clause.figure not in {"rto", "rpo"} and self.sources:
            source = self.sources[0]
            (judgement,) = Outage(sorted(source.samples()), self.faults).judgements(
                Objective((clause,))
            )
            value = judgement.value / 0.01 if clause.unit == "%" else judgement.value
            return ObjectiveResult(
                value, judgement.verdict, "; ".join(filter(None, (source.name, judgement.reason)))
            )

        return ObjectiveResult(
            None, Verdict.NOT_EVALUATED, "the drill ended before this measurement"
        )


def _failed(sample: Sample) -> bool:
    return sample.outcome not in {Outcome.OK, Outcome.MISSED}


def _streak(samples: list[Sample], since: float = 0.0) -> float:
    """Returns for how many seconds requests have succeeded since both ``since`` and the last failure."""
    start = max([since, *(sample.sent for sample in samples if _failed(sample))])
    successes = [sample.sent for sample in samples if sample.ok and sample.sent > start]
    if len(successes) >= STEADY_COUNT:
        return max(successes) - min(successes)
    return 0.0
