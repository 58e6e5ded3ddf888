"""Runs a function in a thread while its caller does other work."""

from __future__ import annotations

import threading
from collections.abc import Callable
from concurrent.futures import CancelledError, Future
from typing import TYPE_CHECKING

from pytest_k8sha.core import wait
from pytest_k8sha.core.errors import K8shaError
from pytest_k8sha.core.runtime.unexpected_errors import log_unexpected

if TYPE_CHECKING:
    from pytest_k8sha.core.clock import Deadline


class BackgroundTask:
    """Starts ``function`` in a thread. Each of its waits must have a deadline, since `result` has none."""

    def __init__(self, function: Callable[[], object], name: str) -> None:
        self._name = name
        self._is_logged = False
        self._cancelled = threading.Event()
        self._future: Future[None] = Future()
        threading.Thread(target=self._run, args=(function,), name=name, daemon=True).start()

    def result(self) -> None:
        """Waits until the function has ended, and raises its error."""
        self._future.result()

    def join(self) -> None:
        """Waits until the function has ended, without raising its error. An unexpected error is logged once."""
        error = self._future.exception()
        if error is None or isinstance(error, (CancelledError, K8shaError)) or self._is_logged:
            return

        self._is_logged = True
        log_unexpected(f"the background task {self._name} failed", error)

    def cancel(self) -> None:
        """Makes the function's next wait raise ``CancelledError``, and waits until the function has ended."""
        self._cancelled.set()
        self.join()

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
