"""Reports the errors of a nightly run itself, such as a full disk, to the terminal and to its receivers."""

from __future__ import annotations

import os
import signal
from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager, suppress
from dataclasses import dataclass, field
from typing import TYPE_CHECKING

from pytest_k8sha.core.errors import EnvironmentFailure, describe
from pytest_k8sha.core.notifications.delivery import Notification, send, with_index

if TYPE_CHECKING:
    from pytest_k8sha.core.notifications.receivers import Receiver
    from pytest_k8sha.core.notifications.safe_text import SafeText
    from pytest_k8sha.nightly.night_index import NightIndex


@dataclass
class Failures:
    """Collects and reports the errors of a nightly run.

    ``errors`` are those after which the run went on. ``note`` prints a line. An error can quote a server or a program,
    so only the terminal gets all of it, and ``errors`` has what ``safe`` keeps.
    """

    receivers: Sequence[Receiver]
    note: Callable[[str], None]
    safe: SafeText
    errors: list[str] = field(default_factory=list)
    index: NightIndex | None = field(default=None, kw_only=True)
    _printed: set[str] = field(default_factory=set, init=False)

    @contextmanager
    def collected(self) -> Iterator[None]:
        """Keeps a failure of the disk or the network within the block from ending the run."""
        try:
            yield
        except (EnvironmentFailure, OSError) as error:
            self.add(describe(error))

    def add(self, *messages: str) -> None:
        """Collects and prints errors, each of them once."""
        for message in messages:
            if message not in self._printed:
                self._printed.add(message)
                self.errors.append(self.safe(message))
                self.show(f"k8sha: {message}")

    @contextmanager
    def notified(self) -> Iterator[None]:
        """Sends a notification if an error or SIGTERM ends the block."""

        def terminated(number: int, _: object) -> None:
            self.notify("it was terminated by SIGTERM, for example at the deadline of its job")
            os._exit(128 + number)  # the watchdogs end the checks

        previous = None
        with suppress(ValueError):  # only the main thread can handle signals
            previous = signal.signal(signal.SIGTERM, terminated)

        try:
            yield
        except Exception as error:
            self.notify(describe(error))
            raise
        finally:
            if previous is not None:
                signal.signal(signal.SIGTERM, previous)

    def notify(self, *causes: str) -> None:
        """Tells the receivers that the run failed, with these causes and the collected errors."""
        text = "\n".join(dict.fromkeys([*map(self.safe, causes), *self.errors]))
        message = Notification("abort", "k8sha: the nightly run failed", text)
        head = self.index.head if self.index else None
        for delivery in send(self.receivers, with_index(message, head)):
            self.show(str(delivery))

    def show(self, line: str) -> None:
        with suppress(OSError):  # the log may be on the full disk too
            self.note(line)
