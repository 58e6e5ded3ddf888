"""Calls to a store that may hang, as those to a lost cluster do."""

from __future__ import annotations

import threading
from collections.abc import Callable
from concurrent.futures import Future, wait
from typing import Any

from pytest_k8sha.experiments.writes.store import StoreUnavailable

__tracebackhide__ = True  # pytest shows the test's line, not this module's frames


WRITE_TIMEOUT = 10.0
"""Seconds after which a write counts as not acknowledged."""


class StoreCalls:
    """Runs each call in a daemon thread. Python would wait at exit for the threads of an executor."""

    def __init__(self) -> None:
        self._running: set[Future[Any]] = set()

    def call[T](self, function: Callable[[], T], timeout: float) -> T:
        """Returns or raises what the function does. Raises `StoreUnavailable` after ``timeout`` seconds."""
        future: Future[T] = Future()
        self._running.add(future)
        future.add_done_callback(self._running.discard)

        def run() -> None:
            try:
                future.set_result(function())
            except BaseException as error:  # noqa: BLE001 - the caller raises it
                future.set_exception(error)

        threading.Thread(target=run, daemon=True).start()
        if not wait([future], timeout).done:
            raise StoreUnavailable(f"no response within {timeout:g} s")

        # `result` would add its own frames to the traceback.
        raised = future.exception()
        if raised is not None:
            raise raised
        return future.result()

    def await_running(self, timeout: float) -> None:
        """Waits for the calls that were given up on, so that they do not run into the next test."""
        wait(self._running.copy(), timeout)
