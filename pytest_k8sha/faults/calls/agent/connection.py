"""One proxied connection. Until it gets a fault, its bytes pass unchanged.

Three tasks run for it. `_read_client` notes each call and queues the client's data, `_write_server` forwards the queue
once the fault allows it, and `_read_server` notes how the calls end and forwards the responses. The client is read
apart from the forwarding so that the proxy sees it give up while its data is held.
"""

from __future__ import annotations

import asyncio
import re
import socket
import struct
import time
from collections.abc import Awaitable, Callable
from contextlib import suppress

from pytest_k8sha.faults.calls.agent import http2, statuses
from pytest_k8sha.faults.calls.agent.calls import POLL, Call, Caller, Fault, number
from pytest_k8sha.faults.calls.agent.headers import DecodedFrame, Decoder
from pytest_k8sha.faults.calls.agent.streams import Streams

Stream = tuple[asyncio.StreamReader, asyncio.StreamWriter]

_CHUNK = 256 * 1024
_QUEUED = 64
"""The number of queued chunks above which the proxy stops reading from the client."""
_STREAMED = -1
"""Stands for data that belongs to no waiting call, such as a message of a subscription."""
_REQUEST = re.compile(rb"[A-Z]{3,16} \S+ HTTP/1\.[01]\r\n")
_INTERIM_RESPONSE = rb"HTTP/1\.1 1(?!01)\d\d[^\r]*\r\n(?:[^\r]+\r\n)*\r\n"
_RESPONSE = re.compile(rb"(?:%b)*HTTP/1\.[01] (101|[2-9]\d\d)" % _INTERIM_RESPONSE)
"""Finds the final status of an HTTP/1 response, after any interim one such as ``100 Continue``."""
_HOST = re.compile(rb"(?i)\r\nhost: *([a-z0-9.-]+)")
_SERVER_NAME = re.compile(rb"(?s)\0\0\0(.)\0(.)\0\0(.)([a-zA-Z0-9.-]+)")
"""Finds the server name (SNI) in a TLS ClientHello. The groups are three lengths, and then the name."""
_ERROR = b"HTTP/1.1 %d Injected Fault\r\nContent-Length: 0\r\nConnection: close\r\n\r\n"


