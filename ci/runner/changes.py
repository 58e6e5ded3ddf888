"""Finds the lanes that a change touches, for `ci/test --changed`."""

from __future__ import annotations

from typing import TYPE_CHECKING

from ci.runner.lanes import MACHINE, QUICK, Lane

if TYPE_CHECKING:
    from collections.abc import Iterable, Sequence


def touched_lanes(lanes: Iterable[Lane], changed: Sequence[str]) -> dict[Lane, str]:
    """Returns each lane that the changed files touch, with one of those files.

    Any change touches the quick lanes. Another lane is touched by its tests, the modules that they import, and the
    code that it is about. That is less than all it depends on: `ci/test --all` runs nearly every lane after any change
    of the package.
    """
    touched = {}
    for lane in lanes:
        if lane.group == MACHINE:
            continue

        files = [file for file in changed if lane.group == QUICK or lane.is_about(file)]
        if files:
            touched[lane] = files[0]

    return touched


def estimated_seconds(lanes: Sequence[Lane], places: int) -> float:
    """Returns how long the lanes take on a machine with this number of places, by their declared durations."""
    work = sum(lane.seconds * min(lane.places, places) for lane in lanes)
    longest = max((lane.seconds for lane in lanes), default=0.0)
    return max(work / places, longest)
