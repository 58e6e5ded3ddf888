"""Puts the timelines of a test that ran at the same time, such as its traffic and its writes, on one time axis."""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from dataclasses import replace
from typing import TYPE_CHECKING, NamedTuple

from pytest_k8sha.results.fields import moment

if TYPE_CHECKING:
    from pytest_k8sha.results.html.timeline import Fault, Timeline

_ROUNDING = 0.0003
"""Seconds by which two records of one duration can differ."""
_SAME_MOMENT = 0.05
"""Marks with the same name that are closer than this, in seconds, are one fault."""


class Track(NamedTuple):
    """A timeline that begins ``offset`` seconds after the start of a shared time axis."""

    line: Timeline
    offset: float = 0.0

    @property
    def end(self) -> float:
        return self.offset + self.line.seconds

    @property
    def faults(self) -> list[Fault]:
        """Its faults, with their times on the shared axis."""
        return [
            replace(
                fault,
                start=fault.start + self.offset,
                end=self.on_axis(fault.end),
                undone=self.on_axis(fault.undone),
            )
            for fault in self.line.faults
        ]

    def on_axis(self, second: float | None) -> float | None:
        return None if second is None else second + self.offset


def concurrent(lines: Iterable[Timeline]) -> list[list[Track]]:
    """Groups the timelines that overlap in time, the earliest first. One without a start time stays alone."""
    dated = []
    undated = []
    for line in lines:
        started = moment(line.started)
        if started:
            dated.append(Track(line, started.timestamp()))
        else:
            undated.append([Track(line)])

    groups: list[list[Track]] = []
    for track in sorted(dated, key=lambda track: track.offset):
        if groups and any(track.offset < earlier.end for earlier in groups[-1]):
            groups[-1].append(_aligned(track, groups[-1]))
        else:
            groups.append([track])

    return [*map(_from_zero, groups), *undated]


def distinct_faults(tracks: Iterable[Track]) -> list[Fault]:
    """Returns the faults on the shared axis. One that several timelines have marked is returned once."""
    faults: list[Fault] = []
    for track in tracks:
        faults += [fault for fault in track.faults if not _is_among(fault, faults)]
    return faults


def _is_among(fault: Fault, others: Iterable[Fault]) -> bool:
    starts = (other.start for other in others if other.name == fault.name)
    return any(abs(start - fault.start) < _SAME_MOMENT for start in starts)


def _aligned(track: Track, group: Sequence[Track]) -> Track:
    """Moves a track onto a fault that the group has marked too, which is more precise than the wall clock."""
    known = distinct_faults(group)
    corrections = []
    for fault in track.faults:
        corrections += [other.start - fault.start for other in known if _is_same(fault, other)]

    correction = min(corrections, key=abs, default=0.0)
    return Track(track.line, track.offset + correction)


def _is_same(first: Fault, second: Fault) -> bool:
    """Whether two marks have the same name, and took equally long to inject."""
    if first.name != second.name or first.end is None or second.end is None:
        return False

    difference = (first.end - first.start) - (second.end - second.start)
    return abs(difference) < _ROUNDING


def _from_zero(group: Sequence[Track]) -> list[Track]:
    """Starts the axis with the earliest track, and puts requests above writes."""
    earliest = min(track.offset for track in group)
    tracks = [Track(track.line, track.offset - earliest) for track in group]
    return sorted(tracks, key=lambda track: track.line.is_of_writes)
