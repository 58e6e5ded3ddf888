"""Reads measured recoveries from the records of earlier runs, and computes reliability metrics from them."""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from dataclasses import dataclass, fields
from datetime import datetime
from math import inf, log10
from pathlib import Path
from typing import TYPE_CHECKING, Any

from pytest_k8sha.core.errors import Inconclusive
from pytest_k8sha.core.safety import hash_chain
from pytest_k8sha.experiments.probes.interval import Interval

if TYPE_CHECKING:
    from pytest_k8sha.core.verdicts.judge import Judge

RTO = "RTO"
"""The name of the measurement that holds a recovery time."""
RPO = "RPO"
"""The name of the measurement that holds the seconds of lost writes. With several writers, each has one ``RPO of``."""


@dataclass(frozen=True)
class Rta:
    """The phases of the recovery time actual, in seconds: detection, decision, restore and verification."""

    detect: Interval
    decide: Interval
    recover: Interval
    verify: Interval

    @property
    def total(self) -> Interval:
        return self.detect + self.decide + self.recover + self.verify

    @classmethod
    def between(
        cls, inject: Interval, noticed: float, began: Interval, rto: Interval, verified: float
    ) -> Rta:
        """Computes the phases from times on one monotonic clock. The fault was injected within ``inject``, the first
        failure was seen at ``noticed``, the restore or failover started at ``began``, and verification ended at
        ``verified``. ``rto`` counts from the injection. An action that starts before any alert has a decision time of
        zero."""
        recovered_at = Interval(rto.lo + inject.hi, max(rto.hi + inject.lo, rto.lo + inject.hi))
        acted = began.at_least(noticed)
        return cls(
            Interval(max(0.0, noticed - inject.hi), max(0.0, noticed - inject.lo)),
            acted - Interval.exactly(noticed),
            (recovered_at - acted).at_least(0.0),
            Interval(max(0.0, verified - recovered_at.hi), max(0.0, verified - recovered_at.lo)),
        )

    def measure(self, judge: Judge) -> None:
        """Records the phases as measurements that `recoveries` can read."""
        for part in PARTS:
            value = getattr(self, part)
            judge.measure(f"RTA {part}", value.hi, "s", value.lo, value.hi)


PARTS = tuple(part.name for part in fields(Rta))
"""The phases. Each is recorded as the measurement ``RTA PHASE``."""


@dataclass(frozen=True)
class Recovery:
    """A recovery that an earlier run measured. ``at`` is in seconds since the epoch. ``took`` is its duration, or the
    seconds of lost writes. ``rta`` holds its phases, or None if they were not recorded."""

    at: float
    cluster: str
    check: str
    took: Interval
    rta: Rta | None = None


@dataclass(frozen=True)
class Reliability:
    """The mean time to recovery and between failures in seconds, and the resulting availability as a fraction."""

    failures: int
    mttr: Interval
    mtbf: Interval
    availability: Interval

    @property
    def nines(self) -> Interval:
        """The availability as a number of nines: 0.999 is three."""
        return Interval(nines(self.availability.lo), nines(self.availability.hi))


def nines(availability: float) -> float:
    return inf if availability >= 1 else -log10(1 - availability)


def recoveries(records: Iterable[Path], measure: str = RTO) -> list[Recovery]:
    """Returns the recovery times, or the data losses (`RPO`), in the records of earlier runs, oldest first.

    Raises `Inconclusive` for a record with a broken hash chain, whose original content is unknown.
    """
    measured = []
    for path in records:
        record = hash_chain.read(path)
        if not record.intact:
            raise Inconclusive(f"the record {path} is not intact: {record.problems[0]}")

        for line in record.lines:
            measures = (line["data"].get("measures") or {}) if line["kind"] == "result" else {}
            parts = [
                _interval(measures[f"RTA {part}"]) for part in PARTS if f"RTA {part}" in measures
            ]
            rta = Rta(*parts) if len(parts) == len(PARTS) else None
            for name, value in measures.items():
                if name == measure or name.startswith(f"{measure} of "):
                    at = datetime.fromisoformat(line["time"]).timestamp()
                    cluster = str(line["data"].get("cluster", ""))
                    check = str(line["data"].get("check", ""))
                    measured.append(Recovery(at, cluster, check, _interval(value), rta))

    return sorted(measured, key=lambda recovery: recovery.at)


def _interval(measure: dict[str, Any]) -> Interval:
    value = float(measure["value"])
    return Interval(float(measure.get("lo", value)), float(measure.get("hi", value)))


def reliability(outages: Sequence[Interval], span: float) -> Reliability:
    """Computes the metrics for ``outages`` (in seconds) within ``span`` seconds of observation.

    MTBF is the uptime divided by the number of failures. Without a failure it is at least the span, with no upper
    bound. Availability is MTBF / (MTBF + MTTR), as in IEC 60050-192. Raises `Inconclusive` if nothing was observed.
    """
    if span <= 0:
        raise Inconclusive("nothing was observed, so reliability cannot be computed")

    down = Interval(sum(o.lo for o in outages), sum(o.hi for o in outages))
    if down.hi > span:
        raise Inconclusive(
            f"the outages last {down.hi:.0f} s, longer than the {span:.0f} s that were observed"
        )
    if not outages:
        return Reliability(0, Interval(0.0, 0.0), Interval(span, inf), Interval(1.0, 1.0))

    count = len(outages)
    mttr = Interval(down.lo / count, down.hi / count)
    mtbf = Interval((span - down.hi) / count, (span - down.lo) / count)
    return Reliability(count, mttr, mtbf, Interval(1 - down.hi / span, 1 - down.lo / span))
