"""Forwards termination signals to a program that runs on this process's terminal."""

from __future__ import annotations

import os
import signal
import threading
from collections.abc import Callable
from pathlib import Path
from typing import Any, Self

from pytest_k8sha.core.runtime.signals import ENDS


class SignalForwarder:
    """Handles SIGINT, SIGTERM and SIGHUP during its block, unless they are ignored.

    Signals wait until `forward_to` names the program. For a SIGINT that may not have reached the program, it gets a
    SIGTERM after ``delay`` seconds: a second SIGINT could interrupt its teardown.
    """

    def __init__(self, delay: float) -> None:
        self.interrupted = False
        self._delay = delay
        self._send: Callable[[int], object] | None = None
        self._pending: list[int] = []
        self._earlier_handlers: dict[int, Any] = {}

    def __enter__(self) -> Self:
        for number in (signal.SIGINT, *ENDS):
            if signal.getsignal(number) is not signal.SIG_IGN:
                self._earlier_handlers[number] = signal.signal(number, self._handle)
        return self

    def __exit__(self, *_: object) -> None:
        for number, handler in self._earlier_handlers.items():
            signal.signal(number, handler)

        # No program received these, so they are meant for this process.
        for number in self._pending:
            signal.raise_signal(number)

    def forward_to(self, send: Callable[[int], object]) -> None:
        """Sends the signals that have arrived so far to the program, and all later ones."""
        self._send = send
        while self._pending:
            self._forward(send, self._pending.pop(0))

    def _handle(self, number: int, _: object) -> None:
        self.interrupted = True
        if self._send is None:
            self._pending.append(number)
        elif number != signal.SIGINT or not _in_foreground():
            self._forward(self._send, number)

    def _forward(self, send: Callable[[int], object], number: int) -> None:
        if number != signal.SIGINT:
            send(number)
            return

        timer = threading.Timer(self._delay, send, [signal.SIGTERM])
        timer.daemon = True
        timer.start()


def _in_foreground() -> bool:
    """Whether a Ctrl-C at this process's terminal reaches it, and with it each program that it has started."""
    try:
        with Path("/dev/tty").open() as terminal:
            return os.tcgetpgrp(terminal.fileno()) == os.getpgrp()
    except OSError:
        return False
