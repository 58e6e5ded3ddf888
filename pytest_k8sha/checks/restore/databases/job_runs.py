"""When the runs of a backup CronJob began. A file's time only says when its dump ended."""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from dataclasses import dataclass
from typing import TYPE_CHECKING

from pytest_k8sha.core.kubernetes.conditions import finished_condition
from pytest_k8sha.core.kubernetes.owners import controller
from pytest_k8sha.core.kubernetes.timestamps import seconds_of

if TYPE_CHECKING:
    from pytest_k8sha.core.kubernetes.objects import Object

CLOCK_SKEW = 5.0
"""Seconds by which the clocks of a cluster's machines may differ."""


@dataclass(frozen=True)
class Run:
    """A run of the job, in seconds since the epoch. ``end`` is None while it is active."""

    start: float
    end: float | None


def runs(cronjob: Object, jobs: Iterable[Object]) -> list[Run]:
    """Returns the runs that the CronJob's remaining jobs and its status show."""
    job_runs = []
    for job in jobs:
        status = job.get("status") or {}
        if controller(job).get("uid") == cronjob["metadata"]["uid"] and status.get("startTime"):
            finished = finished_condition(job)
            end = seconds_of(finished["lastTransitionTime"]) if finished else None
            job_runs.append(Run(seconds_of(status["startTime"]), end))

    # The Job of the last run may have been deleted. If it succeeded, the CronJob's status still has its times.
    status = cronjob.get("status") or {}
    start = status.get("lastScheduleTime")
    end = status.get("lastSuccessfulTime")
    if (
        start
        and end
        and start <= end
        and not any(run.start >= seconds_of(start) for run in job_runs)
    ):
        job_runs.append(Run(seconds_of(start), seconds_of(end)))
    return job_runs


def is_unfinished(written: float, job_runs: Sequence[Run]) -> bool:
    """Whether only an active run can have written a file at that time. A run that hangs does not hide later ones."""
    is_after_active = any(run.end is None and written >= run.start - CLOCK_SKEW for run in job_runs)
    return is_after_active and start_of(written, job_runs) is None


def start_of(written: float, job_runs: Iterable[Run]) -> float | None:
    """Returns the start of the run that wrote a file at that time, or None if that run is no longer known."""
    starts = [
        run.start
        for run in job_runs
        if run.end and run.start - CLOCK_SKEW <= written <= run.end + CLOCK_SKEW
    ]
    return min(starts, default=None)
