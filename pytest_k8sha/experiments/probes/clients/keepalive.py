"""HTTP over one persistent connection, to measure how a fault affects a connection that was already open."""

from __future__ import annotations

import asyncio
from collections import deque

from pytest_k8sha.clusters.kube.streaming.http_response import length
from pytest_k8sha.experiments.probes.clients.protocols import HttpClient, Result

ENDED = "the keep-alive connection was closed"


class PipelinedConnection(asyncio.Protocol):
    """One connection with pipelined requests. Responses arrive in order (RFC 9112, section 9.3.2), so the response to a
    request that timed out is not mistaken for the next one."""

    def __init__(self) -> None:
        self._data = bytearray()
        self._waiting: deque[asyncio.Future[bytes]] = deque()
        self._transport: asyncio.Transport | None = None
        self._ended = False

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        assert isinstance(transport, asyncio.Transport)  # noqa: S101 - create_connection makes no other
        self._transport = transport

    @property
    def idle(self) -> bool:
        """Whether the connection is open and no response is outstanding, even to a request that timed out."""
        return not (self._ended or self._waiting)

    def send(self, request: bytes) -> asyncio.Future[bytes]:
        """Returns a future of the response. Raises ConnectionResetError if the connection has closed."""
        if self._ended or self._transport is None:
            raise ConnectionResetError(ENDED)

        response: asyncio.Future[bytes] = asyncio.get_running_loop().create_future()
        self._waiting.append(response)
        self._transport.write(request)
        return response

    def data_received(self, data: bytes) -> None:
        self._data += data
        # Hand each complete response in the buffer to the oldest request. One that timed out is already done, and
        # its response is dropped.
        while self._waiting and 0 < (end := length(self._data)) <= len(self._data):
            response = self._waiting.popleft()
            if not response.done():
                response.set_result(bytes(self._data[:end]))
            del self._data[:end]

    def connection_lost(self, exc: Exception | None) -> None:  # noqa: ARG002 - the cause does not matter
        self._ended = True
        for response in self._waiting:
            if not response.done():
                response.set_exception(ConnectionResetError(ENDED))


class KeepAliveClient(HttpClient):
    """Like `HttpClient`, but over one connection. Connecting is retried only until it first succeeds."""

    CONNECTION = "keep-alive"
    _line: asyncio.Task[PipelinedConnection] | None = None

    async def send(self, nonce: str) -> Result:
        if self._line is None or (self._line.done() and self._line.exception()):
            self._line = asyncio.create_task(self._open())
        # A timeout must not cancel the connection of other requests.
        line = await asyncio.shield(self._line)
        return self._answered(nonce, await line.send(self._asked(nonce)), complete=True)

    async def _open(self) -> PipelinedConnection:
        host = (await self._address.hosts())[0]
        port = self._address.port
        name = self._address.host if self._tls else None
        loop = asyncio.get_running_loop()
        _, line = await loop.create_connection(
            PipelinedConnection, host, port, ssl=self._tls, server_hostname=name
        )
        return line
