"""Finds the reads that a single copy of the data cannot explain.

One client adds increasing numbers to a set, and any client reads the whole set. `find_anomalies` returns nothing if and
only if the history is linearizable. Sets of numbers are integers with one bit for each number.
"""

from __future__ import annotations

from bisect import bisect_left
from collections.abc import Callable, Iterable, Sequence
from dataclasses import dataclass
from enum import StrEnum
from itertools import accumulate, pairwise
from operator import or_

from pytest_k8sha.experiments.writes.data_loss.writes import Attempt, WriteOutcome


class Anomaly(StrEnum):
    STALE_READ = "stale-read"
    """A read lacks a value that another client had written or read before, and that the last read returns."""
    OWN_WRITE_MISSING = "own-write-missing"
    """A read lacks a write that the same client had completed."""
    VALUE_VANISHED = "value-vanished"
    """A value that was read is missing from a later read and from the last one."""
    WRITE_LOST = "write-lost"
    """A completed write is missing from a later read and from the last one."""
    IMPOSSIBLE_READ = "impossible-read"
    """A read has a value that was refused or not sent yet, or the reads disagree on the order of the writes."""


@dataclass(frozen=True)
class Read:
    """A successful read. ``invoked`` and ``settled`` are seconds on the monotonic clock."""

    client: str
    invoked: float
    settled: float
    values: int


@dataclass(frozen=True)
class History:
    """All operations on one table. The client ``writer`` sent ``writes`` in the order of their numbers."""

    writer: str
    writes: Sequence[Attempt]
    reads: Sequence[Read]


def as_bits(numbers: Iterable[int | None]) -> int:
    """Returns a set of sequence numbers as the bits of an integer."""
    bits = 0
    for number in numbers:
        # A record without a valid number counts as the number 0, which is never written.
        if number and 0 < number < 1 << 24:
            bits |= 1 << number
        else:
            bits |= 1
    return bits


def find_anomalies(history: History) -> list[tuple[Anomaly, Read]]:
    """Returns each anomaly with the read that shows it. One read can show several."""
    reads = sorted(history.reads, key=lambda read: read.invoked)
    # Each of these two maps a time to the set of values that had been acknowledged, or read, by then.
    acknowledged = _before(
        (w.settled or 0.0, 1 << w.seq) for w in history.writes if w.outcome is WriteOutcome.OK
    )
    returned = _before((read.settled, read.values) for read in reads)
    anomalies = []
    for read in reads:
        # The values that this read lacks, although they were acknowledged, or read, before it began.
        lacks_written = acknowledged(read.invoked) & ~read.values
        lacks_read = returned(read.invoked) & ~read.values
        lacks_own = lacks_written if read.client == history.writer else 0
        final = reads[-1].values
        missing = {
            Anomaly.STALE_READ: (lacks_written | lacks_read) & final & ~lacks_own,
            Anomaly.OWN_WRITE_MISSING: lacks_own,
            Anomaly.VALUE_VANISHED: lacks_read & ~final,
            Anomaly.WRITE_LOST: lacks_written & ~final,
        }
        anomalies += [(kind, read) for kind, values in missing.items() if values]

    if anomalies:
        return anomalies

    # No read lacks a value. Look for one that has a value which it cannot have.
    sent = {
        write.seq: write.invoked
        for write in history.writes
        if write.outcome is not WriteOutcome.FAIL
    }
    possible = as_bits(sent)
    for read in reads:
        newest_sent_at = sent.get(read.values.bit_length() - 1, 0.0)
        has_impossible_value = read.values & ~possible
        has_future_value = newest_sent_at > read.settled
        skips_older_write = acknowledged(newest_sent_at) & ~read.values
        if has_impossible_value or has_future_value or skips_older_write:
            anomalies.append((Anomaly.IMPOSSIBLE_READ, read))

    # The set only grows, so each read must contain every smaller one.
    by_size = sorted(reads, key=lambda read: read.values.bit_count())
    return anomalies or [
        (Anomaly.IMPOSSIBLE_READ, larger)
        for smaller, larger in pairwise(by_size)
        if smaller.values & ~larger.values
    ]


def _before(events: Iterable[tuple[float, int]]) -> Callable[[float], int]:
    """Returns a function for the union of the sets of all events before a time."""
    ordered = sorted(events)
    times = [at for at, _ in ordered]
    unions = [0, *accumulate((values for _, values in ordered), or_)]
    return lambda at: unions[bisect_left(times, at)]
