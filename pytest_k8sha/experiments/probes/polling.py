"""A background thread for polling."""

from __future__ import annotations

import threading
from typing import Self


class Poller:
    """Calls `look` repeatedly in a background thread, until `end` is called or the ``with`` block ends."""

    def __init__(self, name: str) -> None:
        self._stopped = threading.Event()
        self._thread = threading.Thread(target=self._run, name=f"k8sha-{name}", daemon=True)

    def __enter__(self) -> Self:
        self._thread.start()
        return self

    def __exit__(self, *_: object) -> None:
        self.end()

    def end(self) -> None:
        self._stopped.set()
        self._thread.join(timeout=30.0)

    def look(self) -> float:
        """Polls once. Returns the seconds until the next poll."""
        raise NotImplementedError

    def _run(self) -> None:
        while not self._stopped.wait(self.look()):
            pass
