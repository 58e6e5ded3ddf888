"""Reads the writes back, with the controls that show that the right data were read."""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable, Collection, Iterator
from contextlib import contextmanager
from dataclasses import dataclass, replace
from functools import partial
from typing import TYPE_CHECKING

from pytest_k8sha.core import clock
from pytest_k8sha.core.errors import ClusterLost, Inconclusive, UsageError, WaitTimeout
from pytest_k8sha.core.wait import eventually, wait_at_most
from pytest_k8sha.experiments.writes.calls import WRITE_TIMEOUT, StoreCalls
from pytest_k8sha.experiments.writes.store import ClusterStore, StoreUnavailable

if TYPE_CHECKING:
    from pytest_k8sha.experiments.writes.data_loss.ledger import Ledger
    from pytest_k8sha.experiments.writes.data_loss.loss import Loss
    from pytest_k8sha.experiments.writes.data_loss.writes import Record

__tracebackhide__ = True  # pytest shows the test's line, not this module's frames

CATCH_UP = 3.0
"""Seconds for a store that has recovered to apply the writes that it has received."""

SILENCE = 0.5
"""The least seconds without a response after which the primary counts as down."""

REREADS = 10
"""The reads after which one must have returned an entry again. Replicas that share no data may answer in turn."""


@dataclass(frozen=True)
class Comparison:
    """The acknowledged writes, compared with what ``source`` held at the monotonic time ``read_at``."""

    source: str
    loss: Loss
    read_at: float

    @property
    def missing(self) -> list[int]:
        """The sequence numbers of the writes that are lost or corrupt."""
        return sorted([*self.loss.lost, *self.loss.corrupt])


class ReadBack:
    """Compares stores with a ledger that is still being written. ``timeout`` limits each wait, in seconds."""

    def __init__(self, ledger: Ledger, calls: StoreCalls, timeout: float) -> None:
        self._ledger = ledger
        self._calls = calls
        self._timeout = timeout
        self._latency = 0.0
        """The seconds that the last successful control write and its read took."""
        self._accepted: set[int] = set()
        """The control writes that were acknowledged during the last `await_writable`."""
        self.writable_at: float | None = None
        """The monotonic time at which `await_writable` first got an acknowledgement."""

    def compare(
        self,
        source: str,
        read: Callable[[], list[Record]],
        *,
        expected: Collection[int] = (),
        catch_up: float = CATCH_UP,
    ) -> Comparison:
        """Looks for the ``expected`` writes, by default all that are acknowledged by now. Missing ones get
        ``catch_up`` seconds to appear. Raises `Inconclusive` if there is no successful read."""
        known = set(expected) or {attempt.seq for attempt in self._ledger.acknowledged()}
        comparisons = []

        def is_complete() -> bool:
            records = self._read(source, read)
            loss = self._ledger.with_outcomes_of(known).compare(records)

            # A write that was interrupted or is in flight may be stored in part.
            corrupt = [seq for seq in loss.corrupt if seq in known]
            comparisons.append(Comparison(source, replace(loss, corrupt=corrupt), clock.now()))
            return not comparisons[-1].missing

        wait_at_most(is_complete, timeout=min(catch_up, self._timeout))
        return comparisons[-1]

    def require_round_trip(self, store: ClusterStore) -> None:
        """Raises `Inconclusive` unless the store returns what it has acknowledged, before any fault, and `UsageError`
        if reading removes it."""
        returned: Counter[int | None] = Counter()

        def read() -> list[Record]:
            records = store.read()
            returned.update({record.seq for record in records})
            return records

        def has_repeated() -> bool:
            self._read(store.name, read)
            return max(returned.values()) > 1

        comparison = self.compare(store.name, read, catch_up=WRITE_TIMEOUT)
        if returned and not any(has_repeated() for _ in range(REREADS)):
            raise UsageError(
                "the read function never returns an entry twice, as if it consumed a queue; "
                "it is called repeatedly, and each call must return all entries",
                remedy="read from the start of the queue, without acknowledging or removing the messages",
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

    def await_writable(self, store: ClusterStore, unless: Callable[[], bool] | None = None) -> str:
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
                self._accepted.add(self.write_control(store, min(WRITE_TIMEOUT, self._timeout)))
                self.writable_at = self.writable_at or clock.now()
                records = self.read_once(store, self._timeout)

            self._latency = clock.now() - began
            return any(record.seq in self._accepted for record in records)

        try:
            eventually(
                is_writable,
                what=f"{store.name} accepts a write and returns it",
                timeout=self._timeout,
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

    def is_down(self, primary: ClusterStore) -> bool:
        """Whether the primary accepts no write, and does not return those that the standby has just accepted.

        Functions that ignore their cluster fail this control, because they work equally well for both.
        """
        timeout = max(SILENCE, 2 * self._latency)
        try:
            records = self.read_once(primary, timeout)
        except StoreUnavailable:
            records = []
        if any(record.seq in self._accepted for record in records):
            return False

        try:
            self.write_control(primary, timeout)
        except StoreUnavailable:
            return True
        return False

    def write_control(self, store: ClusterStore, timeout: float) -> int:
        """Sends a write that only shows whether the store accepts any. The ledger does not count it."""
        with self._ledger.write() as attempt:
            self._calls.call(partial(store.write, attempt.seq, attempt.payload), timeout)
        return attempt.seq

    def read_once(self, store: ClusterStore, timeout: float) -> list[Record]:
        """Raises `StoreUnavailable` if the store fails, or does not respond in time."""
        return self._calls.call(store.read, timeout)

    def _read(self, source: str, read: Callable[[], list[Record]]) -> list[Record]:
        try:
            return eventually(
                lambda: self._calls.call(read, self._timeout),
                what=f"{source} can be read",
                timeout=self._timeout,
                accept=lambda _: True,
            )
        except WaitTimeout as error:
            problem = f"{source} could not be read within {self._timeout:g} s: {error.last}"
            raise Inconclusive(problem) from None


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
