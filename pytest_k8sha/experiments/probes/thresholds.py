"""Compares a measured interval with an objective."""

from __future__ import annotations

from typing import TYPE_CHECKING, Protocol

from pytest_k8sha.core.model import ObjectRef, Verdict
from pytest_k8sha.experiments.probes.interval import Interval
from pytest_k8sha.experiments.probes.objective import Clause

if TYPE_CHECKING:
    from pytest_k8sha.core.verdicts.judge import Judge


class Objectives(Protocol):
    """The objectives of a restore plan or a failover plan."""

    @property
    def rto(self) -> float: ...


def verdict(value: Interval, most: float) -> Verdict:
    """Returns passed if the entire interval is at or below ``most``, failed if it is entirely above, and otherwise
    inconclusive: a measurement that is too coarse proves nothing."""
    return Clause("", "<=", most, "").judge(value)


def within(
    judge: Judge,
    subject: str,
    value: Interval,
    most: float,
    remedy: str = "",
    *,
    name: str = "",
    code: str = "objective-exceeded",
    about: object = None,
    outage: bool = False,
) -> None:
    """Checks a duration against its objective, and records it as a measurement. ``name``, ``code`` and ``about`` are
    as for `Judge.failed`, and ``outage`` as for `Judge.measure`."""
    judge.measure(str(subject), value.hi, "s", value.lo, value.hi, outage=outage)
    description = f"{value} s, the objective is {most:g} s"
    match verdict(value, most):
        case Verdict.PASSED:
            judge.passed(subject, description, about=about)
        case Verdict.FAILED:
            judge.failed(
                subject, seen=description, remedy=remedy, name=name, code=code, about=about
            )
        case _:
            judge.inconclusive(
                subject, f"{description}: the measurement is too coarse to tell", about=about
            )


def in_time(judge: Judge, took: Interval, objectives: Objectives) -> None:
    """Checks that a trial restore, which is only part of a recovery, does not exceed the RTO by itself."""
    remedy = "restore less data, restore parts in parallel, or relax the RTO"
    about = ObjectRef.for_name("restore")
    within(judge, "time of the restore", took, objectives.rto, remedy, name="restore", about=about)


def check_age(
    judge: Judge,
    subject: str,
    created: Interval,
    now: Interval,
    most: float,
    remedy: str = "",
    *,
    name: str = "",
    about: object = None,
) -> None:
    """Checks the age of a backup, snapshot or copy. ``created`` bounds its creation time and ``now`` the current time
    on the same clock, both in epoch seconds. A timestamp in the future fails: it could make an old backup look
    fresh."""
    if created.lo > now.hi:
        ahead = f"its timestamp is {created.lo - now.hi:.0f} s newer than now: a clock or the backup is wrong"
        remedy = "synchronize the clocks with NTP"
        judge.failed(
            subject, seen=ahead, remedy=remedy, name=name, code="timestamp-in-future", about=about
        )
        return

    age = Interval(now.lo - created.hi, now.hi - created.lo).at_least(0.0)
    within(judge, subject, age, most, remedy, name=name, code="backup-too-old", about=about)
