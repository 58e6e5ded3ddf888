"""Earlier runs: what their records measured, and the figures over time that follow."""

from __future__ import annotations

from dataclasses import dataclass, fields
from datetime import datetime
from math import inf, log10
from typing import TYPE_CHECKING, Any

from pytest_k8sha.errors import Inconclusive
from pytest_k8sha.probes.interval import Interval
from pytest_k8sha.safety import hash_chain

if TYPE_CHECKING:
    from collections.abc import Iterable, Sequence
    from pathlib import Path

    from pytest_k8sha.checks.judge import Judge

RTO = "RTO"
"""The measure by which a check records a recovery time."""
RPO = "RPO"
"""That of how many seconds of writes were lost; where there are several writers, one ``RPO of`` each."""


@dataclass(frozen=True)
class Rta:
    """The recovery time actual by its parts, each in seconds: until it was noticed, until the decision, until it
    was restored, until that was proved."""

    detect: Interval
    decide: Interval
    recover: Interval
    verify: Interval

    @property
    def total(self) -> Interval:
        return self.detect + self.decide + self.recover + self.verify

    @classmethod
    def between(cls, inject: Interval, noticed: float, began: Interval, rto: Interval, verified: float) -> Rta:
        """From moments on one monotonic clock: the injection lies within ``inject``, the first failure was seen at
        ``noticed``, the restore or failover ``began``, and all was proved when it was ``verified``; ``rto`` counts from
        the injection. An action before any alarm counts as decided at once."""
        back = Interval(rto.lo + inject.hi, max(rto.hi + inject.lo, rto.lo + inject.hi))
        acted = began.at_least(noticed)
        return cls(
            Interval(max(0.0, noticed - inject.hi), max(0.0, noticed - inject.lo)),
            acted - Interval.exactly(noticed),
            (back - acted).at_least(0.0),
            Interval(max(0.0, verified - back.hi), max(0.0, verified - back.lo)),
        )

    def measure(self, judge: Judge) -> None:
        """Records the parts, where `recoveries` finds them."""
        for part in PARTS:
            value = getattr(self, part)
            judge.measure(f"RTA {part}", value.hi, "s", value.lo, value.hi)


PARTS = tuple(part.name for part in fields(Rta))
"""Each is recorded as the measure ``RTA`` with its name."""


@dataclass(frozen=True)
class Recovery:
    """A recovery that an earlier run measured. ``at`` is in seconds since the epoch, ``took`` the seconds that it
    took, or whose writes it lost; ``rta`` has its parts, None where they were not recorded."""

    at: float
    cluster: str
    check: str
    took: Interval
    rta: Rta | None = None


@dataclass(frozen=True)
class Reliability:
    """Mean time to recovery and between failures in seconds, and the availability that follows, as a share of 1."""

    failures: int
    mttr: Interval
    mtbf: Interval
    availability: Interval

    @property
    def nines(self) -> Interval:
        """0.999 is three nines."""
        return Interval(nines(self.availability.lo), nines(self.availability.hi))


def nines(availability: float) -> float:
    """How many nines: minus the decimal logarithm of the share that is missing."""
    return inf if availability >= 1 else -log10(1 - availability)


def recoveries(records: Iterable[Path], measure: str = RTO) -> list[Recovery]:
    """The recovery times in the records of earlier runs, or what was lost (`RPO`), the oldest first.

    Raises `Inconclusive` for a record whose chain is broken: what it said is unknown.
    """
    measured = []
    for path in records:
        record = hash_chain.read(path)
        if not record.intact:
            raise Inconclusive(f"the record {path} is not whole: {record.problems[0]}")
        for line in record.lines:
            measures = (line["data"].get("measures") or {}) if line["kind"] == "result" else {}
            parts = [_interval(measures[f"RTA {part}"]) for part in PARTS if f"RTA {part}" in measures]
            measured += [
                Recovery(
                    datetime.fromisoformat(line["time"]).timestamp(),
                    str(line["data"].get("cluster", "")),
                    str(line["data"].get("check", "")),
                    _interval(value),
                    Rta(*parts) if len(parts) == len(PARTS) else None,
                )
                for name, value in measures.items()
                if name == measure or name.startswith(f"{measure} of ")
            ]
    return sorted(measured, key=lambda recovery: recovery.at)


def _interval(measure: dict[str, Any]) -> Interval:
    value = float(measure["value"])
    return Interval(float(measure.get("lo", value)), float(measure.get("hi", value)))


def reliability(outages: Sequence[Interval], span: float) -> Reliability:
    """The figures of ``outages`` (seconds each) within ``span`` seconds of observation.

    MTBF is the time in service by the number of failures; without a failure it is at least the span, and nothing bounds
    it. Availability is MTBF / (MTBF + MTTR), as in IEC 60050-192. Raises `Inconclusive` without an observation.
    """
    if span <= 0:
        raise Inconclusive("nothing was observed, so nothing can be said of its reliability")
    down = Interval(sum(o.lo for o in outages), sum(o.hi for o in outages))
    if down.hi > span:
        raise Inconclusive(f"the outages last {down.hi:.0f} s, longer than the {span:.0f} s that were observed")
    if not outages:
        return Reliability(0, Interval(0.0, 0.0), Interval(span, inf), Interval(1.0, 1.0))
    count = len(outages)
    mttr = Interval(down.lo / count, down.hi / count)
    mtbf = Interval((span - down.hi) / count, (span - down.lo) / count)
    return Reliability(count, mttr, mtbf, Interval(1 - down.hi / span, 1 - down.lo / span))
