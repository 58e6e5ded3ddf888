"""The writes of `Cluster.writes`: their pace, and the cluster that gets each."""

from __future__ import annotations

import math
from collections.abc import Sequence
from typing import TYPE_CHECKING

from pytest_k8sha.core import clock
from pytest_k8sha.experiments.databases.write_store import DatabaseStore
from pytest_k8sha.experiments.probes.sample import RequestOutcome, Sample
from pytest_k8sha.experiments.writes.data_loss.writer import MIN_WRITES, LedgerWriter, threads_for
from pytest_k8sha.experiments.writes.data_loss.writes import Record, StoreUnavailable, WriteOutcome

if TYPE_CHECKING:
    from pytest_k8sha.experiments.probes.fault_events import FaultEvent
    from pytest_k8sha.experiments.writes.data_loss.ledger import Ledger
    from pytest_k8sha.experiments.writes.data_loss.writer import Writer
    from pytest_k8sha.experiments.writes.objective import WritesObjective
    from pytest_k8sha.experiments.writes.store import TimedStore

__tracebackhide__ = True  # pytest shows the test's line, not this module's frames

SLOWEST = 5.0
"""The lowest rate, in writes per second. Below it, a short replication lag fits between two writes."""

SLOWDOWN = 4
"""The factor by which slow writes may lower the rate. On a saturated machine, concurrent writes are all acknowledged
at once, and a lagging replica catches up in the pause after them."""

THREADS = 8
"""The writes that may be in flight if only their loss is measured."""


class WriteStream(LedgerWriter):
    """Writes to ``primary``, or through ``route``. It raises a mistake in the test's functions as it is."""

    _unavailable = StoreUnavailable
    _remedy = "call writes on the primary, and enter its block before that of the fault"

    def __init__(
        self, ledger: Ledger, primary: TimedStore, objective: WritesObjective, route: Writer | None
    ) -> None:
        rate = objective.rate
        overlap_after = min(SLOWDOWN / rate, 1 / SLOWEST)
        threads = THREADS
        if objective.counts_writes:
            # Fewer writes during an outage would lower its share of them.
            overlap_after = 0.0
            threads = threads_for(rate, primary.write_timeout)
        elif objective.outage:
            threads = threads_for(1 / overlap_after, primary.write_timeout)
        if isinstance(primary.store, DatabaseStore):
            threads = 1

        store = route or primary
        super().__init__(ledger, store, rate=rate, threads=threads, overlap_after=overlap_after)
        self._subject = primary.name

    def samples_within(self, timeout: float) -> list[Sample]:
        """Returns the samples, in which a write that takes over ``timeout`` seconds has failed. Otherwise a client that
        waits for the end of an outage would hide it."""
        self.raise_failure()  # it has ended the writes, so nothing must wait for them

        now = clock.now()
        samples = []
        for sample in self._slots.copy():
            deadline = sample.sent + timeout
            if sample.sent and deadline < min(sample.done, now):
                samples.append(sample._replace(done=deadline, outcome=RequestOutcome.TIMEOUT))
            elif math.isfinite(sample.done):
                samples.append(sample)
        return samples

    def acknowledgements(self) -> list[float]:
        """Returns the monotonic times at which writes were acknowledged."""
        return [attempt.settled for attempt in self.ledger.acknowledged() if attempt.settled]

    def write_seconds(self) -> float:
        """Returns how long the slowest of the latest acknowledged writes took."""
        latest = self.ledger.acknowledged()[-MIN_WRITES:]
        return max(attempt.settled - attempt.invoked for attempt in latest if attempt.settled)

    def is_failing(self) -> bool:
        """Whether the latest write that has ended was not acknowledged."""
        sent = [sample for sample in self.samples() if sample.sent]
        return bool(sent) and sent[-1].failed

    def resumes(self, timeout: float) -> bool:
        """Waits until a new write is acknowledged, and returns whether one was in time."""
        began = clock.now()
        return self._wait(lambda: self.has_written_since(began), timeout)

    def raise_failure(self) -> None:
        if self._failure is not None:
            raise self._failure


class PrimaryThenStandby:
    """Like a client with two addresses, tries the standby while the primary fails under one of its faults ``events``,
    and stays there once that has worked. The primary also fails if it is silent for ``silence`` seconds."""

    def __init__(
        self, primary: TimedStore, standby: TimedStore, events: Sequence[FaultEvent], silence: float
    ) -> None:
        self.has_failed_over = False
        self._primary = primary
        self._standby = standby
        self._events = events
        self._silence = silence
        self._trusted_until = math.inf

    def write(self, seq: int, payload: bytes) -> WriteOutcome:
        if self._is_for_standby(seq):
            outcome = self._standby.write(seq, payload)
            self.has_failed_over |= outcome is WriteOutcome.OK
            return outcome

        outcome = WriteOutcome.INFO
        try:
            outcome = self._primary.write(seq, payload)
        finally:
            is_up = outcome is WriteOutcome.OK
            self._trusted_until = clock.now() + self._silence if is_up else -math.inf
        return outcome

    def read(self) -> list[Record]:
        return (self._standby if self.has_failed_over else self._primary).read()

    def _is_for_standby(self, seq: int) -> bool:
        active = [event for event in self._events if event.fault.undone is None]
        if self.has_failed_over or any(event.loses_cluster for event in active):
            return True

        # The primary may return, so it gets every other write.
        return bool(active) and clock.now() > self._trusted_until and seq % 2 == 1
