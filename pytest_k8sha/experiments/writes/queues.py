"""A store whose ``read`` function consumes messages, and the order in which it delivers them."""

from __future__ import annotations

import math
import threading
from collections.abc import Callable, Iterable, Mapping
from dataclasses import dataclass, field
from typing import TYPE_CHECKING

from pytest_k8sha.core import clock
from pytest_k8sha.experiments.writes.data_loss.writes import (
    Attempt,
    Record,
    StoreUnavailable,
    WriteOutcome,
)
from pytest_k8sha.experiments.writes.functions import Entries, FunctionStore

if TYPE_CHECKING:
    from pytest_k8sha.clusters.cluster import ConnectedCluster

__tracebackhide__ = True  # pytest shows the test's line, not this module's frames

DUPLICATES = "duplicates"
REORDERING = "reordering"
"""What a test can allow."""


@dataclass
class Consumer:
    """What the reads of a test have consumed, from the primary and the standby. Each has ``timeout`` seconds."""

    timeout: float
    records: list[Record] = field(default_factory=list)
    """In the order of their delivery."""
    read_at: float = -math.inf
    """The monotonic time at which the latest call of the function ended."""
    errors: list[str] = field(default_factory=list)
    """Those of the calls that failed. Such a call may have dropped the messages that it had taken."""
    lock: threading.Lock = field(default_factory=threading.Lock)


class QueueStore(FunctionStore):
    """Each call of ``read`` returns only messages that it has not returned before, and none if the queue is empty."""

    def __init__(
        self,
        cluster: ConnectedCluster,
        write: Callable[..., object],
        read: Callable[..., object],
        entries: Entries,
        consumer: Consumer,
    ) -> None:
        super().__init__(cluster, write, read, entries)
        self.consumer = consumer

    def read(self) -> list[Record]:
        """Drains the queue, and returns all that has been consumed so far."""
        consumer = self.consumer
        deadline = clock.Deadline(consumer.timeout)
        newest = self.entries.newest

        # A call that was given up on may still return messages, and those come first.
        with consumer.lock:
            while not deadline.passed:
                if not self._consume(newest):
                    return consumer.records.copy()
        raise StoreUnavailable("the read function keeps returning messages")

    def _consume(self, newest: int) -> bool:
        """Calls the function once. Returns whether messages up to the number ``newest`` may be left."""
        messages: list[object] = []
        try:
            self._read_into(messages, self._read)
        except StoreUnavailable as error:
            self.consumer.errors.append(str(error))
            raise
        finally:
            # A generator may fail after it has yielded some messages.
            records = self.entries.records(messages)
            self.consumer.records += records
            self.consumer.read_at = clock.now()

        # While the writes go on, the queue may never be empty.
        has_caught_up = any((record.seq or 0) > newest for record in records)
        return bool(messages) and not has_caught_up


def out_of_order(records: Iterable[Record], attempts: Mapping[int, Attempt]) -> list[int]:
    """Returns the writes that were delivered after one that was sent when they had already been acknowledged.
    Concurrent writes have no order, and only the first delivery of each counts."""
    late = []
    latest_sent = -math.inf
    for seq in dict.fromkeys(record.seq for record in records):
        attempt = attempts.get(seq or 0)
        if attempt is None:
            continue

        if attempt.outcome is WriteOutcome.OK and (attempt.settled or math.inf) < latest_sent:
            late.append(attempt.seq)
        latest_sent = max(latest_sent, attempt.invoked)
    return late
