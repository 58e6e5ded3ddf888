"""The driver of all writes: it fills a store at a fixed rate, and compares the store with its ledger."""

from __future__ import annotations

import math
import threading
from collections.abc import Callable, Collection, Iterable, Iterator
from contextlib import closing, contextmanager, nullcontext
from dataclasses import replace
from typing import TYPE_CHECKING, Protocol, Self

from pytest_k8sha.core import clock, temporary
from pytest_k8sha.core.errors import Inconclusive, K8shaError, WaitTimeout
from pytest_k8sha.core.model import nonce
from pytest_k8sha.core.wait import eventually, wait_at_most
from pytest_k8sha.experiments.probes.machine_load import overload
from pytest_k8sha.experiments.probes.outage import Fault, Outage
from pytest_k8sha.experiments.probes.sample import RequestOutcome, Sample
from pytest_k8sha.experiments.writes.data_loss.ledger import Ledger
from pytest_k8sha.experiments.writes.data_loss.writes import Record, WriteOutcome

if TYPE_CHECKING:
    from pathlib import Path

    from pytest_k8sha.experiments.probes.interval import Interval
    from pytest_k8sha.experiments.writes.data_loss.loss import Loss

__tracebackhide__ = True  # pytest shows the test's line, not this module's frames

MIN_WRITES = 10
"""The writes that must be acknowledged before a fault, so that there is data to lose."""

MAX_THREADS = 256


class Writer(Protocol):
    """A store that payloads are written to, each under a number of its own, and read back from."""

    def write(self, seq: int, payload: bytes) -> WriteOutcome:
        """Returns *ok* only if the store acknowledged the write, *fail* only if it refused it, and otherwise *info*.

        An exception counts as *info*.
        """

    def read(self) -> list[Record]:
        """Returns all records, including those of other writers. Raises `K8shaError` if they cannot be read: a missing
        response does not mean an empty store."""