class Connection:
    """Relays one connection between a client in the pod and its server, and applies the pod's faults to it."""

    def __init__(self, caller: Caller, destination: tuple[str, int], client: Stream) -> None:
        self._caller = caller
        self._destination = destination
        self._reader, self._writer = client
        self._id = number()
        self._protocol = ""
        self._host = ""
        self._waiting: dict[int, Call] = {}
        """The calls without a complete answer, by HTTP/2 stream. Other protocols use 0."""
        self._unfinished: dict[int, Call] = {}
        """The calls whose HTTP/2 response has not ended. One that counts as answered can still end with an error."""
        self._outgoing: asyncio.Queue[tuple[float, bytes | DecodedFrame]] = asyncio.Queue()
        self._streams = Streams()
        self._has_calls = False
        self._abandoned = False
        """Whether the client has left during a hang."""
        self._answered = False
        """Whether the proxy has sent an HTTP/1 error itself, after which no new data is relayed."""
        self._server_closed = False
        self._server_spoke = asyncio.Event()

    async def run(self, connect: Callable[[], Awaitable[Stream]]) -> None:
        """Connects to the server with ``connect``, and relays until both sides have closed or one has failed."""
        tasks = [asyncio.create_task(self._read_client())]
        server = None
        try:
            reader, server = await connect()
            tasks += [
                asyncio.create_task(self._write_server(server)),
                asyncio.create_task(self._read_server(reader)),
            ]
            await asyncio.gather(*tasks)
            self._finish_all("error" if self._has_calls else "answered")
        except (OSError, EOFError):
            self._finish_all("error" if server else "refused")
            for writer in filter(None, (self._writer, server)):
                with suppress(OSError):  # a reset is passed on as a reset
                    linger = struct.pack("ii", 1, 0)
                    writer.get_extra_info("socket").setsockopt(
                        socket.SOL_SOCKET, socket.SO_LINGER, linger
                    )
        finally:
            for task in tasks:
                task.cancel()
            for writer in filter(None, (self._writer, server)):
                writer.close()

    @property
    def _fault(self) -> Fault | None:
        return self._caller.fault_on(self._destination)

    def _begin(self, stream: int = 0) -> Call:
        self._has_calls = True
        call = Call(self._destination, self._protocol or "tcp", self._host, self._id)
        self._waiting[stream] = self._caller.add(call)
        return call

    def _finish(self, stream: int, outcome: str) -> None:
        call = self._waiting.pop(stream, None)
        if call:
            call.finish(outcome)

    def _finish_all(self, outcome: str) -> None:
        if not self._has_calls:  # a client may only connect
            self._begin()
        for stream in list(self._waiting):
            self._finish(stream, outcome)

    async def _pass(self, arrived: float = 0.0) -> None:
        """Applies the fault to data in either direction. Only the client's data is delayed."""
        fault = self._fault
        if (
            fault
            and fault.action in {"refuse", "hang"}
            and not self._waiting
            and not self._abandoned
        ):
            self._begin(_STREAMED).protocol = "stream"

        await self._caller.hold(self._destination, self._waiting, arrived)
        fault = self._fault
        if fault and fault.action == "refuse":
            for call in self._waiting.values():
                call.fault = fault.name
                call.finish("reset")
            raise ConnectionResetError

        self._finish(_STREAMED, "answered")

    async def _read_client(self) -> None:
        try:
            while data := await self._reader.read(_CHUNK):
                if not self._protocol:
                    self._protocol, self._host = _identify(data)
                if self._protocol == "http2":
                    await self._read_client_frames(data.removeprefix(http2.PREFACE))
                elif not self._answered:
                    await self._on_client_data(data)
        finally:
            self._abandoned = bool(self._fault and self._fault.action == "hang")
            if self._waiting:
                self._finish_all("cancelled")

        await self._outgoing.put((time.time(), b""))

    async def _on_client_data(self, data: bytes) -> None:
        is_request = self._protocol == "http" and _REQUEST.match(data)
        fault = self._fault
        if (is_request or self._protocol != "http") and 0 not in self._waiting:
            self._begin()
        if is_request and fault and fault.action == "status":
            self._waiting[0].fault = fault.name
            self._answered = True
            self._finish(0, "error")
            self._writer.write(_ERROR % statuses.http_status(fault))
            self._writer.write_eof()
            return

        await self._outgoing.put((time.time(), data))
        # HTTP/2 limits itself, and its cancellations must still be read.
        while self._outgoing.qsize() > _QUEUED:
            await asyncio.sleep(POLL)

    async def _read_client_frames(self, start: bytes) -> None:
        await self._outgoing.put((0.0, http2.PREFACE))

        decoder = Decoder()
        async for frame in http2.frames(self._reader, start):
            decoded = decoder.decode(frame)
            if self._streams.open(decoded):
                await self._on_request(decoded)
            elif frame.type == http2.RST_STREAM:
                self._on_cancellation(frame.stream)
            await self._outgoing.put((time.time(), decoded))

    async def _on_request(self, request: DecodedFrame) -> None:
        stream = request.frame.stream
        call = self._begin(stream)
        fault = self._fault
        if not fault or fault.action != "status":
            self._unfinished[stream] = call
            return

        await self._server_spoke.wait()  # the client must get the server's SETTINGS first
        if self._server_closed:
            raise EOFError

        call.fault = fault.name
        self._finish(stream, "error")
        await self._send(self._streams.reject(request, fault))

    def _on_cancellation(self, stream: int) -> None:
        # The server must not act on a request long after its client has given up.
        if self._fault and self._fault.action == "hang":
            self._streams.discard(stream)

        self._finish(stream, "cancelled")
        self._close_stream(stream)

    def _close_stream(self, stream: int) -> None:
        self._unfinished.pop(stream, None)
        self._streams.close(stream)

    async def _write_server(self, server: asyncio.StreamWriter) -> None:
        while True:
            arrived, data = await self._outgoing.get()
            if self._is_faultable(data):
                await self._pass(arrived)

            # The server must not act on a request long after its client has left.
            if self._abandoned:
                raise EOFError
            if not data:
                server.write_eof()
                return

            if isinstance(data, DecodedFrame):
                await self._send(self._streams.for_client(data.frame))
                data = self._streams.for_server(data)

            server.write(data)
            await server.drain()

    def _is_faultable(self, data: bytes | DecodedFrame) -> bool:
        if isinstance(data, DecodedFrame):
            return self._streams.is_faultable(data.frame)
        return bool(data) and data is not http2.PREFACE

    async def _read_server(self, server: asyncio.StreamReader) -> None:
        while data := await server.read(_CHUNK):
            # An HTTP/2 server may send its SETTINGS before the client has sent anything.
            if self._protocol == "http2" or (not self._protocol and http2.is_settings(data)):
                await self._read_server_frames(server, data)
                break
            if not self._has_calls:
                self._begin()

            await self._pass()
            self._on_server_data(data)
            await self._send(data)

        await self._caller.hold(self._destination, self._waiting, 0.0)
        if self._waiting:
            self._finish_all("error")

        self._server_closed = True
        self._server_spoke.set()
        self._writer.write_eof()

    def _on_server_data(self, data: bytes) -> None:
        if self._protocol != "http":
            self._finish(0, "answered")
        elif response := _RESPONSE.match(data):
            self._finish(0, statuses.http_outcome(int(response[1])))
            if response[1] == b"101":  # Switching Protocols, as for a WebSocket
                self._protocol = "tcp"

    async def _read_server_frames(self, server: asyncio.StreamReader, start: bytes) -> None:
        decoder = Decoder()
        async for frame in http2.frames(server, start):
            decoded = decoder.decode(frame)
            if self._streams.is_faultable(frame):
                await self._pass()

            self._record_outcome(decoded)
            await self._send(self._streams.serialize(decoded))
            self._server_spoke.set()

    def _record_outcome(self, response: DecodedFrame) -> None:
        frame = response.frame
        call = self._unfinished.get(frame.stream)
        if not call:
            return

        outcome = self._streams.outcome(response)
        if outcome:
            self._finish(frame.stream, outcome)
        if outcome == "error" and call.outcome == "answered":
            self._caller.correct(call, outcome)

        if frame.ends_stream or frame.type == http2.RST_STREAM:
            self._close_stream(frame.stream)

    async def _send(self, data: bytes) -> None:
        if data and not self._answered and not self._server_closed:
            self._writer.write(data)
            await self._writer.drain()


def _identify(data: bytes) -> tuple[str, str]:
    """Returns the protocol of a client's first data, and the host name in it."""
    if data.startswith(http2.PREFACE):
        return "http2", ""
    if _REQUEST.match(data):
        return "http", host[1].decode().lower() if (host := _HOST.search(data)) else ""
    # A TLS handshake record starts with these bytes.
    if not data.startswith(b"\x16\x03"):
        return "tcp", ""

    # The extension server_name of a ClientHello has three nested lengths.
    names = [
        m[4][: ord(m[3])]
        for m in _SERVER_NAME.finditer(data)
        if ord(m[1]) == ord(m[2]) + 2 == ord(m[3]) + 5
    ]
    return "tls", names[0].decode().lower() if names else ""
