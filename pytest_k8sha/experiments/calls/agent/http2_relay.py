"""Relays HTTP/2 and gRPC. A fault that selects a call affects only the stream of that call."""

from __future__ import annotations

import asyncio
import time
from contextlib import suppress
from dataclasses import dataclass, field
from functools import partial
from typing import TYPE_CHECKING

from pytest_k8sha.experiments.calls.agent import http2, relay, statuses
from pytest_k8sha.experiments.calls.agent.calls import Call, Caller, Fault, hold
from pytest_k8sha.experiments.calls.agent.headers import DecodedFrame, Decoder
from pytest_k8sha.experiments.calls.agent.operations import Request
from pytest_k8sha.experiments.calls.agent.streams import Stream, Streams

if TYPE_CHECKING:
    from pytest_k8sha.experiments.calls.agent.peer import Peer


@dataclass
class _Exchange:
    """A request whose response has not ended for the client, and the fault that has selected it."""

    stream: Stream
    call: Call
    fault: Fault | None
    is_grpc: bool
    task: asyncio.Task[None] | None = None
    """Holds the request, or drops the response."""
    server_finished: asyncio.Event = field(default_factory=asyncio.Event)


class Http2Relay(relay.Relay):
    """Decides what happens to each call. `Streams` turns that into frames."""

    _protocol = "http2"

    def __init__(
        self, caller: Caller, destination: tuple[str, int], client: Peer, server: Peer
    ) -> None:
        super().__init__(caller, destination, client, server)
        self._streams = Streams(self._write_client, server.write)
        self._exchanges: dict[int, _Exchange] = {}
        """By the client's stream id."""
        self._last_stream = 0
        self._has_server_settings = False
        self._early_frames = bytearray()
        """The proxy's own frames, until the client has got the server's SETTINGS, which come first."""

    def _write_client(self, data: bytes) -> None:
        if self._has_server_settings:
            self._client.write(data)
        else:
            self._early_frames += data

    async def _read_requests(self) -> None:
        preface = await self._client.read(len(http2.PREFACE))
        self._outgoing.put_nowait(partial(self._server.send, preface))

        decoder = Decoder()
        try:
            async for frame in http2.frames(self._client):
                decoded = decoder.decode(frame)
                # Trailers are HEADERS frames too, on a stream that is already open.
                if frame.type == http2.HEADERS and frame.stream > self._last_stream:
                    self._last_stream = frame.stream
                    self._on_request(decoded)
                elif frame.type == http2.RST_STREAM:
                    self._on_cancellation(frame.stream)

                # Flow control limits the size of the queue.
                self._outgoing.put_nowait(partial(self._forward, decoded, time.time()))
        finally:
            for exchange in self._exchanges.values():
                if exchange.task:
                    exchange.task.cancel()

    async def _forward(self, decoded: DecodedFrame, arrived: float) -> None:
        stream = self._streams.by_client_id.get(decoded.frame.stream)
        if decoded.frame.is_message and stream and not stream.discards_request:
            await self._apply_connection_fault(arrived)

        self._streams.from_client(decoded)
        await self._server.drain()

    def _on_request(self, head: DecodedFrame) -> None:
        is_grpc = statuses.is_grpc(head.header("content-type"))
        request = Request(head.header(":method"), head.header(":path"), is_grpc)
        fault = self._caller.select(self._destination, request)

        stream = self._streams.open(head.frame.stream)
        exchange = _Exchange(stream, self._begin(request.operation), fault, is_grpc)
        self._exchanges[stream.id] = exchange
        if not fault or fault.action == "drop-response":
            return

        exchange.call.fault = fault.name
        if fault.action == "refuse":
            self._fail(exchange, "reset")
        elif fault.action == "status":
            self._send_status(exchange, head, fault)
        else:
            self._streams.hold(stream)
            exchange.task = asyncio.create_task(self._hold_request(exchange))

    def _on_cancellation(self, stream_id: int) -> None:
        exchange = self._exchanges.get(stream_id)
        if not exchange:
            return

        # The server must not act on a request long after its client has given up.
        if self._is_hanging():
            self._streams.discard_request(exchange.stream)
        if exchange.task:
            exchange.task.cancel()
        self._close(exchange, "cancelled")

    def _close(self, exchange: _Exchange, outcome: str) -> None:
        self._finish(exchange.call, outcome)
        del self._exchanges[exchange.stream.id]

    def _send_status(self, exchange: _Exchange, head: DecodedFrame, fault: Fault) -> None:
        # curl 7.88 hangs if the response arrives during its upload. Other requests must be answered
        # at once, because their client may wait for the server before it sends more.
        has_length = bool(head.header("content-length"))
        is_upload = has_length and not head.header("expect") and not exchange.is_grpc

        fields = statuses.response_headers(fault, grpc=exchange.is_grpc)
        self._streams.respond(exchange.stream, fields, after_request=is_upload)
        exchange.call.status = statuses.http_status(fault)
        self._close(exchange, "error")

    def _fail(self, exchange: _Exchange, outcome: str) -> None:
        """Fails one stream as a lost connection would."""
        if exchange.is_grpc:
            # The only reset that gRPC reads as UNAVAILABLE is REFUSED_STREAM, which clients retry
            # transparently. A response with only trailers is left to their retry policy.
            self._streams.respond(exchange.stream, statuses.GRPC_UNAVAILABLE)
        else:
            self._streams.reset(exchange.stream, http2.INTERNAL_ERROR)
        self._close(exchange, outcome)

    async def _hold_request(self, exchange: _Exchange) -> None:
        await hold(lambda: exchange.fault, [exchange.call], exchange.call.start)
        self._streams.release(exchange.stream)

    async def _read_responses(self) -> None:
        decoder = Decoder()
        async for frame in http2.frames(self._server):
            decoded = decoder.decode(frame)
            stream = self._streams.by_server_id.get(frame.stream)
            if frame.is_message and stream and not stream.discards_request:
                await self._apply_connection_fault()
            if stream and stream.id in self._exchanges:
                self._on_response(self._exchanges[stream.id], decoded)

            self._has_server_settings = True
            self._streams.from_server(decoded)
            self._client.write(bytes(self._early_frames))
            self._early_frames.clear()
            await self._client.drain()

    def _on_response(self, exchange: _Exchange, response: DecodedFrame) -> None:
        frame = response.frame
        call = exchange.call
        is_last = frame.ends_stream or frame.type == http2.RST_STREAM

        status = statuses.of_response(response, grpc=exchange.is_grpc)
        call.status = status or call.status

        fault = exchange.fault
        is_head = bool(statuses.of_response(response, grpc=False))
        if is_head and fault and fault.action == "drop-response" and fault.is_active:
            call.fault = fault.name
            self._streams.discard_response(exchange.stream)
            exchange.task = asyncio.create_task(self._drop_response(exchange))

        if exchange.stream.discards_response:
            if is_last:
                exchange.server_finished.set()
        elif is_last:
            self._on_end_of_response(exchange, frame)
        elif status:
            self._finish(call, statuses.http_outcome(status))

    def _on_end_of_response(self, exchange: _Exchange, frame: http2.Frame) -> None:
        call = exchange.call
        is_reset = frame.type == http2.RST_STREAM
        outcome = "error" if is_reset else statuses.http_outcome(call.status)

        # A call that already counts as answered can still end with another status.
        if call.outcome == "answered" and (is_reset or call.status != 200):
            self._caller.correct(call, outcome)
        self._close(exchange, outcome)

    async def _drop_response(self, exchange: _Exchange) -> None:
        with suppress(asyncio.TimeoutError):
            await asyncio.wait_for(exchange.server_finished.wait(), relay.RESPONSE_TIMEOUT)

        await hold(lambda: exchange.fault, [exchange.call])
        if exchange.stream.id in self._exchanges:
            self._fail(exchange, "dropped")
