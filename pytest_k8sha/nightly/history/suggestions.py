"""Separates the nights on which a case was a problem from those on which it was a suggestion."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from dataclasses import replace
from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from datetime import datetime

    from pytest_k8sha.nightly.history.cases import Case, Night


def as_problems(case: Case, nights: Sequence[Night]) -> Iterator[Case]:
    """Yields a case for each period in which it was a problem.

    A suggestion that becomes a problem is new on that night, and a problem that becomes a suggestion is fixed.
    """
    for position, (start, is_suggestion) in enumerate(case.kinds):
        if is_suggestion:
            continue

        period = case
        if position > 0:
            period = _from_night(period, start, _time(start, nights, case))
        if position + 1 < len(case.kinds):
            end, _ = case.kinds[position + 1]
            period = _until_night(period, end, _time(end, nights, case))
        yield period


def _time(index: int, nights: Sequence[Night], case: Case) -> datetime:
    """Returns when a night began. A run of experiments after the last night counts as that night."""
    if not nights:
        return case.since
    return nights[min(index, len(nights) - 1)].started


def _from_night(case: Case, start: int, time: datetime) -> Case:
    marks = [mark for index, mark in case.changes if index <= start and mark]
    later = [(index, mark) for index, mark in case.changes if index > start or not mark]
    return replace(case, changes=[(start, marks[-1]), *later], since=time, dated=True, new=True)


def _until_night(case: Case, end: int, time: datetime) -> Case:
    earlier = [(index, mark) for index, mark in case.changes if index <= end and mark]
    changes = [*earlier, (end, None)]
    return replace(case, changes=changes, closed=time, state="fixed", reason="", findings={})
