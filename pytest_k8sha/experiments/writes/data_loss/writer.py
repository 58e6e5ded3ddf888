"""The interface of a ledger's store, and a writer that fills one at a fixed rate."""

from __future__ import annotations

import threading
from collections.abc import Iterable
from contextlib import suppress
from typing import TYPE_CHECKING, Protocol, Self

from pytest_k8sha.core import clock
from pytest_k8sha.core.errors import Inconclusive, K8shaError
from pytest_k8sha.experiments.probes import sample
from pytest_k8sha.experiments.probes.outage import Fault, Outage

if TYPE_CHECKING:
    from pytest_k8sha.experiments.writes.data_loss.ledger import Ledger
    from pytest_k8sha.experiments.writes.data_loss.writes import Record, WriteOutcome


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
        with LedgerWriter(ledger, store, rate=20):
            eventually(ledger.acknowledged)
            restart_server()
        ledger.close()
        print(ledger.compare(store.read()).lost)
    """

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
        self._period = 1.0 / rate
        self._size = size
        self._overlap_after = overlap_after
        self._previous_write: threading.Event | None = None
        self._stop = threading.Event()
        self._slot_lock = threading.Lock()
        self._next_slot = 0
        self._began = 0.0
        self._failure: BaseException | None = None
        self.missed = 0
        self._threads = [threading.Thread(target=self._work, daemon=True) for _ in range(threads)]

    def __enter__(self) -> Self:
        self._began = clock.now()
        for thread in self._threads:
            thread.start()
        return self

    def __exit__(self, kind: object, error: BaseException | None, at: object) -> None:
        self.stop()
        if error is None and self._failure is not None:
            raise Inconclusive(f"the ledger's writer failed: {self._failure}") from self._failure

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

    def outage(self, faults: Iterable[Fault]) -> Outage:
        """Returns the analysis of the writes so far. Writes that were not sent in time count as missed; their times are
        not known."""
        samples = self.ledger.samples()
        began = min((s.sent for s in samples), default=0.0)
        missed = [sample.Sample(0, began, 0.0, 0.0, sample.RequestOutcome.MISSED)] * self.missed
        return Outage([*samples, *missed], tuple(faults), began=began)

    def _work(self) -> None:
        """Takes the next slot of the schedule and writes in it, until the writer stops. Runs in each thread."""
        while not self._stop.is_set():
            with self._slot_lock:  # only one thread at a time waits for the next slot
                if self._overlap_after and self._previous_write:
                    self._previous_write.wait(self._overlap_after)
                    if self._stop.is_set():
                        return

                due = self._began + self._next_slot * self._period
                late = clock.now() - due
                if late >= self._period:  # every thread was busy: skip the missed slots
                    self.missed += int(late / self._period)
                    self._next_slot += int(late / self._period)
                elif self._stop.wait(max(0.0, -late)):
                    return
                self._next_slot += 1
                has_ended = self._previous_write = threading.Event()

            try:
                # If the store raises a `K8shaError`, the outcome stays *info*.
                with self.ledger.write("x" * self._size) as attempt, suppress(K8shaError):
                    attempt.outcome = self.store.write(attempt.seq, attempt.payload)
            except BaseException as error:  # noqa: BLE001 - `__exit__` reports it; a thread cannot raise it
                self._failure = error
                self._stop.set()
            finally:
                has_ended.set()
