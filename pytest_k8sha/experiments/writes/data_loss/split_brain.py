"""Determines from acknowledgements which member accepted writes when, and whether two did so at the same time.

A write takes effect between being sent and being acknowledged. If a system numbers its leader terms, `find_split_brain`
finds two writes that a single leader cannot explain. Otherwise `writer_terms` finds the fewest changes of writer that
explain all writes, so that it reports only changes that must have happened.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable
from dataclasses import dataclass

from pytest_k8sha.experiments.writes.data_loss.writes import Attempt, WriteOutcome


@dataclass(frozen=True)
class AcknowledgedWrite:
    """A write that a member acknowledged: sent at ``invoked``, acknowledged at ``settled`` (seconds on the monotonic
    clock). ``term`` increases with each new leader; it is empty if the system has no terms."""

    member: str
    invoked: float
    settled: float
    seq: int = 0
    term: str = ""


def taken(
    attempts: Iterable[Attempt],
    member: Callable[[int], str],
    term: Callable[[int], str] = lambda _: "",
) -> list[AcknowledgedWrite]:
    """Returns the acknowledged attempts. ``member`` and ``term`` map a sequence number to its member and term."""
    return [
        AcknowledgedWrite(
            member(attempt.seq), attempt.invoked, attempt.settled, attempt.seq, term(attempt.seq)
        )
        for attempt in attempts
        if attempt.outcome is WriteOutcome.OK and attempt.settled is not None
    ]


def find_split_brain(
    writes: Iterable[AcknowledgedWrite],
) -> tuple[AcknowledgedWrite, AcknowledgedWrite] | None:
    """Returns two acknowledged writes that a single leader cannot explain, or None. The second began after another
    member had acknowledged the first, and does not have a later term."""
    writes = list(writes)
    acknowledged = sorted(writes, key=lambda earlier: earlier.settled)
    latest: list[AcknowledgedWrite] = []
    """The writes of the latest term so far, one for each member."""
    position = 0
    for write in sorted(writes, key=lambda earlier: earlier.invoked):
        # Take in the writes that were acknowledged before this one was sent.
        while position < len(acknowledged) and acknowledged[position].settled < write.invoked:
            earlier = acknowledged[position]
            position += 1
            if not latest or earlier.term > latest[0].term:
                latest = [earlier]
            elif earlier.term == latest[0].term and all(
                other.member != earlier.member for other in latest
            ):
                latest.append(earlier)

        for other in latest:
            if other.member != write.member and write.term <= other.term:
                return other, write
    return None


@dataclass(frozen=True)
class Turn:
    """A period in which one member wrote. ``first`` is the first write that no earlier period explains; ``last`` is the
    last one sent in this period."""

    member: str
    first: AcknowledgedWrite
    last: AcknowledgedWrite


def writer_terms(writes: Iterable[AcknowledgedWrite]) -> list[Turn]:
    """Returns the fewest periods that explain all acknowledgements, in order.

    Each is as long as possible: it lasts until the first acknowledgement by another writer, whose write must have taken
    effect by then.
    """
    unexplained = sorted(writes, key=lambda write: write.settled)
    terms: list[Turn] = []
    while unexplained:
        first = unexplained[0]
        other_acknowledgements = (
            write.settled for write in unexplained if write.member != first.member
        )
        end = min(other_acknowledgements, default=float("inf"))
        own_writes = [
            write for write in unexplained if write.member == first.member and write.invoked <= end
        ]
        terms.append(Turn(first.member, first, max(own_writes, key=lambda write: write.invoked)))
        explained = set(map(id, own_writes))
        unexplained = [write for write in unexplained if id(write) not in explained]
    return terms
