"""Reads the writes back, with the controls that show that the right data were read."""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable, Collection, Iterator
from contextlib import contextmanager
from dataclasses import dataclass, replace
from typing import TYPE_CHECKING

from pytest_k8sha.core import clock
from pytest_k8sha.core.errors import ClusterLost, Inconclusive, UsageError, WaitTimeout
from pytest_k8sha.core.wait import eventually
from pytest_k8sha.experiments.writes.data_loss.writer import read_back
from pytest_k8sha.experiments.writes.data_loss.writes import Record, StoreUnavailable, WriteOutcome
from pytest_k8sha.experiments.writes.queues import DUPLICATES, REORDERING, Consumer, out_of_order

if TYPE_CHECKING:
    from pytest_k8sha.experiments.writes.data_loss.loss import Loss
    from pytest_k8sha.experiments.writes.data_loss.writer import LedgerWriter
    from pytest_k8sha.experiments.writes.store import TimedStore

__tracebackhide__ = True  # pytest shows the test's line, not this module's frames

CATCH_UP = 3.0
"""Seconds for a store that has recovered to apply the writes that it has received."""

REDELIVERY = 10.0
"""The same for a queue, which may first wait for the acknowledgement of a message that it has sent."""

SILENCE = 0.5
"""The least seconds without a response after which the primary counts as down."""

REREADS = 10
"""The reads after which one must have returned an entry again. Replicas that share no data may answer in turn."""


@dataclass(frozen=True)
class Comparison:
    """The acknowledged writes, compared with what ``source`` held at the monotonic time ``read_at``. It has no
    duplicate or ``reordered`` writes if these are allowed."""

    source: str
    loss: Loss
    read_at: float
    reordered: Collection[int] = ()

    @property
    def missing(self) -> list[int]:
        """The sequence numbers of the writes that are lost or corrupt."""
        return sorted([*self.loss.lost, *self.loss.corrupt])


