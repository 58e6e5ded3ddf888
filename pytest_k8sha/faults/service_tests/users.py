"""The metrics of `Cluster.traffic`. Reading a metric that the samples cannot support raises an error."""

from __future__ import annotations

import math
from collections import Counter

from pytest_k8sha.core.errors import Inconclusive, UsageError
from pytest_k8sha.faults.probes.outage import LEAST, MISSED_ALLOWED, STEADY_SECONDS, Outage
from pytest_k8sha.faults.probes.sample import Outcome, Sample
from pytest_k8sha.faults.probes.windows import blind

__tracebackhide__ = True  # pytest shows the test's line, not this module's frames


class MeasuredUsers:
    """See `pytest_k8sha.clusters.resilience_verbs.Users`."""

    def __init__(self, subject: str, rate: float) -> None:
        self._subject = subject
        self._rate = rate
        self._outage: Outage | None = None
        self._problem = ""
        self.fault_ends: list[float] = []
        """The times at which the test began to undo faults that would not have ended by themselves."""

    def conclude(self, outage: Outage, problem: str = "") -> None:
        """Stores the samples after the traffic has ended. Raises `Inconclusive` if they are incomplete."""
        self._outage = outage
        self._problem = problem or _incomplete(outage, self._rate)
        self._measured()

    def _measured(self) -> Outage:
        if self._outage is None:
            problem = f"the traffic to {self._subject} is still running"
            raise UsageError(problem, remedy="read its metrics after the with block")

        if self._problem:
            raise Inconclusive(
                f"the traffic was not measured throughout: {self._problem}; so far {self!r}"
            )
        return self._outage

    def _rescued(self, outage: Outage) -> bool:
        """Whether requests failed until a fault was undone. The test itself then determined the outage's length."""
        span = max(STEADY_SECONDS, LEAST / self._rate)
        return any(
            end - span <= sample.sent <= end
            for sample in _failures(outage)
            for end in self.fault_ends
        )

    @property
    def sent(self) -> int:
        return self._measured().sent

    @property
    def failed(self) -> int:
        return self._measured().failed

    @property
    def downtime(self) -> float:
        outage = self._measured()
        return math.inf if self._rescued(outage) else outage.total.hi

    @property
    def recovery(self) -> float:
        recovery = self._measured().recovery
        assert recovery is not None  # noqa: S101 - the block itself is marked where no fault is
        if self._rescued(self._measured()):
            return math.inf
        return recovery.hi

    @property
    def answered_by(self) -> Counter[str]:
        return self._measured().instances

    def latency(self, share: float = 0.99) -> float:
        return self._measured().latency(share).hi

    def __repr__(self) -> str:
        """pytest shows this below a failed assert."""
        outage = self._outage
        if outage is None:
            return f"<traffic to {self._subject}>"

        text = f"{outage.failed} of {outage.sent} requests to {self._subject} failed"
        failures = _failures(outage)
        if failures:
            causes = Counter(
                s.detail if s.outcome in {Outcome.ERROR, Outcome.WRONG} else s.outcome
                for s in failures
            )
            text += f" from {failures[0].sent - outage.began:.1f} s to {failures[-1].sent - outage.began:.1f} s: "
            text += ", ".join(f"{count} {cause}" for cause, count in causes.most_common(3))
        if self._rescued(outage):
            text += "; until the fault was undone"
        return f"<{text}>"


def _failures(outage: Outage) -> list[Sample]:
    return [
        sample for sample in outage.samples if sample.outcome not in {Outcome.OK, Outcome.MISSED}
    ]


def _incomplete(outage: Outage, rate: float) -> str:
    """Returns why the samples may have missed failures; empty if they are complete."""
    if outage.broken:
        return outage.broken
    if outage.sent < LEAST:
        return f"only {outage.sent} requests were sent"

    remedy = (
        "this machine is overloaded; run fewer other processes during the test, or lower the rate"
    )
    if outage.missed > MISSED_ALLOWED * len(outage.samples):
        return f"{outage.missed} of {len(outage.samples)} requests were not sent in time ({remedy})"

    gap = max(STEADY_SECONDS, 2.5 / rate)
    if blind(outage.samples, gap, outage.began) >= outage.began:
        return f"no request was sent for {gap:g} s or more ({remedy})"
    return ""
