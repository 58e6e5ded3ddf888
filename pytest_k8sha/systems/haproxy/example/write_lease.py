"""The write lease of a member of the example service, and the barrier that every write passes."""

from __future__ import annotations

import json
import threading
from collections.abc import Iterator
from contextlib import contextmanager
from typing import TYPE_CHECKING

from pytest_k8sha.core import clock
from pytest_k8sha.core.network import http_request

if TYPE_CHECKING:
    from pytest_k8sha.systems.haproxy.example.settings import Settings


class WriteLease:
    """The right to write. It expires by itself, even if this member is unreachable."""

    def __init__(self, settings: Settings) -> None:
        self._settings = settings
        self._lock = threading.Lock()
        self._peers_in_sync = False
        self._nonce = ""
        """The nonce of the arbiter's latest response. The next request returns it, which exposes delayed requests."""
        self.term = 0
        self.until = 0.0
        self.alone = False
        """The arbiter knows that the other members may be out of sync."""

    def held(self) -> int:
        """Returns the term in which this member may write now; 0 if it may not."""
        return self.term if clock.now() < self.until else 0

    def renew(self, *, level: bool | None = None) -> bool:
        """Acquires or renews the lease, and reports whether the others are in sync (``level``; None keeps the last
        value). Returns true if the lease was granted, so the arbiter has the report."""
        with self._lock:
            self._peers_in_sync = self._peers_in_sync if level is None else level
            if self._peers_in_sync:
                self.alone = False  # from the moment when the arbiter may receive the report

            started = clock.now()
            request = {
                "member": self._settings.member,
                "term": self.term,
                "level": list(self._settings.peers) if self._peers_in_sync else [],
                "word": self._nonce,
            }
            url = f"{self._settings.arbiter}/lease"
            timeout = self._settings.timeout
            headers = self._settings.headers
            try:
                reply = http_request.ask(
                    "POST", url, json.dumps(request).encode(), timeout=timeout, headers=headers
                )
                lease = json.loads(reply.body)
            except OSError, ValueError:
                return False  # the current lease lasts until it expires

            if reply.status != 200:
                self.until = min(self.until, clock.now())
                return False

            self._nonce = lease["word"]
            if lease["term"] != self.term:
                # Each term starts with no member in sync.
                self.term = lease["term"]
                self._peers_in_sync = False

            self.alone = not self._peers_in_sync
            # Counted from the request: the arbiter counts from its response, which is later.
            self.until = started + lease["seconds"]
            return True

    def end(self) -> None:
        """Gives up the lease before it expires."""
        with self._lock:
            self.until = min(self.until, clock.now())


class WriteBarrier:
    """Lets writes pass concurrently. Closing it blocks new writes, and waits for those in progress."""

    def __init__(self) -> None:
        self._change = threading.Condition()
        self._inside = 0
        self._closed = False

    @contextmanager
    def through(self) -> Iterator[None]:
        """Surrounds one write. Waits while the barrier is closed."""
        with self._change:
            self._change.wait_for(lambda: not self._closed)
            self._inside += 1

        try:
            yield
        finally:
            with self._change:
                self._inside -= 1
                self._change.notify_all()

    @contextmanager
    def closed(self) -> Iterator[None]:
        """Runs a block while no write is in progress."""
        with self._change:
            self._change.wait_for(lambda: not self._closed)
            self._closed = True
            self._change.wait_for(lambda: not self._inside)

        try:
            yield
        finally:
            with self._change:
                self._closed = False
                self._change.notify_all()
