"""Counts results by verdict, and derives the pass rate."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterable
from dataclasses import dataclass, field
from typing import Protocol

from pytest_k8sha.core.model import Verdict


class _Counted(Protocol):
    @property
    def verdict(self) -> Verdict: ...

    @property
    def accepted(self) -> bool: ...


@dataclass
class Totals:
    """The number of results by verdict, and the derived rates."""

    counts: Counter[Verdict] = field(default_factory=Counter)
    accepted: int = 0
    """The number of failed results that are accepted."""

    @classmethod
    def of(cls, results: Iterable[_Counted]) -> Totals:
        results = list(results)
        return cls(
            Counter(result.verdict for result in results),
            sum(result.accepted for result in results),
        )

    @property
    def total(self) -> int:
        return self.counts.total()

    @property
    def passed(self) -> int:
        return self.counts[Verdict.PASSED]

    @property
    def failed(self) -> int:
        return self.counts[Verdict.FAILED]

    @property
    def inconclusive(self) -> int:
        return self.counts[Verdict.INCONCLUSIVE]

    @property
    def not_evaluated(self) -> int:
        return self.counts[Verdict.NOT_EVALUATED]

    @property
    def judged(self) -> int:
        """The number of results that passed or failed."""
        return self.passed + self.failed

    @property
    def rated(self) -> int:
        """The denominator of the pass rate: all evaluated results. Inconclusive ones count as not passed."""
        return self.passed + self.failed + self.inconclusive

    @property
    def permille(self) -> int | None:
        """The pass rate in tenths of a per cent, rounded down so that 94.99 never reads as 95; None without results."""
        return self.passed * 1000 // self.rated if self.rated else None

    @property
    def pass_rate(self) -> float | None:
        """The pass rate in per cent, with one decimal, rounded down."""
        return None if self.permille is None else self.permille / 10

    @property
    def band(self) -> str:
        """``low`` below 80 per cent, ``middle`` below 95, ``high`` from 95 on, ``none`` without results."""
        if self.permille is None:
            return "none"
        if self.permille < 800:
            return "low"
        return "middle" if self.permille < 950 else "high"
