"""Errors that a service had before a fault, and whether the fault added to them."""

from __future__ import annotations

import math
from dataclasses import dataclass
from itertools import groupby
from typing import TYPE_CHECKING

from pytest_k8sha.probes.sample import Outcome

if TYPE_CHECKING:
    from collections.abc import Sequence

    from pytest_k8sha.probes.sample import Sample

MIN_REQUESTS = 30
"""Requests before a fault. They miss one faulty replica of three once in 190,000 times, one of eight once in 55."""
WINDOW = 100
"""The last requests before a fault are its baseline; earlier errors were transient."""
SIGNIFICANCE = 0.001


@dataclass(frozen=True)
class SteadyErrors:
    """``failed`` of the ``sent`` requests of a baseline; ``detail`` describes the last failure."""

    sent: int
    failed: int
    detail: str

    @classmethod
    def before(cls, samples: Sequence[Sample], moment: float) -> SteadyErrors | None:
        """The errors among the last requests that were completed before ``moment``; None without any."""
        baseline = [s for s in samples if s.outcome is not Outcome.MISSED and s.done < moment][-WINDOW:]
        failures = [sample for sample in baseline if not sample.ok]
        if not failures:
            return None
        return cls(len(baseline), len(failures), failures[-1].detail or str(failures[-1].outcome))

    def explain(self, samples: Sequence[Sample]) -> bool:
        """Whether these errors account for the failures among the ``samples`` of a fault: for their share, and for
        their longest run, since a short outage hardly raises the share of a long trial."""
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