class LedgerWriter:
    """Writes at a fixed rate from a pool of threads. A write that hangs does not delay others while a thread is free.

    ``rate`` is in writes per second, ``threads`` limits the writes in flight, and ``size`` is the size of each body in
    bytes. ``missed`` counts the writes skipped because no thread was free, which makes the loss measurement coarser.
    With ``overlap_after``, each write waits up to that many seconds for the end of the previous one.

    For example::

        ledger = Ledger.open(tmp_path / "ledger.jsonl")
        with LedgerWriter(ledger, store, rate=20) as writer:
            writer.await_history()
            restart_server()
        ledger.close()
        print(writer.compare().lost)
    """

    _unavailable: type[Exception] = K8shaError
    """What a store raises when it is down. Any other error ends the writes."""

    _subject = "the store"
    _remedy = ""
    """What to do if the store accepts no writes before the fault."""

    def __init__(
        self,
        ledger: Ledger,
        store: Writer,
        *,
        rate: float = 10.0,
        threads: int = 8,
        size: int = 0,
        overlap_after: float = 0.0,
    ) -> None:
        self.ledger = ledger
        self.store = store
        self.missed = 0
        self.last_failure = ""
        """Why the latest failed write was not acknowledged; empty if none has failed."""

        self._period = 1.0 / rate
        self._size = size
        self._overlap_after = overlap_after
        self._previous_write: threading.Event | None = None
        self._stop = threading.Event()
        self._slot_lock = threading.Lock()
        self._due = 0.0
        """The monotonic time of the next slot."""
        self._slots: list[Sample] = []
        """One sample for each slot of the schedule. That of a write in flight is ``done`` at infinity."""
        self._failure: BaseException | None = None
        self._threads = [threading.Thread(target=self._work, daemon=True) for _ in range(threads)]

    def __enter__(self) -> Self:
        self._due = clock.now()
        for thread in self._threads:
            thread.start()
        return self

    def __exit__(self, kind: object, error: BaseException | None, at: object) -> None:
        self.stop()
        if error is None:
            self.raise_failure()

    def halt(self) -> None:
        """Starts no more writes. Those in flight continue: see `stop`."""
        self._stop.set()

    def stop(self, timeout: float = 60.0) -> None:
        """Stops writing, and waits ``timeout`` seconds for writes in flight. Idempotent.

        Raises `Inconclusive` if a write does not finish: its outcome would arrive after the comparison.
        """
        self._stop.set()
        deadline = clock.Deadline(timeout)
        for thread in self._threads:
            thread.join(deadline.left)

        if any(thread.is_alive() for thread in self._threads):
            raise Inconclusive(
                f"a write of the ledger {self.ledger.path} did not end within {timeout:g} s"
            )

    def samples(self) -> list[Sample]:
        """Returns a sample for each write that has ended or was missed, in the order of the schedule."""
        return [sample for sample in self._slots.copy() if math.isfinite(sample.done)]

    def outage(self, faults: Iterable[Fault]) -> Outage:
        """Returns the analysis of the writes so far. Writes that were not sent in time count as missed."""
        samples = self.samples()
        return Outage(samples, tuple(faults), began=samples[0].scheduled if samples else 0.0)

    def has_written_since(self, moment: float) -> bool:
        """Whether a write that was sent after this monotonic time is acknowledged."""
        return any(attempt.invoked > moment for attempt in self.ledger.acknowledged())

    def await_history(
        self,
        count: int = MIN_WRITES,
        seconds: float = 0.0,
        *,
        since: float = -math.inf,
        timeout: float = 60.0,
    ) -> None:
        """Waits until ``count`` writes that span ``seconds`` are acknowledged, of those sent after the monotonic time
        ``since``. Raises `Inconclusive` if that takes ``timeout`` seconds longer."""

        def is_long_enough() -> bool:
            attempts = [each for each in self.ledger.acknowledged() if each.invoked > since]
            times = [attempt.settled for attempt in attempts if attempt.settled]
            return len(times) >= count and max(times) - min(times) >= seconds

        is_met = self._wait(is_long_enough, seconds + timeout)
        self.raise_failure()
        if is_met:
            return

        counts = f"{len(self.ledger.acknowledged())} of {len(self.ledger.attempts)}"
        problem = (
            f"{self._subject} does not accept writes before the fault: {counts} were acknowledged"
        )
        raise Inconclusive(with_load(problem, self.last_failure), remedy=self._remedy)

    def compare(
        self,
        read: Callable[[], list[Record]] | None = None,
        *,
        inject: Interval | None = None,
        ignore: Collection[int] = (),
        timeout: float = 30.0,
        catch_up: float = 0.0,
    ) -> Loss:
        """Compares the store, or the result of ``read``, with the writes that have ended by now, apart from the
        sequence numbers in ``ignore``. Missing writes get ``catch_up`` seconds to appear. ``inject`` is as for
        `Ledger.compare`.

        Raises `Inconclusive` if no write was acknowledged, or no read succeeds within ``timeout`` seconds.
        """
        ended = {sample.k for sample in self.ledger.samples()}
        known = ended.difference(ignore)
        losses = []

        def is_complete() -> bool:
            # The read comes first, so that the ledger has each write that the store has.
            records = read_back(read or self.store.read, timeout)
            loss = self.ledger.with_outcomes_of(known).compare(records, inject=inject)

            # A write that is in flight may be stored in part.
            losses.append(replace(loss, corrupt=[seq for seq in loss.corrupt if seq in known]))
            return not (losses[-1].lost or losses[-1].corrupt)

        wait_at_most(is_complete, timeout=catch_up)
        return losses[-1]

    def _wait(self, condition: Callable[[], bool], timeout: float) -> bool:
        """Returns whether the condition is met in time. An error that ends the writes ends the wait too."""
        return wait_at_most(
            lambda: self._failure is not None or condition(),
            goal=f"{self._subject} acknowledges writes",
            timeout=timeout,
            interval=0.02,
            growth=1.0,
        )

    def raise_failure(self) -> None:
        """Raises an error if one has ended the writes."""
        if self._failure is not None:
            raise Inconclusive(f"the ledger's writer failed: {self._failure}") from self._failure

    def _work(self) -> None:
        """Writes in the next slot of the schedule, until the writer stops. Runs in each thread."""
        while not self._stop.is_set():
            with self._slot_lock:  # only one thread at a time waits for the next slot
                slot = self._await_slot()
                if slot is None:
                    return
                has_ended = self._previous_write = threading.Event()

            try:
                self._send(slot)
            except BaseException as error:  # noqa: BLE001 - `__exit__` reports it; a thread cannot raise it
                self._failure = self._failure or error
                self._stop.set()
            finally:
                has_ended.set()

    def _await_slot(self) -> Sample | None:
        """Waits for the next slot, and returns its sample; None if the writer stops first."""
        # Every thread was busy, or this machine was.
        while clock.now() - self._due >= self._period and not self._stop.is_set():
            self._add_slot(sent=0.0, done=0.0, outcome=RequestOutcome.MISSED)
            self.missed += 1

        # This wait is deliberate, so it moves the schedule.
        if self._overlap_after and self._previous_write:
            self._previous_write.wait(self._overlap_after)
            self._due = max(self._due, clock.now())

        if self._stop.wait(max(0.0, self._due - clock.now())):
            return None
        return self._add_slot(sent=clock.now(), done=math.inf, outcome=RequestOutcome.TIMEOUT)

    def _add_slot(self, *, sent: float, done: float, outcome: RequestOutcome) -> Sample:
        self._slots.append(Sample(len(self._slots), self._due, sent, done, outcome))
        self._due += self._period
        return self._slots[-1]

    def _send(self, slot: Sample) -> None:
        """Sends one write, and completes its sample."""
        with self.ledger.write("x" * self._size) as attempt:
            sent = clock.now()  # the ledger has been synced, which is not the store's time
            try:
                attempt.outcome = self.store.write(attempt.seq, attempt.payload)
                is_known = isinstance(attempt.outcome, WriteOutcome)
                detail = (attempt.outcome if is_known else WriteOutcome.INFO).failure
            except self._unavailable as error:
                detail = str(error).partition("\n")[0] or type(error).__name__

            outcome = RequestOutcome.ERROR if detail else RequestOutcome.OK
            self.last_failure = detail or self.last_failure
            self._slots[slot.k] = slot._replace(
                sent=sent, done=clock.now(), outcome=outcome, detail=detail
            )


