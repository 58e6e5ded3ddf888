"""The timeline of continuous writes, for the report."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace
from itertools import groupby
from typing import TYPE_CHECKING, Any

from pytest_k8sha.core import clock
from pytest_k8sha.experiments.probes.summary import WINDOWS_KEPT, clause_data, fault_data, summary
from pytest_k8sha.experiments.writes.verdict import regular_gap

if TYPE_CHECKING:
    from pytest_k8sha.experiments.probes.interval import Interval
    from pytest_k8sha.experiments.probes.outage import Fault, Judgement, Outage
    from pytest_k8sha.experiments.probes.source import Source
    from pytest_k8sha.experiments.writes.read_back import Comparison


class WritesTimeline:
    """Begins when it is created. ``data`` has the format of `pytest_k8sha.experiments.probes.summary.summary`, without
    requests and with the key ``writes``."""

    def __init__(self, subject: str, rate: float) -> None:
        self._began = clock.now()
        self._regular_gap = regular_gap(rate)
        self.data: dict[str, Any] = {
            "subject": subject,
            "rate": rate,
            "started": clock.wall().isoformat(timespec="milliseconds"),
            "objective": [],
            "figures": {},
        }

    def add_comparison(self, comparison: Comparison, rpo: Interval) -> None:
        loss = comparison.loss
        rounded = rpo.rounded()

        # JSON has no infinity.
        self.data["figures"]["rpo"] = [rounded.lo, rounded.hi if rpo.bounded else None]
        self.data["writes"] = {
            "acknowledged": loss.acknowledged,
            "lost": len(loss.lost),
            "corrupt": len(loss.corrupt),
            "read_from": comparison.source,
            "read_at": self._since_start(comparison.read_at),
            "lost_spans": self._lost_spans(comparison)[:WINDOWS_KEPT],
        }

    def add_outage(self, source: Source, outage: Outage) -> None:
        data = summary(source, replace(outage, began=self._began), source.name)
        self.data["figures"] |= data["figures"]
        self.data |= {key: data[key] for key in ("timeout", "windows", "windows_all")}

    def add_pause(self, pause: Interval) -> None:
        self.data["figures"]["write_pause"] = [round(pause.lo, 2), round(pause.hi, 2)]

    def add_judgements(self, judgements: Sequence[Judgement]) -> None:
        self.data["objective"] += [clause_data(judgement) for judgement in judgements]

    def end(self, faults: Sequence[Fault], acknowledged: Sequence[float], problem: str) -> None:
        """``acknowledged`` has the time of each write, and ``problem`` says why the objective was not evaluated."""
        self.data["acknowledged_spans"] = self._without_pauses(acknowledged)[:WINDOWS_KEPT]
        self.data["seconds"] = self._since_start(clock.now())
        self.data["faults"] = [fault_data(fault, self._began) for fault in faults]
        self.data["broken"] = problem

    def _without_pauses(self, times: Sequence[float]) -> list[list[float]]:
        """Returns the start and the end of each period in which the times follow each other closely."""
        spans: list[list[float]] = []
        for time in sorted(map(self._since_start, times)):
            if spans and time - spans[-1][1] <= self._regular_gap:
                spans[-1][1] = time
            else:
                spans.append([time, time])
        return spans

    def _lost_spans(self, comparison: Comparison) -> list[list[float]]:
        """Returns the times of the first and the last acknowledgement of each run of lost writes."""
        loss = comparison.loss
        lost = set(loss.lost)

        spans = []
        for is_lost, run in groupby(sorted([*loss.ok, *lost]), key=lambda seq: seq in lost):
            if is_lost:
                times = [self._since_start(loss.attempts[seq].settled or 0.0) for seq in run]
                spans.append([min(times), max(times)])
        return spans

    def _since_start(self, moment: float) -> float:
        return round(moment - self._began, 4)
