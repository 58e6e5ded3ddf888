"""The writes to the primary, at an even pace."""

from __future__ import annotations

from collections.abc import Callable
from functools import partial
from typing import TYPE_CHECKING

from pytest_k8sha.core import clock
from pytest_k8sha.core.errors import Inconclusive
from pytest_k8sha.core.wait import wait_at_most
from pytest_k8sha.experiments.writes.calls import WRITE_TIMEOUT, StoreCalls
from pytest_k8sha.experiments.writes.data_loss.writer import LedgerWriter
from pytest_k8sha.experiments.writes.data_loss.writes import Record, WriteOutcome
from pytest_k8sha.experiments.writes.store import ClusterStore, StoreUnavailable

if TYPE_CHECKING:
    from pytest_k8sha.experiments.writes.data_loss.ledger import Ledger

__tracebackhide__ = True  # pytest shows the test's line, not this module's frames

SLOWEST = 5.0
"""The lowest rate, in writes per second. Below it, a short replication lag fits between two writes."""

SLOWDOWN = 4
"""The factor by which slow writes may lower the rate. On a saturated machine, concurrent writes are all acknowledged
at once, and a lagging replica catches up in the pause after them."""

MIN_WRITES = 10
"""The writes that must be acknowledged before the block begins, so that there is data to lose."""


class WriteStream:
    """Connects a `LedgerWriter` to a store, and keeps the errors that its threads cannot raise."""

    def __init__(
        self, ledger: Ledger, store: ClusterStore, calls: StoreCalls, rate: float, timeout: float
    ) -> None:
        self._ledger = ledger
        self._store = store
        self._calls = calls
        self._timeout = timeout
        self._mistake: BaseException | None = None
        self.last_failure = "no write has failed"

        overlap_after = min(SLOWDOWN / rate, 1 / SLOWEST)
        self.writer = LedgerWriter(
            ledger, self, rate=rate, threads=store.threads, overlap_after=overlap_after
        )

    def write(self, seq: int, payload: bytes) -> WriteOutcome:
        timeout = min(WRITE_TIMEOUT, self._timeout)
        try:
            self._calls.call(partial(self._store.write, seq, payload), timeout)
        except StoreUnavailable as error:
            self.last_failure = f"last error: {error}"
            return WriteOutcome.INFO
        except BaseException as error:  # noqa: BLE001 - `raise_mistake` raises it in the test's thread
            self._mistake = self._mistake or error
            self.writer.halt()
            return WriteOutcome.INFO
        return WriteOutcome.OK

    def read(self) -> list[Record]:
        return self._store.read()

    def raise_mistake(self) -> None:
        """Raises the programming error of a write, if there was one."""
        if self._mistake is not None:
            raise self._mistake

    def has_written_since(self, moment: float) -> bool:
        """Whether a write that was sent after this monotonic time is acknowledged."""
        return any(attempt.invoked > moment for attempt in self._ledger.acknowledged())

    def acknowledgements(self) -> list[float]:
        """Returns the monotonic times at which writes were acknowledged."""
        return [attempt.settled for attempt in self._ledger.acknowledged() if attempt.settled]

    def write_seconds(self) -> float:
        """Returns how long the slowest of the latest acknowledged writes took."""
        latest = self._ledger.acknowledged()[-MIN_WRITES:]
        return max(attempt.settled - attempt.invoked for attempt in latest if attempt.settled)

    def is_failing(self) -> bool:
        """Whether the latest write that has ended was not acknowledged."""
        samples = self._ledger.samples()
        return bool(samples) and not samples[-1].ok

    def resumes(self) -> bool:
        """Waits until a new write is acknowledged, and returns whether one was in time."""
        return self._wait(partial(self.has_written_since, clock.now()), self._timeout)

    def await_history(self, seconds: float) -> None:
        """Waits until the acknowledged writes span ``seconds``. Raises `Inconclusive`."""

        def is_long_enough() -> bool:
            times = self.acknowledgements()
            return len(times) >= MIN_WRITES and max(times) - min(times) >= seconds

        self._await(is_long_enough, seconds + self._timeout)

    def await_next(self) -> None:
        """Waits until a new write is acknowledged. Raises `Inconclusive`."""
        self._await(partial(self.has_written_since, clock.now()), self._timeout)

    def _wait(self, condition: Callable[[], bool], timeout: float) -> bool:
        """Returns whether the condition is met in time. A programming error, which ends the writes, ends the wait."""
        return wait_at_most(
            lambda: self._mistake is not None or condition(),
            goal=f"{self._store.name} acknowledges writes",
            timeout=timeout,
            interval=0.02,
            growth=1.0,
        )

    def _await(self, condition: Callable[[], bool], timeout: float) -> None:
        is_met = self._wait(condition, timeout)
        self.raise_mistake()

        if not is_met:
            name = self._store.name
            counts = f"{len(self._ledger.acknowledged())} of {len(self._ledger.attempts)}"
            raise Inconclusive(
                f"{name} does not accept writes before the fault: {counts} were acknowledged; {self.last_failure}",
                remedy="call writes on the primary, and enter its block before that of the fault",
            )