@contextmanager
def new_ledger(folder: Path | None = None) -> Iterator[Ledger]:
    """Yields a new ledger in ``folder``, or in a temporary one, and closes it after the block."""
    with (
        nullcontext(folder) if folder else temporary.folder() as parent,
        closing(Ledger.open(parent / f"{nonce('ledger')}.jsonl")) as ledger,
    ):
        yield ledger


@contextmanager
def writing(
    store: Writer, folder: Path | None = None, *, rate: float, threads: int = 8
) -> Iterator[LedgerWriter]:
    """Writes to ``store`` during the block, with a new ledger. The writer can still compare after it."""
    with (
        new_ledger(folder) as ledger,
        LedgerWriter(ledger, store, rate=rate, threads=threads) as writer,
    ):
        yield writer


def read_back(read: Callable[[], list[Record]], timeout: float) -> list[Record]:
    """Reads a store that may still be recovering. Raises `Inconclusive` after ``timeout`` seconds."""
    try:
        return eventually(
            read, what="the writes are read back", timeout=timeout, accept=lambda _: True
        )
    except WaitTimeout as error:
        problem = f"the writes could not be read back within {timeout:g} s: {error.last}"
        raise Inconclusive(with_load(problem)) from None


def threads_for(rate: float, timeout: float) -> int:
    """Returns the threads with which no write is missed while each hangs for ``timeout`` seconds."""
    return min(math.ceil(1.2 * rate * timeout) + 2, MAX_THREADS)


def with_load(*parts: str) -> str:
    """Joins the parts of a message about writes that were late, and adds the load of this machine if that is high."""
    return "; ".join(filter(None, [*parts, overload()]))
