"""Errors that a service had before a fault, and whether the fault added to them."""

from __future__ import annotations

import math
from collections.abc import Sequence
from dataclasses import dataclass
from itertools import groupby

from pytest_k8sha.faults.probes.sample import Outcome, Sample

MIN_REQUESTS = 30
"""The minimum number of baseline requests. The chance that they all miss one faulty replica is 1 in 190,000 with three
replicas, and 1 in 55 with eight."""
WINDOW = 100
"""The number of requests just before a fault that form its baseline; earlier errors were transient."""
SIGNIFICANCE = 0.001


@dataclass(frozen=True)
class SteadyErrors:
    """A baseline in which ``failed`` of ``sent`` requests failed; ``detail`` describes the last failure."""

    sent: int
    failed: int
    detail: str

    @classmethod
    def before(cls, samples: Sequence[Sample], moment: float) -> SteadyErrors | None:
        """Returns the errors among the last requests that completed before ``moment``; None if there are none."""
        baseline = [s for s in samples if s.outcome is not Outcome.MISSED and s.done < moment][-WINDOW:]
        failures = [sample for sample in baseline if not sample.ok]
        if not failures:
            return None
        return cls(len(baseline), len(failures), failures[-1].detail or str(failures[-1].outcome))

    def explain(self, samples: Sequence[Sample]) -> bool:
        """Returns whether the baseline errors explain the failures in ``samples``: both their share and their longest
        run, since a short outage hardly raises the share in a long trial."""
        results = [sample.ok for sample in samples if sample.outcome is not Outcome.MISSED]
        run = max((len(list(group)) for ok, group in groupby(results) if not ok), default=0)
        by_share = self._p_value(len(results), results.count(False))
        return min(by_share, self._p_value(run, run) * max(len(results), 1)) >= SIGNIFICANCE

    def _p_value(self, sent: int, failed: int) -> float:
        """Fisher's exact test, one-sided: the chance of so few failures in the baseline at an unchanged rate."""
        total, failures = self.sent + sent, self.failed + failed
        combinations = sum(
            math.comb(failures, n) * math.comb(total - failures, self.sent - n) for n in range(self.failed + 1)
        )
        return combinations / math.comb(total, self.sent)

    def __str__(self) -> str:
        return f"{self.failed} of {self.sent} requests failed before the fault ({self.detail})"
