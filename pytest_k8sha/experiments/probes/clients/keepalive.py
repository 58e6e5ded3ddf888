"""HTTP over one persistent connection, to measure how a fault affects a connection that was already open."""

from __future__ import annotations

import asyncio
from collections import deque

from pytest_k8sha.clusters.kube.streaming.http_response import ResponseReader
from pytest_k8sha.experiments.probes.clients.protocols import HttpClient, Result, connect

ENDED = "the keep-alive connection was closed"


class PipelinedConnection(asyncio.Protocol):
    """One connection with pipelined requests. Responses arrive in order (RFC 9112, section 9.3.2), so the response to a
    request that timed out is not mistaken for the next one."""

    def __init__(self) -> None:
        self._unread = b""
        self._waiting: deque[tuple[ResponseReader, asyncio.Future[ResponseReader]]] = deque()
        self._transport: asyncio.Transport | None = None
        self._ended = False

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        assert isinstance(transport, asyncio.Transport)  # noqa: S101 - create_connection makes no other
        self._transport = transport

    @property
    def idle(self) -> bool:
        """Whether the connection is open and no response is outstanding, even to a request that timed out."""
        return not (self._ended or self._waiting)

    def send(self, request: bytes, method: str = "GET") -> asyncio.Future[ResponseReader]:
        """Returns a future of the response. Raises ConnectionResetError if the connection has closed."""
        if self._ended or self._transport is None:
            raise ConnectionResetError(ENDED)

        future: asyncio.Future[ResponseReader] = asyncio.get_running_loop().create_future()
        self._waiting.append((ResponseReader(method), future))
        self._transport.write(request)
        return future

    def data_received(self, data: bytes) -> None:
        self._unread += data
        while self._waiting and self._unread:
            response, future = self._waiting[0]
            response.feed(self._unread)
            self._unread = response.unread if response.is_complete else b""
            if not response.has_ended:
                return

            self._waiting.popleft()
            if not future.done():  # the response to a request that timed out is dropped
                future.set_result(response)
            if response.problem:
                self.connection_lost(None)  # it is not known where the next response starts

    def connection_lost(self, exc: Exception | None) -> None:
        self._ended = True
        while self._waiting:
            response, future = self._waiting.popleft()
            if exc is None:
                response.feed_eof()

            if future.done():
                continue
            if response.is_complete:
                future.set_result(response)
            else:
                future.set_exception(ConnectionResetError(ENDED))


class KeepAliveClient(HttpClient):
    """Like `HttpClient`, but over one connection. Connecting is retried only until it first succeeds."""

    CONNECTION = "keep-alive"
    _line: asyncio.Task[PipelinedConnection] | None = None

    async def send(self, nonce: str) -> Result:
        if self._line is None or (self._line.done() and self._line.exception()):
            self._line = asyncio.create_task(self._open())
        # A timeout must not cancel the connection of other requests.
        line = await asyncio.shield(self._line)
        response = await line.send(self._asked(nonce), self._order["method"])
        return self._answered(nonce, response)

    async def _open(self) -> PipelinedConnection:
        _, line = await connect(self._address, PipelinedConnection, self._tls)
        return line
