"""When a service counts as recovered. Tests, checks, drills and charts all use this rule, for requests and writes."""

from __future__ import annotations

from collections.abc import Sequence
from itertools import pairwise
from statistics import fmean
from typing import TYPE_CHECKING

from pytest_k8sha.experiments.probes.windows import blind

if TYPE_CHECKING:
    from pytest_k8sha.experiments.probes.sample import Sample

STEADY_COUNT = 5
STEADY_SECONDS = 1.0
"""A service has recovered after `STEADY_COUNT` consecutive successes that span this many seconds."""
LONGEST_STEADY = 5.0
"""The most seconds that the successes must span after intermittent failures."""


def steady(samples: Sequence[Sample], since: float = 0.0, *, stable: float = 0.0) -> list[Sample]:
    """Returns the successes that show a recovery among the requests sent after ``since``, in the order of sending;
    empty if the service has not recovered. They must span at least ``stable`` seconds.

    Only the times of sending count, because a frozen server responds late.
    """
    sent = sorted((s for s in samples if s.sent > since and (s.ok or s.failed)), key=_sent)

    # An outage may hide in a gap of missed samples.
    gap = blind(samples, STEADY_SECONDS, since)
    last_doubt = max([gap, *(sample.sent for sample in sent if sample.failed)])
    successes = [sample for sample in sent if sample.sent > last_doubt]

    # If some requests succeed and others time out, those in flight may still fail.
    completed = {sample.k for sample in samples}
    in_flight = min((sample.k for sample in successes), default=0)
    while in_flight in completed:
        in_flight += 1
    certain = [sample for sample in successes if sample.k < in_flight]

    if len(certain) < STEADY_COUNT:
        return []
    span = certain[-1].sent - certain[0].sent
    return certain if span >= max(stable, _seconds_needed(sent)) else []


def _seconds_needed(sent: Sequence[Sample]) -> float:
    """Returns for how long the requests must succeed after the failures among ``sent``."""
    positions = [position for position, sample in enumerate(sent) if sample.failed]
    is_intermittent = any(later - earlier > 1 for earlier, later in pairwise(positions))
    if not is_intermittent:
        return STEADY_SECONDS

    # If one of several pods is gone, requests also succeed in a row by chance. A run of ten mean gaps has a chance of
    # 1 in 22,000. The longest gap allows for failures that come in bursts.
    gaps = [sent[later].sent - sent[earlier].sent for earlier, later in pairwise(positions)]
    seconds = max(STEADY_SECONDS, 10 * fmean(gaps), 2 * max(gaps))
    return min(seconds, LONGEST_STEADY)


def _sent(sample: Sample) -> float:
    return sample.sent
