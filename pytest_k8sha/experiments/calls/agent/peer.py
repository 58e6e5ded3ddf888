"""The proxy's socket to a client or a server."""

from __future__ import annotations

import asyncio
import socket
import struct
from collections.abc import Awaitable, Callable
from contextlib import suppress

Socket = tuple[asyncio.StreamReader, asyncio.StreamWriter]
Connect = Callable[[], Awaitable[Socket]]

_CHUNK = 256 * 1024
_MAX_LINE = 1024 * 1024


class ProtocolError(OSError):
    """A peer sent data that cannot be parsed. The connection is then reset."""


class Peer:
    """Connects in the background, and lets a parser look at data before it takes it."""

    def __init__(self, connect: Connect) -> None:
        self.buffer = bytearray()
        """The data that was received and not yet read."""
        self._connect = connect
        self._unsent = bytearray()
        self._writer: asyncio.StreamWriter | None = None
        self._is_shut_down = False
        self._opening = asyncio.create_task(self._open())

    async def _open(self) -> Socket:
        reader, self._writer = await self._connect()
        return reader, self._writer

    async def _socket(self) -> Socket:
        # A cancelled read must not cancel the attempt to connect.
        return await asyncio.shield(self._opening)

    @property
    def has_connected(self) -> bool:
        return self._writer is not None

    def reconnect(self) -> None:
        self.close()
        self.buffer.clear()
        self._writer = None
        self._opening = asyncio.create_task(self._open())

    async def receive(self) -> bool:
        """Waits for more data in `buffer`. Returns False if the peer has closed instead."""
        reader, _ = await self._socket()
        data = await reader.read(_CHUNK)
        self.buffer += data
        return bool(data)

    async def has_data(self) -> bool:
        """Waits until there is something to read. Returns False if the peer has closed instead."""
        return bool(self.buffer) or await self.receive()

    async def read(self, limit: int = _CHUNK) -> bytes:
        """Returns up to ``limit`` bytes, or none if the peer has closed."""
        await self.has_data()
        data = bytes(self.buffer[:limit])
        del self.buffer[:limit]
        return data

    async def read_line(self) -> bytes:
        """Returns a line with its end, or what is left if the peer has closed."""
        while b"\n" not in self.buffer:
            if len(self.buffer) > _MAX_LINE:
                raise ProtocolError("a line is too long")
            if not await self.receive():
                return await self.read()
        return await self.read(self.buffer.index(b"\n") + 1)

    def write(self, data: bytes) -> None:
        """Sends data once the running task waits, so that what arrived in one packet leaves in one."""
        if self._is_shut_down:
            return
        if not self._unsent:
            asyncio.get_running_loop().call_soon(self._flush)
        self._unsent += data

    def _flush(self) -> None:
        if self._writer and self._unsent:
            self._writer.write(bytes(self._unsent))
            self._unsent.clear()

    async def drain(self) -> None:
        """Waits until the peer is connected, and can take more data."""
        _, writer = await self._socket()
        await writer.drain()

    async def send(self, data: bytes) -> None:
        await self.drain()
        self.write(data)

    async def shut_down(self) -> None:
        """Tells the peer that no more data follows. It can still send."""
        _, writer = await self._socket()
        self._flush()
        self._is_shut_down = True
        writer.write_eof()

    def reset(self) -> None:
        if self._writer:
            with suppress(OSError):  # already closed
                connection = self._writer.get_extra_info("socket")
                connection.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))
        self.close()

    def close(self) -> None:
        self._opening.cancel()
        self._flush()
        if self._writer:
            self._writer.close()
