"""Relays HTTP/1, in which the responses have the order of their requests."""

from __future__ import annotations

import asyncio
import re
from collections import deque
from collections.abc import AsyncIterator
from contextlib import suppress
from dataclasses import dataclass
from functools import partial
from typing import TYPE_CHECKING

from pytest_k8sha.experiments.calls.agent import http1, statuses
from pytest_k8sha.experiments.calls.agent.calls import Call, Caller, Fault, hold, until
from pytest_k8sha.experiments.calls.agent.operations import Request
from pytest_k8sha.experiments.calls.agent.tcp_relay import TcpRelay

if TYPE_CHECKING:
    from pytest_k8sha.experiments.calls.agent.peer import Peer

_UPLOAD_TIMEOUT = 1.0
"""Seconds for which an injected status waits for the end of its request."""
_ERROR = b"HTTP/1.1 %d Injected Fault\r\nContent-Length: 0\r\nConnection: close\r\n\r\n"
_HOST_NAME = re.compile(r"[a-z0-9.-]+")
_SWITCHING_PROTOCOLS = 101


@dataclass
class _Exchange:
    """A request whose response has not ended, and the fault that has selected it."""

    method: str
    call: Call
    fault: Fault | None
    is_forwarded: bool = False


class Http1Relay(TcpRelay):
    """Continues as plain TCP after an upgrade, or after data that is not HTTP."""

    _protocol = "http"

    def __init__(
        self, caller: Caller, destination: tuple[str, int], client: Peer, server: Peer
    ) -> None:
        super().__init__(caller, destination, client, server)
        self._exchanges: deque[_Exchange] = deque()
        self._needs_reconnect = False

    async def _read_requests(self) -> None:
        while await self._client.has_data() and self._protocol == "http":
            head = await http1.read_head(self._client, http1.REQUEST_LINE)
            if head:
                await self._on_request(head)
            else:
                self._protocol = "tcp"

        await super()._read_requests()

    async def _on_request(self, head: http1.Head) -> None:
        host = _HOST_NAME.match(head.header("host"))
        if host and not self._host:
            self._host = host[0]

        method, target = head.fields
        request = Request(method, target)
        fault = self._caller.select(self._destination, request)
        exchange = _Exchange(method, self._begin(request.operation), fault)
        self._exchanges.append(exchange)

        if fault and fault.action in {"refuse", "status"}:
            await self._reject(head, exchange, fault)
            return

        self._outgoing.put_nowait(partial(self._hold_request, exchange))
        await self._enqueue(head.raw)
        async for data in http1.read_body(self._client, head):
            await self._enqueue(data)

    async def _reject(self, head: http1.Head, exchange: _Exchange, fault: Fault) -> None:
        """Fails a request in place of the server, which ends the connection."""
        call = exchange.call
        # With pipelining, the earlier responses come first.
        await until(lambda: self._exchanges[0] is exchange or bool(call.outcome))
        if call.outcome:  # the server has closed before this request's turn
            return

        call.fault = fault.name
        if fault.action == "refuse":
            self._finish(call, "reset")
            raise ConnectionResetError

        # Some clients report a write error instead of a response that arrives during their upload.
        if not head.header("expect"):
            body = http1.read_body(self._client, head)
            with suppress(asyncio.TimeoutError):
                await asyncio.wait_for(_discard(body), _UPLOAD_TIMEOUT)

        call.status = statuses.http_status(fault)
        self._finish(call, "error")
        await self._client.send(_ERROR % call.status)
        await self._client.shut_down()

        # To close with unread data would reset the connection, and the client could lose the status.
        while await self._client.read():
            pass
        self._exchanges.clear()

    async def _hold_request(self, exchange: _Exchange) -> None:
        """Waits until a request may go to the server."""
        call = exchange.call
        fault = exchange.fault
        if fault and fault.action in {"hang", "delay"}:
            await hold(lambda: fault, [call], call.start)
            if fault.action == "hang" and call.outcome == "cancelled":
                self._abandoned = True
        await self._apply_connection_fault(call.start)

        if self._needs_reconnect:
            self._server.reconnect()
            self._needs_reconnect = False
        exchange.is_forwarded = True

    def _is_holding_request(self) -> bool:
        """Returns whether the connection is idle for the server only because of a fault."""
        if not self._exchanges:
            return False
        oldest = self._exchanges[0]
        return bool(oldest.call.fault) and not oldest.is_forwarded

    async def _read_responses(self) -> None:
        while head := await self._next_response():
            await self._apply_connection_fault()

            status = int(head.fields[0])
            is_interim = status < 200 and status != _SWITCHING_PROTOCOLS
            if is_interim or not self._exchanges:
                await self._client.send(head.raw)
                continue

            exchange = self._exchanges[0]
            await self._on_response(head, status, exchange)
            self._exchanges.popleft()
            if _starts_tunnel(exchange.method, status):
                break

        if self._protocol == "http" and self._server.buffer:  # not a valid response
            self._finish_all("error")
            self._protocol = "tcp"
        await super()._read_responses()

    async def _next_response(self) -> http1.Head | None:
        with suppress(OSError):  # the next read raises it again
            await self._server.has_data()

        # The server's idle timeout must not end a hang, or turn a delay into an error.
        if self._is_holding_request():
            self._needs_reconnect = True
            await until(lambda: not self._needs_reconnect or not self._exchanges)

        return await http1.read_head(self._server, http1.STATUS_LINE)

    async def _on_response(self, head: http1.Head, status: int, exchange: _Exchange) -> None:
        call = exchange.call
        call.status = status
        body = self._response_body(head, status, exchange.method)

        fault = exchange.fault
        if fault and fault.action == "drop-response" and fault.is_active:
            await self._drop_response(call, fault, _discard(body))

        self._finish(call, statuses.http_outcome(status))
        if _starts_tunnel(exchange.method, status):
            self._protocol = "tcp"

        await self._client.send(head.raw)
        async for data in body:
            await self._apply_connection_fault()
            await self._client.send(data)

    async def _response_body(
        self, head: http1.Head, status: int, method: str
    ) -> AsyncIterator[bytes]:
        # These have no body, whatever their headers say.
        if method == "HEAD" or status in {204, 304} or _starts_tunnel(method, status):
            return
        async for data in http1.read_body(self._server, head, http1.UNTIL_CLOSED):
            yield data


def _starts_tunnel(method: str, status: int) -> bool:
    return status == _SWITCHING_PROTOCOLS or (method == "CONNECT" and status < 300)


async def _discard(body: AsyncIterator[bytes]) -> None:
    async for _ in body:
        pass
