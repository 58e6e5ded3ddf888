"""Relays plain TCP and TLS. The proxy cannot read their requests, so a fault selects connections."""

from __future__ import annotations

import asyncio
import re
import time
from collections.abc import Coroutine
from contextlib import suppress
from functools import partial
from typing import TYPE_CHECKING, NoReturn

from pytest_k8sha.experiments.calls.agent import relay
from pytest_k8sha.experiments.calls.agent.calls import (
    Call,
    Caller,
    Fault,
    hold,
    most_specific,
    until,
)

if TYPE_CHECKING:
    from pytest_k8sha.experiments.calls.agent.peer import Peer

_MAX_QUEUED = 16 * 1024 * 1024
"""The number of queued bytes above which the proxy stops reading from the client."""
_END_OF_REPLY = 0.1
"""Seconds without data after which a reply counts as complete."""

_TLS_HANDSHAKE = b"\x16\x03"
_SERVER_NAME = re.compile(rb"(?s)\0\0\0(.)\0(.)\0\0(.)([a-zA-Z0-9.-]+)")
"""Finds the server name (SNI) in a TLS ClientHello. The groups are three lengths, and then the name."""


class TcpRelay(relay.Relay):
    """A call is the data that the client sends before the next reply, or the server's greeting."""

    _protocol = "tcp"

    def __init__(
        self, caller: Caller, destination: tuple[str, int], client: Peer, server: Peer
    ) -> None:
        super().__init__(caller, destination, client, server)
        self._queued = 0
        self._selected: dict[Fault, bool] = {}
        """For each fault that has counted this connection, whether it applies to it."""
        self._to_drop: tuple[Call, Fault] | None = None
        """The call whose reply a fault is going to drop."""

    async def _read_requests(self) -> None:
        await self._client.has_data()
        if self._client.buffer.startswith(_TLS_HANDSHAKE):
            self._protocol = "tls"
            self._host = self._host or _server_name(bytes(self._client.buffer))

        while data := await self._client.read():
            self._count_connection()
            if not self._waiting:
                call = self._begin()
                fault = self._selected_fault()
                if fault and fault.action == "drop-response":
                    self._to_drop = (call, fault)
            await self._enqueue(data)

    async def _read_responses(self) -> None:
        while data := await self._server.read():
            if not self._has_calls:  # the server speaks first
                self._count_connection()
                self._begin()

            await self._apply_connection_fault()
            if self._to_drop:
                call, fault = self._to_drop
                if fault.is_active:
                    await self._drop_response(call, fault, self._discard_reply())

            self._finish_all("answered")
            await self._client.send(data)

    def _count_connection(self) -> None:
        for fault in self._caller.call_faults_on(self._destination):
            if fault not in self._selected and self._supports(fault):
                self._selected[fault] = fault.count_call()

    def _supports(self, fault: Fault) -> bool:
        if fault.operation or fault.action == "status":
            return False
        # With TLS 1.3, a response looks like the handshake and the session tickets before it.
        return not (fault.action == "drop-response" and self._protocol == "tls")

    def _selected_fault(self) -> Fault | None:
        selected = [fault for fault, applies in self._selected.items() if applies]
        faults = [fault for fault in selected if fault.is_active and self._supports(fault)]
        return most_specific(faults)

    def _connection_fault(self) -> Fault | None:
        fault = self._selected_fault()
        if fault and fault.action != "drop-response":
            return fault
        return super()._connection_fault()

    async def _enqueue(self, data: bytes) -> None:
        self._queued += len(data)
        self._outgoing.put_nowait(partial(self._forward, data, time.time()))
        await until(lambda: self._queued <= _MAX_QUEUED)

    async def _forward(self, data: bytes, arrived: float) -> None:
        await self._apply_connection_fault(arrived)
        await self._server.send(data)
        self._queued -= len(data)

    async def _discard_reply(self) -> None:
        while await asyncio.wait_for(self._server.read(), _END_OF_REPLY):
            pass

    async def _drop_response(
        self, call: Call, fault: Fault, discard_rest: Coroutine[None, None, None]
    ) -> NoReturn:
        """Lets the server finish the response that it has begun, and then resets the connection."""
        call.fault = fault.name
        # A client that closes its sending side after the request only seems to have given up.
        if call.outcome:
            self._caller.correct(call, "dropped")

        with suppress(OSError, asyncio.TimeoutError):
            await asyncio.wait_for(discard_rest, relay.RESPONSE_TIMEOUT)

        await hold(lambda: None if call.outcome else fault, [call])
        self._finish(call, "dropped")
        raise ConnectionResetError


def _server_name(client_hello: bytes) -> str:
    for match in _SERVER_NAME.finditer(client_hello):
        extension_length, list_length, name_length = map(ord, match.group(1, 2, 3))
        if extension_length == list_length + 2 == name_length + 5:
            return match[4][:name_length].decode().lower()
    return ""
