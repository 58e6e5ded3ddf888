"""Decides whether the last success of a backup schedule is recent enough to count."""

from __future__ import annotations

from dataclasses import dataclass, replace
from typing import TYPE_CHECKING

from pytest_k8sha.checks.restore.schedules import allowed_age
from pytest_k8sha.core import clock
from pytest_k8sha.core.durations import DAY, HOUR, format_hours
from pytest_k8sha.core.kubernetes.timestamps import seconds_of
from pytest_k8sha.models.backups.objects import REDACTED, is_redacted
from pytest_k8sha.models.backups.tools import RECENT, Coverage, State

if TYPE_CHECKING:
    from pytest_k8sha.models.backups.objects import ClusterObjects

_MAX_AGE = 35 * DAY
"""No older backup counts, however rarely its schedule runs. A monthly schedule stays within this."""
_CLOCK_SKEW = HOUR


@dataclass(frozen=True)
class Recency:
    """What the last success of a schedule shows. Without a ``problem``, it is recent."""

    problem: str = ""
    is_overdue: bool = False
    """Whether a backup is known to be missing. Any other problem leaves that open."""
    last_success: str = ""

    def applied_to(self, answer: Coverage, remedy: str) -> Coverage:
        """Corrects an answer that relies on the schedule. ``remedy`` is for an overdue backup."""
        answer = replace(answer, last_success=answer.last_success or self.last_success)
        reason = answer.reason_with(self.problem)
        if self.is_overdue and answer.state <= State.UNKNOWN:
            return replace(
                answer, state=State.INACTIVE, reason=reason, remedy=remedy, is_overdue=True
            )
        if self.problem and answer.state is State.COVERED:
            return replace(answer, state=State.UNKNOWN, reason=reason)
        return answer


def recency(objects: ClusterObjects, schedule: str, *, last_success: str, since: str) -> Recency:
    """Judges the timestamp of the last success, which is empty if there is none, by a cron expression.

    ``since`` is the timestamp from which the schedule should have made backups.
    """
    result = _judge(objects, schedule, last_success, since)
    return replace(result, last_success=last_success)


def _judge(objects: ClusterObjects, schedule: str, last_success: str, since: str) -> Recency:
    if is_redacted(last_success):
        return Recency(f"the times of its backups {REDACTED}")

    try:
        moment = seconds_of(last_success or since)
    except ValueError:
        return Recency("the time of its last backup is not a valid timestamp")

    if last_success:
        history = f"its last successful backup is from {last_success}"
    else:
        history = "it has no successful backup"

    age = objects.observed_at - moment
    limit = allowed_age(schedule)
    if limit is None:
        defect = "is redacted in this copy" if is_redacted(schedule) else "is invalid or never runs"
        return Recency(f"{history}, and its schedule {defect}", is_overdue=age > _MAX_AGE)
    if age > limit:
        allowed = f"its schedule allows at most {format_hours(limit)} without one"
        return Recency(f"{history}, although {allowed}", is_overdue=True)

    if not last_success:
        return Recency(f"{history} yet")
    if age > _MAX_AGE:
        return Recency(f"{history}, because it runs less than once a month")

    # Only on a copy does this differ from the age above.
    current_age = clock.epoch() - moment
    if current_age < -_CLOCK_SKEW:
        return Recency(f"{history}, which is in the future")
    if current_age > min(limit, _MAX_AGE) + RECENT:
        return Recency(f"{history}, and this copy is too old to show later ones")
    return Recency()
