"""Says whether this machine is too busy for exact measurements, and which timeouts that can explain."""

from __future__ import annotations

import os
from collections.abc import Sequence
from typing import TYPE_CHECKING

from pytest_k8sha.experiments.probes.recovery import LONGEST_STEADY, STEADY_SECONDS
from pytest_k8sha.experiments.probes.sample import RequestOutcome, Sample

if TYPE_CHECKING:
    from collections.abc import Iterator

BUSY = 2.0
"""The number of runnable processes for each CPU from which they delay one another noticeably."""

REMEDY = "run fewer other processes during the test"


def load_per_cpu() -> float:
    """Returns the number of runnable processes for each CPU, as an average over the last minute."""
    load, _, _ = os.getloadavg()
    return load / (os.cpu_count() or 1)


def overload() -> str:
    """Returns a sentence that names the load of this machine; empty if it is not overloaded."""
    if load_per_cpu() < BUSY:
        return ""

    load, _, _ = os.getloadavg()
    return (
        f"this machine has a load average of {load:.0f} on {os.cpu_count()} CPUs, which delays the measurement and "
        f"local clusters; {REMEDY}"
    )


def explained_timeouts(
    failures: Sequence[Sample], load: float, injections: Sequence[float]
) -> list[Sample]:
    """Returns the ``failures`` that a ``load`` of so many processes for each CPU can explain.

    With n of them, one second of work, such as the start of a pod, takes n seconds. So the load explains timeouts that
    last no longer. It does not if another kind of failure is among them, or if they begin at one of the times in
    ``injections``, when a fault began or ended: then that is their cause.
    """
    if load < BUSY:
        return []

    explained = []
    for series in _series(failures):
        first = series[0]
        has_only_timeouts = all(sample.outcome is RequestOutcome.TIMEOUT for sample in series)
        margin = first.done - first.sent + STEADY_SECONDS
        follows_a_fault = any(abs(first.sent - moment) <= margin for moment in injections)
        if has_only_timeouts and not follows_a_fault and series[-1].sent - first.sent <= load:
            explained += series
    return explained


def _series(failures: Sequence[Sample]) -> Iterator[list[Sample]]:
    """Groups the failures between which the service has not certainly recovered."""
    series: list[Sample] = []
    for sample in sorted(failures, key=lambda sample: sample.sent):
        if series and sample.sent - series[-1].sent > LONGEST_STEADY:
            yield series
            series = []
        series.append(sample)

    if series:
        yield series
