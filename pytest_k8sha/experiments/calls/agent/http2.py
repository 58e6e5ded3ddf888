"""The frames of HTTP/2 (RFC 9113), which gRPC uses."""

from __future__ import annotations

import re
from collections.abc import AsyncIterator
from dataclasses import dataclass

from pytest_k8sha.experiments.calls.agent.peer import Peer, ProtocolError

PREFACE = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n"

# Frame types. PRIORITY_UPDATE is from RFC 9218.
DATA = 0x0
HEADERS = 0x1
PRIORITY_FRAME = 0x2
RST_STREAM = 0x3
PUSH_PROMISE = 0x5
GOAWAY = 0x7
WINDOW_UPDATE = 0x8
CONTINUATION = 0x9
PRIORITY_UPDATE = 0x10

# Flags.
END_STREAM = 0x1
END_HEADERS = 0x4
PADDED = 0x8
PRIORITY = 0x20

# Error codes.
INTERNAL_ERROR = 0x2
REFUSED_STREAM = 0x7
CANCEL = 0x8

INITIAL_WINDOW = 65_535
MAX_STREAM = 0x7FFFFFFF

_HEADER_SIZE = 9
_MAX_PAYLOAD = 16_384
"""The largest payload that every peer accepts, whatever its settings."""


@dataclass(frozen=True)
class Frame:
    """A frame with its CONTINUATION frames, between which nothing may be sent."""

    raw: bytes

    @property
    def type(self) -> int:
        return self.raw[3]

    @property
    def flags(self) -> int:
        return self.raw[4]

    @property
    def length(self) -> int:
        """The size of the payload, with its padding and without CONTINUATION frames."""
        return int.from_bytes(self.raw[:3], "big")

    @property
    def data_size(self) -> int:
        """The number of bytes that count for flow control."""
        return self.length if self.type == DATA else 0

    @property
    def is_message(self) -> bool:
        """Whether the frame is a part of a request or a response, and not a control frame."""
        return self.type in {HEADERS, DATA}

    @property
    def ends_stream(self) -> bool:
        return self.is_message and bool(self.flags & END_STREAM)

    @property
    def has_header_block(self) -> bool:
        return self.type in {HEADERS, PUSH_PROMISE}

    @property
    def stream(self) -> int:
        """The stream that the frame concerns, or 0 for the connection."""
        return _number(self.raw[5:_HEADER_SIZE])

    @property
    def first_number(self) -> int:
        """The credit of a WINDOW_UPDATE frame, or the last accepted stream of a GOAWAY frame."""
        return _number(self.raw[_HEADER_SIZE:])

    @property
    def promised_stream(self) -> int:
        """The stream that a PUSH_PROMISE frame opens."""
        prefix, _ = self._split_payload()
        return _number(prefix)

    def with_stream(self, stream: int) -> Frame:
        """Returns the same frame on another stream. It must have no header block."""
        return Frame(_serialize(self.type, self.flags, stream, self.raw[_HEADER_SIZE:]))

    def split_data(self, size: int) -> tuple[Frame, Frame]:
        """Splits a DATA frame without padding after ``size`` bytes."""
        payload = self.raw[_HEADER_SIZE:]
        first = _serialize(DATA, 0, self.stream, payload[:size])
        rest = _serialize(DATA, self.flags, self.stream, payload[size:])
        return Frame(first), Frame(rest)

    def header_block(self) -> bytes:
        """Returns the compressed headers of a HEADERS or PUSH_PROMISE frame and its CONTINUATION frames."""
        _, first_fragment = self._split_payload()
        fragments = [first_fragment]

        offset = _HEADER_SIZE + self.length
        while offset < len(self.raw):
            start = offset + _HEADER_SIZE
            offset = start + int.from_bytes(self.raw[offset : offset + 3], "big")
            fragments.append(self.raw[start:offset])

        return b"".join(fragments)

    def with_header_block(self, block: bytes, stream: int) -> Frame:
        """Returns a HEADERS or PUSH_PROMISE frame with other headers, and without padding and priority."""
        if self.type == PUSH_PROMISE:
            block = self.promised_stream.to_bytes(4, "big") + block
        return header_frame(self.type, self.flags & END_STREAM, stream, block)

    def _split_payload(self) -> tuple[bytes, bytes]:
        """Returns the priority or the promised stream, if there is one, and the first fragment of the header block."""
        payload = self.raw[_HEADER_SIZE : _HEADER_SIZE + self.length]

        if self.flags & PADDED:
            if not payload or payload[0] >= len(payload):
                raise ProtocolError(
                    f"the padding of a frame on stream {self.stream} exceeds its payload"
                )
            payload = payload[1 : len(payload) - payload[0]]

        prefix_size = 0
        if self.type == PUSH_PROMISE:
            prefix_size = 4
        elif self.flags & PRIORITY:
            prefix_size = 5

        return payload[:prefix_size], payload[prefix_size:]


def _number(data: bytes) -> int:
    """Returns the 31-bit number with which data starts."""
    return int.from_bytes(data[:4], "big") & MAX_STREAM


def is_settings(data: bytes) -> bool:
    """Whether data starts with a SETTINGS frame: type 4, no flags, stream 0, and 6 bytes for each setting."""
    return bool(re.match(rb"(?s)\0\0.\x04\0{5}", data)) and data[2] % 6 == 0


async def frames(peer: Peer) -> AsyncIterator[Frame]:
    """Yields the frames of a peer until it closes."""
    buffer = peer.buffer
    offset = 0  # not 0 while CONTINUATION frames are expected

    while True:
        header = buffer[offset : offset + _HEADER_SIZE]
        end = offset + _HEADER_SIZE + int.from_bytes(header[:3], "big")
        if len(buffer) < end:
            if not await peer.receive():
                return
            continue

        is_continued = (
            header[3] in {HEADERS, PUSH_PROMISE, CONTINUATION} and not header[4] & END_HEADERS
        )
        if is_continued:
            offset = end
            continue

        yield Frame(await peer.read(end))
        offset = 0


def _serialize(frame_type: int, flags: int, stream: int, payload: bytes) -> bytes:
    return (
        len(payload).to_bytes(3, "big")
        + bytes([frame_type, flags])
        + stream.to_bytes(4, "big")
        + payload
    )


def header_frame(frame_type: int, flags: int, stream: int, payload: bytes) -> Frame:
    """Returns a HEADERS or PUSH_PROMISE frame, with as many CONTINUATION frames as its payload needs."""
    raw = b""
    while len(payload) > _MAX_PAYLOAD:
        raw += _serialize(frame_type, flags, stream, payload[:_MAX_PAYLOAD])
        payload = payload[_MAX_PAYLOAD:]
        frame_type = CONTINUATION
        flags = 0

    return Frame(raw + _serialize(frame_type, flags | END_HEADERS, stream, payload))


def window_update(stream: int, size: int) -> bytes:
    """Returns a frame that lets the peer send ``size`` more bytes on a stream, or on the connection if that is 0."""
    if not size:  # such a frame would be a protocol error
        return b""
    return _serialize(WINDOW_UPDATE, 0, stream, size.to_bytes(4, "big"))


def reset(stream: int, error_code: int) -> bytes:
    """Returns a frame that ends a stream with an error."""
    return _serialize(RST_STREAM, 0, stream, error_code.to_bytes(4, "big"))
