"""Caches one credential for all threads until it expires or the server responds with 401."""

from __future__ import annotations

import threading
from collections.abc import Callable
from dataclasses import dataclass, field
from math import inf

from pytest_k8sha.core import clock
from pytest_k8sha.core.errors import EnvironmentFailure

_MARGIN = 10.0
"""Seconds before its expiry at which a credential is renewed, to allow for the latency of a request."""


@dataclass(frozen=True)
class Credential:
    """The credentials of a request: an ``Authorization`` header, a certificate with its key (PEM), or both. ``expires``
    is in seconds since the epoch."""

    authorization: str = field(default="", repr=False)
    certificate: str = field(default="", repr=False)
    key: str = field(default="", repr=False)
    expires: float = inf


class CredentialSource:
    """Shares one credential among all threads, and fetches a new one when it expires or is rejected."""

    def __init__(self, fetch: Callable[[], Credential]) -> None:
        self._fetch = fetch
        self._lock = threading.Lock()
        self._current: Credential | None = None
        self._renewal = -inf
        self._failure: EnvironmentFailure | None = None
        self._failed = -inf

    def credential(self) -> Credential:
        """Returns the current credential, and fetches one if necessary.

        Raises `EnvironmentFailure` if the fetch fails, also in the threads that waited for that
        fetch.
        """
        requested_at = clock.now()
        with self._lock:  # a plugin may prompt the user, so it is not started twice
            if self._failure and requested_at < self._failed:
                raise self._failure
            if self._current is None or clock.epoch() >= self._renewal:
                self._current = self._failure = None
                try:
                    self._current = self._fetch()
                except EnvironmentFailure as error:
                    self._failure, self._failed = error, clock.now()
                    raise

                left = self._current.expires - clock.epoch()
                self._renewal = self._current.expires - max(0.0, min(_MARGIN, left / 5))
            return self._current

    def reject(self, credential: Credential) -> None:
        """Discards a credential after a 401, so that the next request fetches a new one."""
        with self._lock:
            if self._current is credential:
                self._current = None


@dataclass(frozen=True)
class ContextCredentials:
    """The credentials of one context, whose source may be shared. Errors name the context."""

    context: str
    source: CredentialSource

    def credential(self) -> Credential:
        """Returns the current credential. Raises `EnvironmentFailure`."""
        try:
            return self.source.credential()
        except EnvironmentFailure as error:
            raise unusable(self.context, error.problem, error.remedy) from error

    def reject(self, credential: Credential) -> None:
        self.source.reject(credential)


def unusable(context: str, problem: str, remedy: str | None = None) -> EnvironmentFailure:
    return EnvironmentFailure(
        f"the credentials of context {context} cannot be used: {problem}", remedy=remedy
    )
