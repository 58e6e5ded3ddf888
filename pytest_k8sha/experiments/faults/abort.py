"""Abort conditions such as ``error_rate > 20% over 10s``, evaluated on the recent samples of a probe.

A window with too few requests has no data, which also aborts the experiment.
"""

from __future__ import annotations

import math
import re
import threading
from collections.abc import Callable
from dataclasses import dataclass, field
from functools import partial
from typing import TYPE_CHECKING

from pytest_k8sha.core import clock, durations
from pytest_k8sha.core.errors import UsageError
from pytest_k8sha.core.number_text import parse_number
from pytest_k8sha.experiments.faults.engine import Observation
from pytest_k8sha.experiments.probes.sample import RequestOutcome, Sample
from pytest_k8sha.experiments.probes.windows import quantile

if TYPE_CHECKING:
    from pytest_k8sha.experiments.probes.source import Source

DEFAULT_WINDOW = 10.0
"""The window of a condition without ``over``, in seconds."""

MIN_REQUESTS = 5
"""The minimum number of completed requests in a window."""

MAX_SAMPLE_DELAY = 5.0
"""Seconds by which samples may arrive late, because a busy disk delays the sample file."""

# Matches "error_rate > 20% over 10s", "downtime > 5s" and "p99 > 500ms".
_CLAUSE = re.compile(
    r"\s*(?P<figure>error_rate|downtime|p[0-9.]+)\s*>\s*(?P<number>[0-9.]+)"
    r"\s*(?P<unit>%|(?!over\b)[^\W\d].*?)??"
    r"(?:\s+over\s+(?P<over>[0-9.].*?))?\s*"
)


@dataclass(frozen=True)
class Clause:
    """One metric and its limit: a fraction for ``error_rate``, otherwise seconds. ``over`` is the window in seconds."""

    figure: str
    limit: float
    over: float
    text: str

    def look(self, samples: list[Sample]) -> Observation:
        """Evaluates the clause on completed samples.

        A sample belongs to the window in which it ended, because a request that timed out was sent much earlier. Missed
        samples carry no data, but they advance the window, so older samples drop out.
        """
        now = max((s.done or s.scheduled for s in samples), default=0.0)
        recent = [
            s
            for s in samples
            if s.outcome is not RequestOutcome.MISSED and s.done >= now - self.over
        ]
        if len(recent) < MIN_REQUESTS:
            reason = (
                f"{len(recent)} requests in the last {self.over:g} s are too few for {self.figure}"
            )
            return Observation(None, reason)

        value = self._value(recent, samples)
        shown = f"{100 * value:.1f} %" if self.figure == "error_rate" else f"{value:.3f} s"
        return Observation(
            value > self.limit, f"{self.figure} {shown} over {self.over:g} s, limit {self.text}"
        )

    def _value(self, recent: list[Sample], samples: list[Sample]) -> float:
        """Computes the clause's figure from the ``recent`` samples, which are those in its window."""
        failures = [sample for sample in recent if not sample.ok]
        if self.figure == "error_rate":
            return len(failures) / len(recent)

        if self.figure == "downtime":
            # The current outage, from the last success to the last failure. It may have begun before the window.
            first_request = min(sample.sent for sample in samples)
            began = max((sample.sent for sample in samples if sample.ok), default=first_request)
            last_failure = max((sample.done for sample in failures), default=0.0)
            return max(0.0, last_failure - began)

        # A percentile such as p99. A failed request counts as infinitely slow.
        latencies = [sample.done - sample.sent for sample in recent if sample.ok]
        latencies += [math.inf] * len(failures)
        return quantile(sorted(latencies), float(self.figure[1:]) / 100)


