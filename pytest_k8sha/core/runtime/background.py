"""Runs a function in a thread while its caller does other work."""

from __future__ import annotations

import threading
from collections.abc import Callable
from concurrent.futures import CancelledError, Future
from contextlib import suppress
from typing import TYPE_CHECKING

from pytest_k8sha.core import wait

if TYPE_CHECKING:
    from pytest_k8sha.core.clock import Deadline


class BackgroundTask:
    """Starts ``function`` in a thread. Each of its waits must have a deadline, since `result` has none."""

    def __init__(self, function: Callable[[], object], name: str) -> None:
        self._cancelled = threading.Event()
        self._future: Future[None] = Future()
        threading.Thread(target=self._run, args=(function,), name=name, daemon=True).start()

    def result(self) -> None:
        """Waits until the function has ended, and raises its error."""
        self._future.result()

    def cancel(self) -> None:
        """Makes the function's next wait raise ``CancelledError``, and waits until the function has ended."""
        self._cancelled.set()
        with suppress(Exception):
            self.result()

    def _run(self, function: Callable[[], object]) -> None:
        wait.LISTENER.set(self._raise_if_cancelled)
        try:
            function()
        except BaseException as error:  # noqa: BLE001 - `result` raises it
            self._future.set_exception(error)
        else:
            self._future.set_result(None)

    def _raise_if_cancelled(self, _condition: str, _deadline: Deadline) -> None:
        if self._cancelled.is_set():
            raise CancelledError
