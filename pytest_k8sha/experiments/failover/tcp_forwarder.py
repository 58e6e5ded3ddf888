"""TCP forwarders that simulate a network, each of which can be cut in one direction or both."""

from __future__ import annotations

import asyncio
import threading
from collections.abc import Mapping
from contextlib import suppress
from functools import partial
from typing import Self

from pytest_k8sha.clusters.providers.local.links import LinkDirection, join

_TIMEOUT = 10.0


class TcpForwarder:
    """Forwards TCP connections on 127.0.0.1 during a ``with`` block, in a thread of its own.

    ``ends`` maps each link's name to its listening port and its target port.
    """

    def __init__(self, ends: Mapping[str, tuple[int, int]]) -> None:
        self._ends = dict(ends)
        self._loop = asyncio.new_event_loop()
        self._thread = threading.Thread(target=self._loop.run_forever, daemon=True)
        self._ways: dict[str, tuple[LinkDirection, LinkDirection]] = {}
        self._servers: list[asyncio.Server] = []
        self._tasks: set[asyncio.Task[None]] = set()

    def __enter__(self) -> Self:
        self._thread.start()
        asyncio.run_coroutine_threadsafe(self._open(), self._loop).result(_TIMEOUT)
        return self

    def __exit__(self, *_: object) -> None:
        asyncio.run_coroutine_threadsafe(self._close(), self._loop).result(_TIMEOUT)
        self._loop.call_soon_threadsafe(self._loop.stop)
        self._thread.join(_TIMEOUT)
        self._loop.close()

    def change(self, name: str, *, forward: bool, back: bool) -> None:
        """Opens or cuts each direction of a link. Data that were held up are delivered when it reopens."""
        for direction, is_open in zip(self._ways[name], (forward, back), strict=True):
            self._loop.call_soon_threadsafe(partial(direction.change, cut=not is_open))

    async def _open(self) -> None:
        for name, (port, _) in self._ends.items():
            self._ways[name] = LinkDirection(), LinkDirection()
            self._servers.append(
                await asyncio.start_server(partial(self._accept, name), "127.0.0.1", port)
            )

    async def _close(self) -> None:
        for server in self._servers:
            server.close()
        for task in self._tasks:
            task.cancel()
        await asyncio.gather(*self._tasks, return_exceptions=True)

    def _accept(
        self, name: str, reader: asyncio.StreamReader, writer: asyncio.StreamWriter
    ) -> None:
        task = asyncio.ensure_future(self._relay(name, reader, writer))
        self._tasks.add(task)
        task.add_done_callback(self._tasks.discard)

    async def _relay(
        self, name: str, reader: asyncio.StreamReader, writer: asyncio.StreamWriter
    ) -> None:
        directions = self._ways[name]
        forward, _ = directions
        _, target_port = self._ends[name]
        try:
            await forward.open.wait()
            with suppress(OSError):  # nothing listens: the client learns it by the reset
                await join(reader, writer, target_port, directions)
        finally:
            writer.transport.abort()
