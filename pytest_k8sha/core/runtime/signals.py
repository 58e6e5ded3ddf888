"""Handles Ctrl-C, SIGTERM and a closed terminal. The teardown runs before the process exits."""

from __future__ import annotations

import atexit
import os
import signal
import threading
from contextlib import suppress
from typing import TYPE_CHECKING, Any, Self

from pytest_k8sha.core import clock

if TYPE_CHECKING:
    from types import FrameType, TracebackType

ENDS = (signal.SIGTERM, signal.SIGHUP)
"""The termination signals besides Ctrl-C: from a supervisor, and from a closed or disconnected terminal."""

_FORCE = (
    "\nk8sha: cleanup is in progress, and Ctrl-C does not interrupt it. "
    "`kill -9 {}` does; then run `k8sha recover`, or faults and clusters are left behind.\n"
)


LOADING = 5.0
"""The maximum seconds by which an import in progress delays an interruption, since an import may hang."""


class Interruption:
    """Raises the first termination signal as ``KeyboardInterrupt``. After that, or after `hold`, the teardown runs and
    further signals do not interrupt it.

    As a context manager it handles SIGINT, SIGTERM and SIGHUP.
    A caller of `install_handlers` must call `restore_handlers`.
    """

    def __init__(
        self, *, quiet: bool = False, repeats: bool = False, stopped: threading.Event | None = None
    ) -> None:
        """``quiet``: omit the hint on how to force an exit, because another process prints it. ``repeats``: until
        `hold`, every Ctrl-C interrupts, as tests and debuggers expect. ``stopped`` is set instead of interrupting, for
        code that polls it and exits by itself."""
        self.holds = False
        self._stopped = stopped
        self._quiet = quiet
        self._repeats = repeats
        self._owner = os.getpid()
        self._before: dict[int, Any] = {}
        self._import_deadline: clock.Deadline | None = None

    def install_handlers(self, *numbers: signal.Signals) -> None:
        """Installs the handler for these signals, except those that are ignored (`nohup`) or already have a handler.
        Raises ``ValueError`` outside of the main thread."""
        for number in numbers:
            before = signal.getsignal(number)
            if before in (signal.SIG_DFL, signal.default_int_handler):
                signal.signal(number, self._handle)
                self._before[number] = before

    def hold(self) -> None:
        """Marks the start of the teardown, which a first Ctrl-C does not interrupt."""
        self.holds = True
        self.install_handlers(signal.SIGINT)

    def restore_handlers(self) -> None:
        """Gives each signal the handler that it had before `install_handlers`."""
        while self._before:
            signal.signal(*self._before.popitem())

    def _handle(self, number: int, frame: FrameType | None) -> None:
        if os.getpid() != self._owner:  # a forked child has nothing to tear down
            raise SystemExit(128 + number)
        if not self.holds and self._stopped is not None:
            self.holds = True
            self._stopped.set()
            return

        if not self.holds:
            if self._is_importing(frame):  # send the signal again shortly
                threading.Timer(0.01, os.kill, (self._owner, number)).start()
                return
            self.holds = not (self._repeats and number == signal.SIGINT)
            raise KeyboardInterrupt(signal.Signals(number).name)

        if number == signal.SIGINT and not self._quiet:
            with suppress(OSError):  # bypass buffers and locks, which the interrupted code may hold
                os.write(2, _FORCE.format(self._owner).encode())

    def _is_importing(self, frame: FrameType | None) -> bool:
        """Whether a module is being imported. If interrupted then, Python drops a package but not all of its
        submodules, and can never import it again, not even for the teardown."""
        while frame and not frame.f_code.co_filename.startswith("<frozen importlib."):
            frame = frame.f_back

        if frame is None:
            self._import_deadline = None
            return False

        self._import_deadline = self._import_deadline or clock.Deadline(LOADING)
        return not self._import_deadline.passed

    def __enter__(self) -> Self:
        self.install_handlers(signal.SIGINT, *ENDS)
        return self

    def __exit__(
        self, kind: type[BaseException] | None, error: object, trace: TracebackType | None
    ) -> None:
        if kind is not KeyboardInterrupt:
            self.restore_handlers()
            return
        # Protect the final output and the exit code. Python removes handlers while it shuts down, but
        # leaves ignored signals ignored.
        for number in self._before:
            atexit.register(signal.signal, number, signal.SIG_IGN)


def held() -> bool:
    """Whether this process is in its teardown, so that the terminal must not signal the programs that the teardown
    needs."""
    owners = (
        getattr(signal.getsignal(number), "__self__", None) for number in (signal.SIGINT, *ENDS)
    )
    return any(isinstance(owner, Interruption) and owner.holds for owner in owners)
