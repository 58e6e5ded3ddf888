"""Sends one HTTP/2 request on its own connection (RFC 9113), and never retries it."""

from __future__ import annotations

import asyncio
import struct
from dataclasses import dataclass, field
from typing import TYPE_CHECKING

from pytest_k8sha.experiments.calls.agent import http2
from pytest_k8sha.experiments.calls.agent.headers import Decoder, Header, encode
from pytest_k8sha.experiments.calls.agent.peer import Peer, ProtocolError, Socket
from pytest_k8sha.experiments.probes.clients.protocols import LONGEST, Address, connect

if TYPE_CHECKING:
    import ssl

# Frame types, and their flag.
_SETTINGS = 0x4
_PING = 0x6
_ACK = 0x1

# Settings.
_ENABLE_PUSH = 0x2
_INITIAL_WINDOW_SIZE = 0x4

_FRAME_HEADER_SIZE = 9
_STREAM = 1
_WINDOW = 1 << 30
"""So large that a response never waits for flow control."""


@dataclass
class Response:
    """``headers`` includes the trailers. ``body`` is truncated after about `LONGEST` bytes."""

    headers: dict[bytes, bytes] = field(default_factory=dict)
    body: bytearray = field(default_factory=bytearray)


def serialize(headers: list[Header], body: bytes) -> bytes:
    """Returns the start of a connection with one request, whose body must fit into one frame."""
    settings = struct.pack("!HIHI", _ENABLE_PUSH, 0, _INITIAL_WINDOW_SIZE, _WINDOW)
    parts = [
        http2.PREFACE,
        _frame(_SETTINGS, 0, 0, settings),
        http2.window_update(0, _WINDOW),
        http2.header_frame(http2.HEADERS, 0, _STREAM, encode(headers)).raw,
        _frame(http2.DATA, http2.END_STREAM, _STREAM, body),
    ]
    return b"".join(parts)


async def send(address: Address, request: bytes, tls: ssl.SSLContext | None) -> Response:
    """Sends the result of `serialize`. Raises `OSError` unless the server completes its response."""
    reader = asyncio.StreamReader()
    transport, protocol = await connect(address, lambda: asyncio.StreamReaderProtocol(reader), tls)
    writer = asyncio.StreamWriter(transport, protocol, reader, asyncio.get_running_loop())

    async def connected() -> Socket:
        return reader, writer

    try:
        transport.write(request)
        return await _receive(Peer(connected), transport)
    finally:
        transport.abort()


async def _receive(server: Peer, transport: asyncio.Transport) -> Response:
    while len(server.buffer) < _FRAME_HEADER_SIZE:
        if not await server.receive():
            raise ConnectionResetError("closed without an answer")

    if not http2.is_settings(bytes(server.buffer)):
        raise ProtocolError("the server does not use HTTP/2")

    response = Response()
    decoder = Decoder()
    async for frame in http2.frames(server):
        if frame.stream != _STREAM:
            _handle_connection_frame(frame, transport)
            continue
        if frame.type == http2.RST_STREAM:
            raise ConnectionResetError("the server reset the stream")

        response.headers.update(decoder.decode(frame).headers)
        if frame.type == http2.DATA and len(response.body) < LONGEST:
            response.body += _payload(frame)
        if frame.ends_stream:
            return response

    raise ConnectionResetError("closed before the end of the response")


def _handle_connection_frame(frame: http2.Frame, transport: asyncio.Transport) -> None:
    if frame.flags & _ACK:
        return

    if frame.type == _SETTINGS:
        transport.write(_frame(_SETTINGS, _ACK, 0, b""))
    elif frame.type == _PING:
        transport.write(_frame(_PING, _ACK, 0, _payload(frame)))
    elif frame.type == http2.GOAWAY:
        # A server that shuts down gracefully still answers the streams up to this one.
        last_stream = frame.first_number
        if last_stream < _STREAM:
            raise ConnectionResetError("the server refused the request with GOAWAY")


def _frame(frame_type: int, flags: int, stream: int, payload: bytes) -> bytes:
    length = len(payload).to_bytes(3, "big")
    return length + struct.pack("!BBI", frame_type, flags, stream) + payload


def _payload(frame: http2.Frame) -> bytes:
    """Returns a frame's payload without its padding."""
    payload = frame.raw[_FRAME_HEADER_SIZE:]
    if payload and frame.flags & http2.PADDED:
        return payload[1 : len(payload) - payload[0]]
    return payload