@dataclass(frozen=True)
class Abort:
    """The condition for undoing a fault early: any clause is true or has no data."""

    clauses: tuple[Clause, ...]

    @classmethod
    def parse(cls, text: str) -> Abort:
        """Parses comma-separated clauses. Raises `UsageError` for an invalid one."""
        return cls(tuple(_clause(part, text) for part in text.split(",")))

    def fit(self, rate: float) -> None:
        """Raises `UsageError` if ``rate`` requests per second are too few to fill the window of a clause."""
        for clause in self.clauses:
            count = round(rate * clause.over, 6)
            if count < MIN_REQUESTS:
                longer = math.ceil(1000 * MIN_REQUESTS / rate) / 1000
                faster = math.ceil(MIN_REQUESTS / clause.over)
                raise UsageError(
                    f"the abort condition would abort every fault for lack of data: {count:g} requests are sent in "
                    f"{clause.over:g} s, and {MIN_REQUESTS} are needed",
                    value=clause.text,
                    remedy=f"write over {longer:g}s, or send {faster} requests per second",
                )

    def of(self, source: Source) -> Callable[[], Observation]:
        """Returns the abort predicate on a running probe, for an `Experiment`. Raises as `fit` does."""
        self.fit(source.rate)
        return partial(self.look, source)

    def look(self, source: Source) -> Observation:
        """Evaluates the condition on the latest samples of a probe or a ledger."""
        samples = source.samples()

        # The old samples of a source that has stopped would keep looking healthy.
        last = max((s.done or s.scheduled for s in samples), default=source.began)
        silent_seconds = clock.now() - last
        if silent_seconds > 2 * source.timeout + 5 / source.rate + MAX_SAMPLE_DELAY:
            return Observation(None, f"the probe has produced no sample for {silent_seconds:.1f} s")

        return any_of([clause.look(samples) for clause in self.clauses])

    def __str__(self) -> str:
        return ", ".join(clause.text for clause in self.clauses)


@dataclass
class ManualAbort:
    """An abort that another thread triggers by setting the event ``pressed``."""

    pressed: threading.Event = field(default_factory=threading.Event)

    def look(self) -> Observation:
        pressed = self.pressed.is_set()
        return Observation(pressed, "manual abort" if pressed else "no manual abort")


def any_of(looks: list[Observation]) -> Observation:
    """Returns the first true observation, else the first unknown one, else a false one that combines them all."""
    for verdict in (True, None):
        for observation in looks:
            if observation.holds is verdict:
                return observation
    return Observation(
        False if looks else None, "; ".join(observation.seen for observation in looks)
    )


def _clause(part: str, condition: str) -> Clause:
    """Parses one clause. ``condition`` is the whole text, for the message of the `UsageError`."""
    match = _CLAUSE.fullmatch(part)
    number = parse_number(match["number"]) if match else None
    if match is None or number is None:
        remedy = (
            "write it as error_rate > 20%, error_rate > 0.2 over 10s, downtime > 5s, or p99 > 500ms"
        )
        raise UsageError(
            f"cannot parse the abort condition at {part.strip()!r}", value=condition, remedy=remedy
        )

    metric = match["figure"]
    unit = match["unit"] or ""
    window = (durations.seconds(match["over"]) or 0) if match["over"] else DEFAULT_WINDOW
    if window <= 0:
        problem = "the window of an abort condition must be a duration longer than 0"
        raise UsageError(problem, value=condition, allowed=["10s", "1m30s"])

    text = part.strip()
    if metric == "error_rate":
        limit = number / 100 if unit == "%" else number
        if unit not in {"", "%"} or limit >= 1:
            raise UsageError(
                "error_rate must be a percentage below 100 %",
                value=condition,
                remedy="error_rate > 20%",
            )
        return Clause(metric, limit, window, text)

    duration = durations.seconds(f"{match['number']}{unit}")
    if duration is None:
        raise UsageError(
            f"{metric} is a duration and needs a unit", value=condition, allowed=["ms", "s", "min"]
        )
    if metric.startswith("p") and not 0 < (parse_number(metric[1:]) or 0) < 100:
        raise UsageError("invalid percentile", value=metric, allowed=["p1 to p99.9"])

    return Clause(metric, duration, window, text)
