"""The store on one cluster, whose calls may hang, as those to a lost cluster do."""

from __future__ import annotations

from collections.abc import Callable
from concurrent.futures import Future, wait
from functools import partial
from typing import TYPE_CHECKING, Any

from pytest_k8sha.core.runtime import user_functions
from pytest_k8sha.experiments.writes.data_loss.writes import (
    WRITE_TIMEOUT,
    Record,
    StoreUnavailable,
    WriteOutcome,
)

if TYPE_CHECKING:
    from pytest_k8sha.experiments.databases.write_store import DatabaseStore
    from pytest_k8sha.experiments.writes.functions import FunctionStore

__tracebackhide__ = True  # pytest shows the test's line, not this module's frames


class TimedStore:
    """Gives up on calls to the ``store`` of the cluster ``name`` after ``timeout`` seconds, and on writes sooner.

    Any other error than `StoreUnavailable` is a mistake in the test.
    """

    def __init__(self, name: str, store: FunctionStore | DatabaseStore, timeout: float) -> None:
        self.name = name
        self.store = store
        self.timeout = timeout
        self.write_timeout = min(WRITE_TIMEOUT, timeout)
        self._running: set[Future[Any]] = set()

    def write(self, seq: int, payload: bytes, timeout: float | None = None) -> WriteOutcome:
        return self.call(partial(self.store.write, seq, payload), timeout or self.write_timeout)

    def read(self, timeout: float | None = None) -> list[Record]:
        return self.call(self.store.read, timeout)

    def call[T](self, function: Callable[[], T], timeout: float | None = None) -> T:
        """Returns or raises what the function does."""
        future: Future[T] = user_functions.start(function)
        self._running.add(future)
        future.add_done_callback(self._running.discard)

        seconds = timeout or self.timeout
        if not wait([future], seconds).done:
            raise StoreUnavailable(f"no response within {seconds:g} s")

        # `result` would add its own frames to the traceback.
        raised = future.exception()
        if raised is not None:
            raise raised
        return future.result()

    def await_running(self) -> None:
        """Waits for the calls that were given up on, so that they do not run into the next test."""
        wait(self._running.copy(), self.write_timeout)
