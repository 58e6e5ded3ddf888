"""A forwarded port: which connections are made again, and which must not be. The pod is a socket pair."""

from __future__ import annotations

import contextlib
import socket
from collections.abc import Iterator
from typing import Any, Self

import pytest

from pytest_k8sha.clusters.kube.streaming.forward import DATA, ERRORS
from pytest_k8sha.clusters.verbs.port_forward import HOST, PortForward
from pytest_k8sha.core.errors import Inconclusive


class Pod:
    """One connection to a pod, as `pytest_k8sha.clusters.kube.streaming.forward.Forward` has it: answers each message
    by ``answer``, after which the pod closes the connection."""

    def __init__(self, kind: int, answer: bytes) -> None:
        self._answer = (0, kind, answer)
        self._near, self._far = socket.socketpair()
        self._frames: list[tuple[int, int, bytes]] = []
        self.is_open = True
        self.received = b""
        if kind == ERRORS:
            self._reply()

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self._near.close()
        self._far.close()

    def fileno(self) -> int:
        return self._near.fileno()

    def write(self, _: int, data: bytes) -> None:
        self.received += data
        if self.received.endswith(b"\n"):
            self._reply()

    def read(self, _: float) -> list[tuple[int, int, bytes]]:
        frames, self._frames = self._frames, []
        return frames

    def _reply(self) -> None:
        self._frames, self.is_open = [self._answer], False
        self._far.send(b"!")


def asked(*pods: Any) -> tuple[bytes, list[Any]]:
    """What a caller gets who says hello, with these pods one after the other, and the pods that are left."""
    left: Iterator[Any] = iter(pods)

    def connect() -> Any:
        pod = next(left)
        if isinstance(pod, Exception):
            raise pod
        return pod

    with (
        PortForward(connect) as forwarded,
        socket.create_connection((HOST, forwarded.port), 10) as caller,
    ):
        caller.sendall(b"hello\n")
        answer = b""
        with contextlib.suppress(ConnectionResetError):
            while data := caller.recv(100):
                answer += data
    return answer, list(left)


def test_a_pod_that_does_not_listen_yet() -> None:
    """The connection waits for a pod, and for its program; what the caller has said is not lost."""
    refused = Pod(ERRORS, b"dial tcp4 127.0.0.1:8080: connect: connection refused")
    serving = Pod(DATA, b"welcome")
    assert asked(Inconclusive("no running pod"), refused, serving) == (b"welcome", [])
    assert serving.received == b"hello\n"


@pytest.mark.parametrize("error", [b"connection reset by peer", b"broken pipe"])
def test_nothing_is_said_twice(error: bytes) -> None:
    """A pod that ended in the middle may have done what it was asked: no other one gets it again."""
    with Pod(DATA, b"welcome") as other:
        assert asked(Pod(ERRORS, error), other) == (b"", [other])
