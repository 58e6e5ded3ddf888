"""Windows of downtime from samples, each end with its error bar.

With s = sent and d = done, a window of failures between two successes began in [s(last OK), d(first failure)] and ended
in [s(last failure), d(first OK)]. So it lasted between max(0, s(last failure) - d(first failure)) and d(first OK) -
s(last OK). Samples may overtake one another: *last* is by the time of sending; the *first* failure and the *first* OK
are those that were done first.
"""

from __future__ import annotations

import math
from bisect import bisect_right
from collections import Counter
from collections.abc import Iterator, Sequence
from dataclasses import dataclass, field
from itertools import accumulate, groupby

from pytest_k8sha.experiments.probes.interval import Interval, covered
from pytest_k8sha.experiments.probes.sample import RequestOutcome, Sample

BLIND = 1.0
"""Consecutive missed samples over this many seconds may hide an outage. A shorter gap hides no more than a slower probe
would, and the last samples may have been cut off by the end of the probe."""


@dataclass(frozen=True)
class Window:
    """A period in which every request failed. Times are seconds on the monotonic clock.

    ``start.lo`` is minus infinity if no success preceded it, and ``end.hi`` is infinity if none followed.
    """

    start: Interval
    end: Interval
    failures: int
    outcomes: Counter[RequestOutcome] = field(default_factory=Counter)
    detail: str = ""
    """The detail of the first failure."""

    @property
    def duration(self) -> Interval:
        return Interval(max(0.0, self.end.lo - self.start.hi), self.end.hi - self.start.lo)

    @property
    def words(self) -> str:
        """The kinds of failure, the most frequent first."""
        return ", ".join(f"{count} {outcome}" for outcome, count in self.outcomes.most_common())


@dataclass(frozen=True)
class Course:
    """The downtime of a service, as computed from samples."""

    windows: tuple[Window, ...]
    longest: Interval
    """The longest downtime in seconds. The upper bound also covers an outage between two samples."""
    total: Interval
    """The total downtime in seconds. The upper bound covers every gap of missed samples and, if there was no other
    outage, one between two samples."""


def course(samples: Sequence[Sample]) -> Course:
    """Returns the downtime windows in ``samples`` and their totals. Missed samples give no information.

    Without a success, the longest downtime is unbounded. An outage can hide between two successes if it begins after
    one was sent and ends before the next completed; the longest such span is the probe's resolution.
    """
    answered = sorted(
        (s for s in samples if s.outcome is not RequestOutcome.MISSED), key=lambda s: (s.sent, s.k)
    )
    successes = [s for s in answered if s.outcome is RequestOutcome.OK]
    # For each success: the earliest end of any that was sent after it.
    earliest = list(accumulate((s.done for s in reversed(successes)), min))[::-1]
    sent = [s.sent for s in successes]

    def answered_after(moment: float) -> float:
        index = bisect_right(sent, moment)
        return earliest[index] if index < len(successes) else math.inf

    windows: list[Window] = []
    last_ok = -math.inf
    for is_ok, group in groupby(answered, lambda s: s.ok):
        run = list(group)
        if is_ok:
            last_ok = run[-1].sent
        else:
            windows.append(_window(run, last_ok, answered_after(run[-1].sent)))

    longest = max((w.duration.lo for w in windows), default=0.0)
    total = sum(w.duration.lo for w in windows)
    if not successes or any(not w.duration.bounded for w in windows):
        return Course(tuple(windows), Interval(longest, math.inf), Interval(total, math.inf))

    gaps = list(_gaps(samples, sent, earliest))
    # Downtime is at least what the windows show. At most, it also fills the longest span between two successes, and
    # the gaps of missed samples.
    resolution = max(
        (after - start for start, after in zip(sent, earliest[1:], strict=False)), default=0.0
    )
    hidden = max([resolution, *(end - begin for begin, end in gaps)])
    down = covered([*((w.start.lo, w.end.hi) for w in windows), *gaps])
    return Course(
        tuple(windows),
        Interval(longest, max(hidden, longest)),
        Interval(total, max(down, hidden, total)),
    )


def _window(run: Sequence[Sample], last_ok: float, first_ok: float) -> Window:
    """Returns the window of a run of failures, between a success sent at ``last_ok`` and one done at ``first_ok``."""
    first = min(run, key=lambda s: s.done)
    last = run[-1].sent
    return Window(
        # Two requests that are sent at one moment may end differently; the clock cannot tell them apart.
        start=Interval(last_ok, max(first.done, last_ok)),
        end=Interval(last, max(first_ok, last)),
        failures=len(run),
        outcomes=Counter(s.outcome for s in run),
        detail=first.detail,
    )


def _gaps(
    samples: Sequence[Sample], sent: Sequence[float], earliest: Sequence[float]
) -> Iterator[tuple[float, float]]:
    """Yields the spans between two successes in which samples were missed for `BLIND` seconds or more. Missed samples
    after the last success always count; if they last that long, the span is unbounded."""
    # The times of the missed samples, by the index of the next success.
    missed: dict[int, list[float]] = {}
    for sample in samples:
        if sample.outcome is RequestOutcome.MISSED:
            missed.setdefault(bisect_right(sent, sample.scheduled), []).append(sample.scheduled)

    for index, moments in missed.items():
        is_long = max(moments) - min(moments) >= BLIND
        if index == len(sent):
            yield sent[-1], math.inf if is_long else max(moments)
        elif is_long:
            yield sent[index - 1] if index else -math.inf, earliest[index]


def quantile(values: Sequence[float], share: float) -> float:
    """Returns the nearest-rank quantile ``share`` of the sorted ``values``; NaN if there are none."""
    if not values:
        return math.nan
    return values[max(0, math.ceil(share * len(values) - 1e-9) - 1)]


def blind(
    samples: Sequence[Sample], least: float, since: float = 0.0, until: float = math.inf
) -> float:
    """Returns the time of the last missed sample between ``since`` and ``until`` that is in a gap of at least ``least``
    seconds, which may hide an outage; minus infinity if there is none. A shorter gap hides no more than a slower probe
    would."""
    missed = [
        s.scheduled
        for s in samples
        if s.outcome is RequestOutcome.MISSED and since <= s.scheduled < until
    ]
    if not missed:
        return -math.inf

    sent = sorted(s.sent for s in samples if s.outcome is not RequestOutcome.MISSED)
    for moment in sorted(missed, reverse=True):
        index = bisect_right(sent, moment)
        gap_start = max(since, sent[index - 1]) if index else since
        gap_end = sent[index] if index < len(sent) else moment
        if gap_end - gap_start >= least:
            return moment
    return -math.inf
