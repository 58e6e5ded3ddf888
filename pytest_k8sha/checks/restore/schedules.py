"""Decides when a scheduled backup is overdue."""

from __future__ import annotations

from pytest_k8sha.clusters.kube import cron
from pytest_k8sha.core.durations import HOUR, format_hours

LEAST_GRACE = HOUR
MOST_GRACE = 12 * HOUR
"""Seconds that a backup may take to complete: half of the schedule's interval, within these limits."""


def allowed_age(schedule: str) -> float | None:
    """Returns the age in seconds at which the last backup is overdue, or None if the schedule is invalid or never runs.

    The age depends on the schedule's longest interval, not on its times of day, because the controller's time zone is
    unknown.
    """
    try:
        interval = cron.longest_interval(schedule)
    except cron.CronError:
        return None

    if interval is None:
        return None

    return interval + min(max(interval / 2, LEAST_GRACE), MOST_GRACE)


def describe(last: str | None, source: str, schedule: str, limit: float) -> str:
    """Returns the message for an overdue backup. ``last`` is the timestamp of the last backup, if any."""
    state = f"its last successful backup is from {last}" if last else "it has no successful backup"
    return f"{state}, but the schedule {schedule!r} of {source} should produce one within {format_hours(limit)}"
