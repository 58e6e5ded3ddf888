"""How the outputs of a command are gathered, frame by frame."""

from __future__ import annotations

import json
from typing import Any

import pytest

from pytest_k8sha.clusters.kube.streaming import execute
from pytest_k8sha.clusters.kube.streaming.exec_session import CommandEnded, ExecSession
from pytest_k8sha.core import clock
from pytest_k8sha.core.errors import TransportError

OUT, ERR, STATUS = 1, 2, execute.ERROR_CHANNEL
DONE = json.dumps({"status": "Success"}).encode()


class Connection:
    """A WebSocket that takes in every frame that has come, and the end of the connection, at each look. ``arrivals``
    are the frames by look."""

    def __init__(self, arrivals: list[list[tuple[int, bytes]]]) -> None:
        self._arrivals = arrivals
        self._kept: dict[int, bytes] = {}

    def is_open(self) -> bool:
        return bool(self._arrivals)

    def write_stdin(self, text: bytes) -> None:
        assert text

    def update(self, timeout: float = 0) -> None:  # noqa: ARG002 - as the library has it
        for channel, data in self._arrivals.pop(0) if self._arrivals else []:
            self._kept[channel] = self._kept.get(channel, b"") + data

    def take(self, channel: int) -> bytes:
        return self._kept.pop(channel, b"")


def listened(*arrivals: list[tuple[int, bytes]]) -> tuple[bytes, bytes, bytes]:
    socket: Any = Connection(list(arrivals))
    return execute._listen(socket, clock.Deadline(5), "cat", "/exec")


@pytest.mark.parametrize("looks", range(6))
def test_the_status_counts_whenever_it_comes(looks: int) -> None:
    """With the end of the connection right behind it, at whichever look: nothing that was sent is lost."""
    found = listened([(OUT, b"a")], *[[] for _ in range(looks)], [(OUT, b"b"), (STATUS, DONE)])
    assert found == (b"ab", b"", DONE)


def test_an_end_without_a_status_is_no_answer() -> None:
    """Output alone does not say how the command ended."""
    out, _, status = listened([(OUT, b"half")], [(ERR, b"")])
    assert (out, status) == (b"half", b"")
    with pytest.raises(TransportError, match="without the status"):
        execute.exit_code(status, "/exec")


@pytest.mark.parametrize("looks", range(6))
def test_a_conversation_tells_how_its_command_ended(
    looks: int, monkeypatch: pytest.MonkeyPatch
) -> None:
    """One that ends instead of answering is no broken connection: its exit code and last words are told."""
    socket = Connection(
        [[], *[[] for _ in range(looks)], [(ERR, b"no such table"), (STATUS, DONE)]]
    )
    monkeypatch.setattr(
        "pytest_k8sha.clusters.kube.streaming.exec_session.connect",
        lambda *_, **__: (socket, "/exec"),
    )
    talk = ExecSession(None, "pod", "space", ["psql"])  # type: ignore[arg-type]
    with pytest.raises(CommandEnded, match="no such table"):
        talk.ask(b"select", b"done", 5)
