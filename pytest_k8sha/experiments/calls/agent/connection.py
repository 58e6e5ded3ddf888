"""Detects the protocol of a proxied connection, and hands it to the relay for that protocol."""

from __future__ import annotations

import asyncio
import re
from contextlib import suppress
from typing import TYPE_CHECKING

from pytest_k8sha.experiments.calls.agent import http1, http2
from pytest_k8sha.experiments.calls.agent.http1_relay import Http1Relay
from pytest_k8sha.experiments.calls.agent.http2_relay import Http2Relay
from pytest_k8sha.experiments.calls.agent.peer import Connect, Peer, Socket
from pytest_k8sha.experiments.calls.agent.tcp_relay import TcpRelay

if TYPE_CHECKING:
    from pytest_k8sha.experiments.calls.agent.calls import Caller
    from pytest_k8sha.experiments.calls.agent.relay import Relay

FIRST_LINE_TIMEOUT = 0.5
"""Seconds to wait for more of what looks like the start of HTTP, before it counts as plain TCP."""

_METHODS = (b"GET ", b"HEAD ", b"POST ", b"PUT ", b"PATCH ", b"DELETE ", b"OPTIONS ")
_PARTIAL_REQUEST_LINE = re.compile(rb"[A-Z]{3,16} /[^\n]{0,65536}")


async def relay_connection(
    caller: Caller, destination: tuple[str, int], accepted: Socket, connect: Connect
) -> None:
    """Relays between a client and its server until both have closed, or one has failed."""

    async def accept() -> Socket:
        return accepted

    client = Peer(accept)
    server = Peer(connect)
    try:
        # The relay meets the same error again, and records it.
        with suppress(OSError, asyncio.TimeoutError):
            await _receive_first_data(client, server)

        relay = _relay_for(client.buffer)
        await relay(caller, destination, client, server).run()
    finally:
        client.close()
        server.close()


async def _receive_first_data(client: Peer, server: Peer) -> None:
    """Waits until either peer has sent enough to tell the protocol."""
    reads = [asyncio.create_task(peer.receive()) for peer in (client, server)]
    try:
        await asyncio.wait(reads, return_when=asyncio.FIRST_COMPLETED)
    finally:
        for read in reads:
            read.cancel()
        await asyncio.gather(*reads, return_exceptions=True)

    # An HTTP/2 server may be the first to send, but its client does not wait for that.
    if http2.is_settings(bytes(server.buffer)):
        await client.has_data()

    while client.buffer and _may_become_http(client.buffer):
        if not await asyncio.wait_for(client.receive(), FIRST_LINE_TIMEOUT):
            return


def _may_become_http(data: bytearray) -> bool:
    if _PARTIAL_REQUEST_LINE.fullmatch(data):
        return True
    return any(start.startswith(data) for start in (*_METHODS, http2.PREFACE[:-1]))


def _relay_for(first_data: bytearray) -> type[Relay]:
    if first_data.startswith(http2.PREFACE):
        return Http2Relay
    if http1.REQUEST_LINE.match(first_data):
        return Http1Relay
    return TcpRelay
