"""Decodes and encodes the headers of HTTP/2 (HPACK, RFC 7541)."""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import dataclass
from typing import TYPE_CHECKING

import hpack

from pytest_k8sha.experiments.calls.agent.peer import ProtocolError

if TYPE_CHECKING:
    from pytest_k8sha.experiments.calls.agent.http2 import Frame

Header = tuple[bytes, bytes]

_MAX_SIZE = 16 * 1024 * 1024
"""Limits the dynamic table and each header list. The peers enforce their own limits, which are far lower."""


@dataclass(frozen=True)
class DecodedFrame:
    """A frame and its headers. Only HEADERS and PUSH_PROMISE frames have any."""

    frame: Frame
    headers: tuple[Header, ...] = ()

    def header(self, name: str) -> str:
        """Returns the first value of a header, such as ``:path``, or an empty string."""
        encoded_name = name.encode()
        for key, value in self.headers:
            if key == encoded_name:
                return value.decode("latin-1")
        return ""


class Decoder:
    """Follows the dynamic table of one sender. It must get all frames of that sender, in order."""

    def __init__(self) -> None:
        self._decoder = hpack.Decoder(max_header_list_size=_MAX_SIZE)
        # A sender announces each new size of its table in a header block, so SETTINGS frames need not be read.
        self._decoder.max_allowed_table_size = _MAX_SIZE

    def decode(self, frame: Frame) -> DecodedFrame:
        if not frame.has_header_block:
            return DecodedFrame(frame)

        try:
            headers = self._decoder.decode(frame.header_block(), raw=True)
        except hpack.HPACKError as error:
            # hpack's message can quote the headers, which may hold credentials.
            raise ProtocolError(f"cannot decode the headers on stream {frame.stream}") from error

        return DecodedFrame(frame, tuple((name, value) for name, value in headers))


def encode(headers: Iterable[Header]) -> bytes:
    """Returns a header block that is valid whatever the receiver has got before.

    The block sets the size of the dynamic table to 0, which also satisfies every SETTINGS_HEADER_TABLE_SIZE. The
    receiver then cannot decode the blocks of the original sender any more, so all later ones must be encoded here too.
    """
    encoder = hpack.Encoder()
    encoder.header_table_size = 0
    literals = [hpack.NeverIndexedHeaderTuple(name, value) for name, value in headers]
    return encoder.encode(literals, huffman=False)
