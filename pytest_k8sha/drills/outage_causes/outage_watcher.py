"""Diagnoses an outage while it lasts, because the undo of the fault and the teardown destroy the evidence."""

from __future__ import annotations

import math
import re
from typing import TYPE_CHECKING, NamedTuple

from pytest_k8sha.core import clock
from pytest_k8sha.core.model import Verdict
from pytest_k8sha.drills.continuity.drill_record import Diagnosis
from pytest_k8sha.drills.outage_causes.diagnosis import diagnose
from pytest_k8sha.experiments.probes.polling import Poller

if TYPE_CHECKING:
    from pytest_k8sha.drills.context import Context

MIN_OUTAGE = 1.0
"""Seconds for which requests must have failed before each diagnosis."""
IDLE_FACTOR = 4
"""The pause after a diagnosis as a multiple of its duration, which limits the load on a struggling API server."""
MAX_PAUSE = 10.0


class Capture(NamedTuple):
    """A diagnosis, with its start and end on the monotonic clock."""

    started: float
    ended: float
    diagnosis: Diagnosis


class OutageWatcher(Poller):
    """Repeats the diagnosis in the background while requests fail. Nothing waits for it, so it delays neither a step
    nor the undo of a fault."""

    def __init__(self, context: Context) -> None:
        super().__init__("outage")
        self._context = context
        self.captures: list[Capture] = []

    def end(self) -> None:
        self._stopped.set()  # without a join: a request may hang

    def look(self) -> float:
        """Captures a diagnosis if the service is down, and returns the seconds until the next call."""
        started = clock.now()
        if not self._is_in_outage(started):
            return 0.5

        try:
            diagnosis = diagnose(self._context)
        except Exception as error:  # noqa: BLE001 - an unexpected object must not end the diagnosis or the drill
            problem = f"the search raised {type(error).__name__}"
            diagnosis = Diagnosis(time=self._context.recorder.wall(started), unread=(problem,))
        self.captures.append(Capture(started, clock.now(), diagnosis))

        duration = clock.now() - started
        back_off = len(self.captures) / 5
        return min(MAX_PAUSE, max(IDLE_FACTOR * duration, back_off))

    def _is_in_outage(self, now: float) -> bool:
        """Whether requests have failed for `MIN_OUTAGE` seconds since the last diagnosis, and still fail."""
        monitor = self._context.monitor
        last_diagnosis = self.captures[-1].ended if self.captures else 0.0
        first = monitor.first_failure(last_diagnosis)
        if first is None:
            return False

        recently = max(first + MIN_OUTAGE, now - MIN_OUTAGE)
        return monitor.first_failure(recently) is not None

    def conclusion(self) -> Diagnosis | None:
        """Returns the diagnosis of the longest outage, or None if no outage contributed to the verdict.

        It is the last one before the drill removed the fault. If the service recovered by itself but too late, it is
        the last one within the RTO.
        """
        monitor = self._context.monitor
        start, end = self._longest_outage()
        if monitor.first_failure(start) is None:
            return None

        rto = self._context.drill.objectives.get("rto")
        removal = min((time for time in monitor.removals if time > start), default=math.inf)
        is_late = rto is not None and end - start > rto.limit
        lasted_until_removal = end >= removal
        if not (is_late or lasted_until_removal or self._missed_slo()):
            return None

        captures = self._captures_during(start, end)
        if rto or self._context.abort_reason or math.isfinite(end):
            captures = [capture for capture in captures if capture.ended <= removal]
        if rto and not lasted_until_removal:
            within_rto = [capture for capture in captures if capture.ended <= start + rto.limit]
            captures = within_rto or captures[:1]

        diagnosis = captures[-1].diagnosis if captures else Diagnosis()
        return diagnosis.model_copy(update={"symptom": self._symptom(start, min(end, removal))})

    def _longest_outage(self) -> tuple[float, float]:
        """Returns the start and the end of the longest recovery. The end is infinite if the service stayed down."""
        monitor = self._context.monitor
        spans = [(fault.start, fault.start + time.hi) for fault, time in monitor.recoveries()]
        if spans:
            return max(spans, key=lambda span: span[1] - span[0])

        # The service may be down without any fault.
        return (0.0, 0.0) if monitor.is_answering() else (0.0, math.inf)

    def _captures_during(self, start: float, end: float) -> list[Capture]:
        """Returns the captures of this period after which requests still failed."""
        captures = []
        for capture in self.captures.copy():
            is_within = start <= capture.started and capture.ended <= end
            if is_within and self._context.monitor.first_failure(capture.ended) is not None:
                captures.append(capture)
        return captures

    def _missed_slo(self) -> bool:
        """Whether an objective for downtime or errors failed."""
        objectives = self._context.drill.objectives.values()
        clauses = [
            clause for clause in objectives if not re.fullmatch(r"rto|rpo|p[\d.]+", clause.figure)
        ]
        return any(
            self._context.monitor.measure(clause).verdict is Verdict.FAILED for clause in clauses
        )

    def _symptom(self, start: float, end: float) -> str:
        """Describes the last failure of each source. Of its detail, only an HTTP status is certainly no secret."""
        parts = []
        for source in self._context.monitor.sources:
            samples = [
                sample for sample in source.samples() if start <= sample.done and sample.sent <= end
            ]
            failed = [sample for sample in samples if sample.failed]
            if failed:
                last = (
                    failed[-1].detail
                    if re.fullmatch(r"HTTP \d+", failed[-1].detail)
                    else failed[-1].outcome
                )
                parts.append(
                    f"{source.name}: {len(failed)} of {len(samples)} attempts failed (last result: {last})"
                )
        return "; ".join(parts)
