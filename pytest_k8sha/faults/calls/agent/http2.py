"""The frames of HTTP/2 (RFC 9113), which gRPC uses. Headers are not decoded."""

from __future__ import annotations

import re
from collections.abc import AsyncIterator
from dataclasses import dataclass
from typing import TYPE_CHECKING

if TYPE_CHECKING:
    import asyncio

PREFACE = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n"
DATA, HEADERS, RST_STREAM, PUSH_PROMISE, WINDOW_UPDATE, CONTINUATION = 0, 1, 3, 5, 8, 9
_END_STREAM, _END_HEADERS, _CANCEL, _HEAD = 1, 4, 8, 9


@dataclass(frozen=True)
class Frame:
    """A frame with its CONTINUATION frames, between which nothing may be sent."""

    raw: bytes

    @property
    def type(self) -> int:
        return self.raw[3]

    @property
    def ends_stream(self) -> bool:
        return bool(self.raw[4] & _END_STREAM)

    @property
    def stream(self) -> int:
        return int.from_bytes(self.raw[5:_HEAD], "big") & 0x7FFFFFFF


def is_settings(data: bytes) -> bool:
    return bool(re.match(rb"(?s)\0\0.\x04\0{5}", data)) and data[2] % 6 == 0


async def frames(reader: asyncio.StreamReader, start: bytes) -> AsyncIterator[Frame]:
    """Yields the frames of a connection from which ``start`` has already been read."""
    buffer, end = bytearray(start), 0
    while True:
        head = buffer[end : end + _HEAD]
        if len(head) == _HEAD and len(buffer) >= (following := end + _HEAD + int.from_bytes(head[:3], "big")):
            end = following
            if head[3] not in {HEADERS, PUSH_PROMISE, CONTINUATION} or head[4] & _END_HEADERS:
                yield Frame(bytes(buffer[:end]))
                del buffer[:end]
                end = 0
        elif data := await reader.read(65536):
            buffer += data
        else:
            return


def _frame(kind: int, flags: int, stream: int, payload: bytes) -> Frame:
    return Frame(len(payload).to_bytes(3, "big") + bytes([kind, flags]) + stream.to_bytes(4, "big") + payload)


def cancel(stream: int) -> Frame:
    return _frame(RST_STREAM, 0, stream, _CANCEL.to_bytes(4, "big"))


def window_update(dropped: Frame) -> bytes:
    """Gives the sender of a DATA frame its share of the connection's window back."""
    size = len(dropped.raw) - _HEAD
    return _frame(WINDOW_UPDATE, 0, 0, size.to_bytes(4, "big")).raw if size else b""


def error(stream: int, status: int, grpc_status: int) -> Frame:
    """Returns a response that is an error to both HTTP and gRPC clients. Its fields are literals that leave the
    client's compression table as it is (RFC 7541, 6.2.2)."""
    fields = {":status": status, "content-type": "application/grpc", "grpc-status": grpc_status}
    block = "".join(f"\0{len(name):c}{name}{len(str(value)):c}{value}" for name, value in fields.items())
    return _frame(HEADERS, _END_STREAM | _END_HEADERS, stream, block.encode())
