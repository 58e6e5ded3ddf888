"""Writes to every member of a system at the same time, each with a ledger: the member that takes them leads."""

from __future__ import annotations

from contextlib import ExitStack, suppress
from dataclasses import dataclass, field
from itertools import pairwise
from math import inf
from typing import TYPE_CHECKING, Self

from pytest_k8sha._wait import eventually
from pytest_k8sha.errors import Inconclusive, WaitTimeout
from pytest_k8sha.model import nonce
from pytest_k8sha.probes.interval import Interval
from pytest_k8sha.probes.ledger import Ledger
from pytest_k8sha.probes.split_brain import AcknowledgedWrite, find_split_brain, taken
from pytest_k8sha.probes.writer import LedgerWriter
from pytest_k8sha.probes.writes import Outcome

if TYPE_CHECKING:
    from pathlib import Path
    from types import TracebackType

    from pytest_k8sha.backup.databases.base import Seat, System
    from pytest_k8sha.probes.loss import Loss
    from pytest_k8sha.probes.writes import Attempt

RATE = 4.0
"""Writes a second to each member."""

ENOUGH = 5
"""Writes that must have been acknowledged before a fault, so that there is something to lose."""


@dataclass
class MemberWrites:
    """One member that is asked to write."""

    name: str
    place: str
    seat: Seat
    ledger: Ledger

    def attempts(self) -> list[Attempt]:
        """In the order of their numbers, as far as their outcome is known by now."""
        return [attempt for attempt in list(self.ledger.attempts.values()) if attempt.settled is not None]

    def taken(self) -> list[AcknowledgedWrite]:
        return taken(self.attempts(), lambda _: self.name, self.seat.term)


@dataclass
class ConcurrentWrites:
    """Writes to one system for the time of a ``with`` block. Raises what `System.prepare` raises.

    ``folder`` is a private one, for the ledgers. After the block `lost` says which writes were lost, and `clear`
    removes the places that they went to.
    """

    system: System
    folder: Path
    leader: str = ""
    """The leader when it began."""
    members: list[MemberWrites] = field(default_factory=list)

    def __enter__(self) -> Self:
        self.leader = self.system.leader()
        names, token = self.system.members(), nonce("k8sha").replace("-", "_")
        self.system.prepare([f"{token}_{number}" for number in range(len(names))])
        with ExitStack() as stack:
            for number, name in enumerate(names):
                table = f"{token}_{number}"
                seat = self.system.seat(name, table)
                stack.callback(seat.close)
                ledger = Ledger.open(self.folder / f"{table}.jsonl")
                stack.callback(ledger.close)
                self.members.append(MemberWrites(name, table, seat, ledger))
                # One thread: a conversation is for one at a time, and a member that hangs holds up only itself.
                stack.enter_context(LedgerWriter(ledger, seat.store, rate=RATE, threads=1))
            self._stack = stack.pop_all()
        return self

    def __exit__(
        self, kind: type[BaseException] | None, error: BaseException | None, trace: TracebackType | None
    ) -> None:
        self._stack.__exit__(kind, error, trace)

    def taken(self) -> list[AcknowledgedWrite]:
        """Every acknowledged write, by the time of its acknowledgement."""
        return sorted((write for member in self.members for write in member.taken()), key=lambda write: write.settled)

    def await_control(self, within: float) -> None:
        """Until the leader has taken `ENOUGH` writes, and each other member has refused one. Raises `WaitTimeout`."""

        def controlled() -> bool:
            for member in self.members:
                if member.name == self.leader:
                    count = len(member.taken())
                    assert count >= ENOUGH, f"{member.name} leads, and has taken {count} writes"  # noqa: S101
                else:
                    assert any(map(_answered, member.attempts())), f"{member.name} says nothing"  # noqa: S101
            return True

        eventually(controlled, what=f"writes to {self.system} are taken", timeout=within)

    def await_answers(self, since: float, within: float) -> None:
        """Until each member has said something of a write that was begun after ``since``, and one has taken it; a
        member that stays silent for ``within`` seconds is left."""

        def all_answered() -> bool:
            acknowledged = any(write.invoked > since for write in self.taken())
            return acknowledged and all(
                any(a.invoked > since and _answered(a) for a in member.attempts()) for member in self.members
            )

        with suppress(WaitTimeout):
            eventually(all_answered, what="every member was heard", timeout=within)

    def resumed(self, since: float, *, elsewhere: bool) -> AcknowledgedWrite | None:
        """The first write that was taken after a fault, whose injection ended at ``since``: by another member, or
        (unless it must be ``elsewhere``) by the lost one after it had failed. What a dying one still takes is none."""
        for write in self.taken():
            if write.invoked <= since:
                continue
            if write.member != self.leader or (not elsewhere and self._failed(since, write.invoked)):
                return write
        return None

    def is_asked(self, since: float) -> bool:
        """Whether the one who led in the beginning was sent a write after ``since``, answered or not."""
        return any(attempt.invoked > since for attempt in list(self._first.ledger.attempts.values()))

    @property
    def _first(self) -> MemberWrites:
        return next(member for member in self.members if member.name == self.leader)

    def _failed(self, start: float, end: float) -> bool:
        return any(a.outcome is not Outcome.OK and start < (a.settled or 0.0) <= end for a in self._first.attempts())

    def halt(self, since: float) -> Interval | None:
        """The longest time in which no member took writes, after ``since``: from the last write that was taken to the
        first one after it. None when none was taken any more.

        It began at the latest when the one who had taken them first failed, and did not end before the next one last
        refused. One that went on until the writing ended has no upper bound.
        """
        writes = self.taken()
        pairs = [(a, b) for a, b in pairwise(writes) if b.settled > since]
        if not pairs:
            return None
        before, after = max(pairs, key=lambda pair: pair[1].settled - pair[0].invoked)
        by = {member.name: [a for a in member.attempts() if a.outcome is not Outcome.OK] for member in self.members}
        failed = [a.settled or 0.0 for a in by[before.member] if a.invoked > before.invoked]
        refused = [a.invoked for a in by[after.member] if a.invoked < after.invoked]
        longest = after.settled - before.invoked
        least = max(refused) - min(failed) if refused and failed else 0.0
        last = writes[-1]
        failing = [a for a in by[last.member] if a.invoked > last.invoked]
        if failing:
            return Interval(max(0.0, min(least, longest), failing[-1].invoked - (failing[0].settled or 0.0)), inf)
        return Interval(min(max(0.0, least), longest), longest)

    def lost(self, inject: Interval) -> dict[str, Loss]:
        """The loss among the writes that each member had acknowledged, by its name; those that took none are left out.

        Raises `Inconclusive` when nothing was acknowledged at all, and whatever `System.read` raises.
        """
        losses = {
            member.name: member.ledger.compare(self.system.read(member.place), inject=inject)
            for member in self.members
            if member.taken()
        }
        if not losses:
            raise Inconclusive(f"{self.system} acknowledged no write, so none can be lost")
        return losses

    def rivals(self) -> tuple[AcknowledgedWrite, AcknowledgedWrite] | None:
        return find_split_brain(self.taken())


def _answered(attempt: Attempt) -> bool:
    return attempt.outcome is not Outcome.INFO
