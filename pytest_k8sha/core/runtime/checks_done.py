"""Lets pytest tell the command that started it that all checks are in the record, and only patches remain.

The two share a pair of sockets. pytest sends a byte, and waits until the command has printed the list and ended the
connection, so that their output does not mix.
"""

from __future__ import annotations

import os
import socket
from collections.abc import Callable
from contextlib import suppress

VARIABLE = "PYTEST_K8SHA_CHECKS_DONE"
"""The environment variable with the file descriptor of pytest's socket."""
_TIMEOUT = 60.0
"""Seconds after which pytest continues anyway, since a pager can block the command's output."""


class Listener:
    """The command's side. pytest must inherit `descriptor`, and find it in `VARIABLE`."""

    def __init__(self) -> None:
        self._own, self._of_pytest = socket.socketpair()
        self.descriptor = self._of_pytest.fileno()

    def wait(self, action: Callable[[], None]) -> None:
        """Calls ``action`` when the checks are done, or returns when pytest ends. Call it after pytest has started."""
        self._of_pytest.close()  # otherwise the end of pytest would not close the connection
        with self._own:
            if self._own.recv(1):
                action()

    def close(self) -> None:
        self._own.close()
        self._of_pytest.close()


def has_listener() -> bool:
    return VARIABLE in os.environ


def announce() -> None:
    """Tells the listener that the checks are done, and waits for its action."""
    descriptor = int(os.environ.pop(VARIABLE))
    with suppress(OSError), socket.socket(fileno=descriptor) as connection:
        connection.settimeout(_TIMEOUT)
        connection.sendall(b"\n")
        connection.recv(1)