class ReadBack:
    """Compares stores with the ledger of a writer, which may still be running. Only a queue has a ``consumer``."""

    def __init__(
        self, writer: LedgerWriter, consumer: Consumer | None, allowed: Collection[str]
    ) -> None:
        self._writer = writer
        self._ledger = writer.ledger
        self._consumer = consumer
        self._allowed = allowed
        self._consumed_early: set[int | None] = set()
        """The messages that left the queue before the block. No fault can lose them, so they are no evidence."""
        self._latency = 0.0
        """The seconds that the last successful control write and its read took."""
        self._accepted: set[int] = set()
        """The control writes that were acknowledged during the last `await_writable`."""
        self.writable_at: float | None = None
        """The monotonic time at which `await_writable` first got an acknowledgement."""

    def compare(self, store: TimedStore) -> Comparison:
        """Looks for the writes that are acknowledged by now. Raises `Inconclusive` if there is no successful read."""
        consumer = self._consumer
        catch_up = REDELIVERY if consumer else CATCH_UP
        comparison = self._compare(store, store.name, store.read, self._acknowledged(), catch_up)
        if not consumer or REORDERING in self._allowed:
            return comparison

        reordered = out_of_order(consumer.records.copy(), comparison.loss.attempts)
        return replace(comparison, reordered=reordered)

    def compare_member(
        self,
        store: TimedStore,
        name: str,
        read: Callable[[], list[Record]],
        expected: Collection[int],
    ) -> Comparison:
        """Like `compare`, for one member of the store, which gets the store's timeout to catch up."""
        expected = expected or self._acknowledged()
        return self._compare(store, name, lambda: store.call(read), expected, store.timeout)

    def require_round_trip(self, store: TimedStore) -> None:
        """Raises `Inconclusive` unless the store returns what it has acknowledged, before any fault, and `UsageError`
        if reading removes it and the test does not say so, or the other way round."""
        returned: Counter[int | None] = Counter()

        def read() -> list[Record]:
            records = store.read()
            returned.update({record.seq for record in records})
            return records

        def has_repeated() -> bool:
            # A consumer may get its latest messages again, so only the first entry shows that none is removed.
            read_back(read, store.timeout)
            return returned[next(iter(returned))] > 1

        comparison = self._compare(store, store.name, read, self._acknowledged(), REDELIVERY)
        if self._consumer:
            self._require_consumption(store)
        elif returned and not any(has_repeated() for _ in range(REREADS)):
            raise UsageError(
                "the read function does not return an entry twice, as if it consumed a queue",
                remedy="pass consumes=True, or let each call return all entries",
            )
        if not comparison.missing:
            return

        loss = comparison.loss
        raise Inconclusive(
            f"even before a fault, reading {store.name} does not return what was written: of "
            f"{loss.acknowledged} acknowledged writes, {len(loss.lost)} are missing and "
            f"{len(loss.corrupt)} have another value",
            remedy="let write raise an error when it fails, and let read return each key and value as write got them",
        )

    def await_writable(self, store: TimedStore, unless: Callable[[], bool] | None = None) -> str:
        """Waits until the store acknowledges a new write and returns it, or until ``unless`` is true. Returns why it
        acknowledged none; empty otherwise.

        Raises `Inconclusive` if it acknowledges writes that cannot be read.
        """
        self._accepted.clear()

        def is_writable() -> bool:
            if unless and unless():
                return True

            began = clock.now()
            with _using_only(store.name):
                self._accepted.add(self.write_control(store))
                self.writable_at = self.writable_at or clock.now()
                records = store.read()

            self._latency = clock.now() - began
            return any(record.seq in self._accepted for record in records)

        try:
            eventually(
                is_writable,
                what=f"{store.name} accepts a write and returns it",
                timeout=store.timeout,
                describe=lambda _: "the result lacks their keys",
            )
        except WaitTimeout as error:
            if not self._accepted:
                return error.last

            raise Inconclusive(
                f"{store.name} acknowledges new writes, but reading it does not return them: {error.last}",
                remedy="let write and read use the cluster that they are given, "
                "and let write raise an error when it fails",
            ) from None
        return ""

    def is_down(self, primary: TimedStore) -> bool:
        """Whether the primary accepts no write, and does not return those that the standby has just accepted.

        Functions that ignore their cluster fail this control, because they work equally well for both.
        """
        timeout = max(SILENCE, 2 * self._latency)
        try:
            # A queue has already delivered them.
            records = [] if self._consumer else primary.read(timeout)
        except StoreUnavailable:
            records = []
        if any(record.seq in self._accepted for record in records):
            return False

        try:
            self.write_control(primary, timeout)
        except StoreUnavailable:
            return True
        return False

    def write_control(self, store: TimedStore, timeout: float | None = None) -> int:
        """Sends a write that only shows whether the store accepts any, and raises `StoreUnavailable` if it does not.
        The ledger does not count it."""
        with self._ledger.write() as attempt:
            outcome = store.write(attempt.seq, attempt.payload, timeout)

        if outcome is not WriteOutcome.OK:
            raise StoreUnavailable(outcome.failure)
        return attempt.seq

    def _acknowledged(self) -> set[int]:
        return {attempt.seq for attempt in self._ledger.acknowledged()} - self._consumed_early

    def _compare(
        self,
        store: TimedStore,
        source: str,
        read: Callable[[], list[Record]],
        expected: Collection[int],
        catch_up: float,
    ) -> Comparison:
        # A write that was not acknowledged may be stored in part.
        others = self._ledger.attempts.copy().keys() - set(expected)
        loss = self._writer.compare(
            read, ignore=others, timeout=store.timeout, catch_up=min(catch_up, store.timeout)
        )
        if DUPLICATES in self._allowed:
            loss = replace(loss, duplicate=[])
        return Comparison(source, loss, clock.now())

    def _require_consumption(self, store: TimedStore) -> None:
        """Raises `UsageError` if each read returns the first message again."""
        rereads = [read_back(store.read, store.timeout) for _ in range(2)]
        numbers = [record.seq for record in rereads[-1]]
        if numbers and numbers.count(numbers[0]) > len(rereads):
            raise UsageError(
                "each call of the read function returns the first message again, so it does not consume the queue",
                remedy="acknowledge the messages in it, or leave out consumes=True",
            )
        self._consumed_early = set(numbers)


@contextmanager
def _using_only(name: str) -> Iterator[None]:
    """Raises `Inconclusive` at once if a function that was given the cluster ``name`` calls a lost one."""
    try:
        yield
    except StoreUnavailable as error:
        cause = error.__cause__
        while cause is not None and not isinstance(cause, ClusterLost):
            cause = cause.__cause__ or cause.__context__
        if cause is None:
            raise

        raise Inconclusive(
            f"the write or read function was given {name}, but called a cluster that is lost",
            remedy="let both use their first argument",
        ) from None
