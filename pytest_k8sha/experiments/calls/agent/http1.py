"""Finds where the messages of HTTP/1 start and end (RFC 9112), without changing them."""

from __future__ import annotations

import re
import sys
from collections.abc import AsyncIterator
from dataclasses import dataclass

from pytest_k8sha.experiments.calls.agent.peer import Peer, ProtocolError

# Empty lines may precede a message.
REQUEST_LINE = re.compile(rb"[\r\n]*([A-Z]{3,16}) (\S+) HTTP/1\.[01]\r?\n")
STATUS_LINE = re.compile(rb"[\r\n]*HTTP/1\.[01] ([1-9]\d\d)")

UNTIL_CLOSED = sys.maxsize
"""The length of a body that ends with its connection."""

_MAX_HEAD = 1024 * 1024
_END_OF_HEAD = re.compile(rb"[^\r\n]\r?\n\r?\n")
_PARTIAL_LINE = re.compile(rb"[\r\n]*([A-Z][^\n]*)?")
_CHUNK_SIZE = re.compile(rb"[0-9a-fA-F]+")


@dataclass(frozen=True)
class Head:
    """The start line and the headers of a message. ``fields`` are the method and target, or the status."""

    raw: bytes
    fields: tuple[str, ...]

    def header(self, name: str) -> str:
        """Returns the last value of a header in lower case, or an empty string."""
        text = self.raw.decode("latin-1").lower()
        values: list[str] = re.findall(rf"\n{name}:(.*)", text)
        return values[-1].strip() if values else ""


async def read_head(peer: Peer, start_line: re.Pattern[bytes]) -> Head | None:
    """Returns the head of the next message. If something else follows, leaves it unread."""
    while len(peer.buffer) < _MAX_HEAD:
        start = start_line.match(peer.buffer)
        end = _END_OF_HEAD.search(peer.buffer)
        if start and end:
            fields = tuple(field.decode(errors="replace") for field in start.groups())
            return Head(await peer.read(end.end()), fields)

        may_be_http = start or _PARTIAL_LINE.fullmatch(peer.buffer)
        if not may_be_http or not await peer.receive():
            break
    return None


def read_body(peer: Peer, head: Head, default_length: int = 0) -> AsyncIterator[bytes]:
    """Yields the body of a message as it arrives, with the framing of its chunks."""
    if head.header("transfer-encoding").endswith("chunked"):
        return _read_chunks(peer)

    length = re.match(r"[0-9]{1,19}", head.header("content-length"))
    return _read_bytes(peer, int(length[0]) if length else default_length)


async def _read_bytes(peer: Peer, remaining: int) -> AsyncIterator[bytes]:
    while remaining and (data := await peer.read(remaining)):
        remaining -= len(data)
        yield data


async def _read_chunks(peer: Peer) -> AsyncIterator[bytes]:
    while line := await peer.read_line():
        digits = _CHUNK_SIZE.match(line)
        if not digits:
            raise ProtocolError("a chunk does not start with its size")
        yield line

        size = int(digits[0], 16)
        if not size:
            break
        async for data in _read_bytes(peer, size):
            yield data
        yield await peer.read_line()

    # The trailers end with an empty line.
    while line := await peer.read_line():
        yield line
        if not line.strip():
            break
