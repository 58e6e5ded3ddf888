"""Reads one etcd member during a drill. A member that does not respond makes the drill inconclusive."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import contextmanager
from typing import Any

from pytest_k8sha.clusters.kube.etcd import Etcd, EtcdAccess, KeyValue, WatchEnd
from pytest_k8sha.extension import Impact, Inconclusive, RequestError

TIMEOUT = 10.0


class MemberGone(Inconclusive):
    """A member did not respond, so its content is unknown. Retryable while the member starts."""

    retryable = True


class Gateway:
    """Reads one member. Every method raises `MemberGone` when no usable answer comes."""

    def __init__(self, etcd: Etcd, member: int = 0) -> None:
        self.etcd = etcd
        self._member = member
        self.name = etcd.urls[member]

    @classmethod
    def all_of(cls, access: EtcdAccess) -> list[Gateway]:
        etcd = Etcd(access, Impact.OBSERVE)
        return [cls(etcd, member) for member in range(len(etcd))]

    @property
    def revision(self) -> int:
        return int(self.status()["header"]["revision"])

    def status(self) -> dict[str, Any]:
        """Returns the version, size, leader and latest revision, with etcd's field names."""
        with self._answers():
            return self.etcd.ask(self._member, "/v3/maintenance/status", timeout=TIMEOUT)

    def content(self, revision: int = 0) -> dict[bytes, KeyValue]:
        """See `Etcd.content`."""
        with self._answers():
            return self.etcd.content(self._member, revision)

    def watch(self, start: int, *, timeout: float, events: int = 1) -> WatchEnd:
        """See `Etcd.watch`."""
        with self._answers():
            return self.etcd.watch(self._member, start, timeout=timeout, events=events)

    @contextmanager
    def _answers(self) -> Iterator[None]:
        try:
            yield
        except RequestError as error:
            raise MemberGone(f"etcd {self.name} returned no usable response: {error}") from error
