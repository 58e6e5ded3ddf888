"""Says why a replay of WAL ended, from the files that the store has and those that the server requested."""

from __future__ import annotations

import re
from dataclasses import dataclass, field

from pytest_k8sha.systems.postgres.recovery.archive import (
    SEGMENT_NAME,
    BaseBackup,
    Defect,
    DefectiveBackup,
    parse_lsn,
    timeline_of,
)

_SWITCH = re.compile(r"^\s*(\d+)\s+([0-9A-F]+/[0-9A-F]+)", re.MULTILINE)
"""A line of a timeline history: an earlier timeline, and the position at which it was left."""

_LATE_UPLOAD = 300.0
"""The seconds after a failover in which the former primary may still archive its last segments."""


@dataclass
class WalReplay:
    """What is known about one replay."""

    backup: BaseBackup
    stored: dict[str, float]
    """The files in the archive, with the time of their upload."""
    segment_size: int
    requested: set[str] = field(default_factory=set)
    """The segments that the server asked for. It tries each position on every timeline that it follows."""
    invalid: set[str] = field(default_factory=set)
    """The segments that pg_waldump cannot read, or that another database wrote."""
    histories: dict[str, str] = field(default_factory=dict)
    """The content of the timeline histories that the server has read."""

    def number(self, segment: str) -> int:
        """Returns the position of a segment, which is the same on all timelines."""
        per_log = 2**32 // self.segment_size
        return int(segment[8:16], 16) * per_log + int(segment[16:], 16)

    @property
    def segments(self) -> list[str]:
        """The stored segments from the start of the base backup, by timeline and position."""
        first = self.backup.first_segment
        names = filter(SEGMENT_NAME.fullmatch, self.stored)
        return sorted(name for name in names if name >= first and name[8:] >= first[8:])

    @property
    def delivered(self) -> set[str]:
        return self.requested & self.stored.keys()

    @property
    def absent(self) -> str:
        """The last segment that the server needed, and that no timeline has. Empty if it stopped inside a segment."""
        positions = {name[8:] for name in self.delivered}
        return max((name for name in self.requested if name[8:] not in positions), default="")


def find_defect(replay: WalReplay, *, is_promoted: bool) -> DefectiveBackup | None:
    """Returns what kept the server from the end of the archive. None if it got there, or failed for another reason."""
    fork = _fork_before_backup(replay)
    if fork and not is_promoted:
        return fork
    if not replay.requested:
        return None

    # After an intact segment, the server always asks for the next one.
    last = max(replay.delivered, default="")
    stopped_inside = not replay.absent or (is_promoted and replay.absent[8:] < last[8:])
    if not stopped_inside:
        return _gap(replay) or _abandoned_timeline(replay)

    damaged = last if is_promoted else min(replay.invalid & replay.delivered, default="")
    if not damaged:
        return None

    problem = (
        f"the recovery stops in WAL segment {damaged}, which is corrupt or from another database"
    )
    return DefectiveBackup(Defect.WAL_DAMAGED, problem)


def _fork_before_backup(replay: WalReplay) -> DefectiveBackup | None:
    """PostgreSQL follows the newest timeline, which must descend from the base backup."""
    backup = replay.backup
    timeline = timeline_of(backup.last_segment)
    newest = max(replay.histories, default="")
    if not newest or timeline_of(newest) <= timeline:
        return None

    for parent, position in _SWITCH.findall(replay.histories[newest]):
        if int(parent) == timeline and parse_lsn(position) >= backup.end_lsn:
            return None

    return DefectiveBackup(
        Defect.TIMELINE_DIVERGED,
        f"the newest timeline in the archive is {timeline_of(newest)}, "
        f"which does not descend from base backup {backup.name} on timeline {timeline}",
    )


def _gap(replay: WalReplay) -> DefectiveBackup | None:
    backup = replay.backup
    absent = replay.absent
    newest = max(replay.segments, default="")

    followed = timeline_of(max([*replay.requested, *replay.histories]))
    if newest and timeline_of(newest) > followed:
        problem = f"the archive continues to {newest}, but lacks the timeline history {followed + 1:08X}.history"
        return DefectiveBackup(Defect.WAL_MISSING, problem)

    # What an earlier timeline has after the last failover is not part of the database.
    is_superseded = newest[:8] + absent[8:] in replay.stored and newest[:8] < absent[:8]
    if newest[8:] > absent[8:] and not is_superseded:
        problem = f"the archive continues to {newest}, but the recovery stops at the missing WAL segment {absent}"
        return DefectiveBackup(Defect.WAL_MISSING, problem)

    if absent[8:] <= backup.last_segment[8:]:
        problem = (
            f"the archive ends before WAL segment {absent}, which base backup {backup.name} needs"
        )
        return DefectiveBackup(Defect.ARCHIVING_STOPPED, problem)
    return None


def _abandoned_timeline(replay: WalReplay) -> DefectiveBackup | None:
    """If a promoted copy has archived into the store, a recovery follows it and leaves the primary's timeline."""
    followed = timeline_of(replay.absent)
    used = [*replay.delivered, *replay.histories]
    last_upload = max((replay.stored[name] for name in used), default=0.0)

    for name in reversed(replay.segments):
        is_left_out = name not in replay.requested and timeline_of(name) < followed
        if is_left_out and replay.stored[name] > last_upload + _LATE_UPLOAD:
            return DefectiveBackup(
                Defect.TIMELINE_DIVERGED,
                f"the recovery follows timeline {followed}, "
                f"but timeline {timeline_of(name)} was archived later, up to {name}",
            )
    return None
