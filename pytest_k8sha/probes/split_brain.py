"""Which member took writes when, by their acknowledgements, and whether two members did so at the same time.

A write takes effect at some moment between its sending and its acknowledgement. Where a system counts its reigns,
`find_split_brain` finds two writes that one leader at a time cannot explain. Where it does not, `writer_terms` finds
the fewest changes of the writer that explain all writes, so that no change is reported that need not have been.
"""

from __future__ import annotations

from dataclasses import dataclass
from typing import TYPE_CHECKING

from pytest_k8sha.probes.writes import Outcome

if TYPE_CHECKING:
    from collections.abc import Callable, Iterable

    from pytest_k8sha.probes.writes import Attempt


@dataclass(frozen=True)
class AcknowledgedWrite:
    """A write that a member acknowledged: begun at ``invoked``, acknowledged at ``settled`` (seconds on the monotonic
    clock). ``term`` is greater for each leader than for the one before; empty where the system does not count them."""

    member: str
    invoked: float
    settled: float
    seq: int = 0
    term: str = ""


def taken(
    attempts: Iterable[Attempt], member: Callable[[int], str], term: Callable[[int], str] = lambda _: ""
) -> list[AcknowledgedWrite]:
    """The attempts that were acknowledged. ``member`` and ``term`` say by whom and in which reign, by their number."""
    return [
        AcknowledgedWrite(member(attempt.seq), attempt.invoked, attempt.settled, attempt.seq, term(attempt.seq))
        for attempt in attempts
        if attempt.outcome is Outcome.OK and attempt.settled is not None
    ]


def find_split_brain(writes: Iterable[AcknowledgedWrite]) -> tuple[AcknowledgedWrite, AcknowledgedWrite] | None:
    """Two acknowledged writes that one leader at a time cannot explain: the second was begun after the first had been
    acknowledged by another member, and its own reign is not a later one. None where there are none."""
    writes = list(writes)
    acknowledged = sorted(writes, key=lambda earlier: earlier.settled)
    latest: list[AcknowledgedWrite] = []
    """The writes of the latest term so far, one for each member."""
    position = 0
    for write in sorted(writes, key=lambda earlier: earlier.invoked):
        while position < len(acknowledged) and acknowledged[position].settled < write.invoked:
            earlier = acknowledged[position]
            position += 1
            if not latest or earlier.term > latest[0].term:
                latest = [earlier]
            elif earlier.term == latest[0].term and all(other.member != earlier.member for other in latest):
                latest.append(earlier)
        for other in latest:
            if other.member != write.member and write.term <= other.term:
                return other, write
    return None


@dataclass(frozen=True)
class Turn:
    """A time in which one member wrote. ``first`` is the write that no earlier turn explains, ``last`` the one of this
    turn that was sent last."""

    member: str
    first: AcknowledgedWrite
    last: AcknowledgedWrite


def writer_terms(writes: Iterable[AcknowledgedWrite]) -> list[Turn]:
    """The fewest turns that explain all acknowledgements, in their order.

    Each turn is as long as can be: until the first acknowledgement of another writer that must have come about by then.
    """
    left = sorted(writes, key=lambda write: write.settled)
    terms: list[Turn] = []
    while left:
        first = left[0]
        foreign = (write.settled for write in left if write.member != first.member)
        end = min(foreign, default=float("inf"))
        mine = [write for write in left if write.member == first.member and write.invoked <= end]
        terms.append(Turn(first.member, first, max(mine, key=lambda write: write.invoked)))
        explained = set(map(id, mine))
        left = [write for write in left if id(write) not in explained]
    return terms


# Names of earlier releases.
Taken = AcknowledgedWrite
