"""One proxied connection. Without a fault, its bytes pass unchanged."""

from __future__ import annotations

import asyncio
import re
import socket
import struct
import time
from collections.abc import Awaitable, Callable
from contextlib import suppress

from pytest_k8sha.faults.calls.agent import http2
from pytest_k8sha.faults.calls.agent.calls import POLL, Call, Caller, Fault, number

Stream = tuple[asyncio.StreamReader, asyncio.StreamWriter]

_CHUNK, _QUEUED = 256 * 1024, 64
_STREAMED = -1
"""Stands for data that belongs to no waiting call, such as a message of a subscription."""
_REQUEST = re.compile(rb"[A-Z]{3,16} \S+ HTTP/1\.[01]\r\n")
_RESPONSE = re.compile(rb"(?:HTTP/1\.1 100 [^\r]*\r\n\r\n)?HTTP/1\.[01] (?!100)(\d{3})")
_HOST = re.compile(rb"(?i)\r\nhost: *([a-z0-9.-]+)")
_SERVER_NAME = re.compile(rb"(?s)\0\0\0(.)\0(.)\0\0(.)([a-zA-Z0-9.-]+)")
_ERROR = b"HTTP/1.1 %d Injected Fault\r\nContent-Length: 0\r\nConnection: close\r\n\r\n"


class Connection:
    def __init__(self, caller: Caller, destination: tuple[str, int], client: Stream) -> None:
        self._caller, self._destination, (self._reader, self._writer) = caller, destination, client
        self._id, self._protocol, self._host = number(), "", ""
        self._waiting: dict[int, Call] = {}
        """The calls without a complete answer, by HTTP/2 stream. Other protocols use 0."""
        self._outgoing: asyncio.Queue[tuple[float, bytes | http2.Frame]] = asyncio.Queue()
        self._dropped: set[int] = set()
        """The HTTP/2 streams whose data the server does not get."""
        self._last_stream, self._has_calls, self._abandoned, self._answered = 0, False, False, False
        self._server_spoke = asyncio.Event()

    async def run(self, connect: Callable[[], Awaitable[Stream]]) -> None:
        tasks = [asyncio.create_task(self._read_client())]
        server = None
        try:
            reader, server = await connect()
            tasks += [asyncio.create_task(self._write_server(server)), asyncio.create_task(self._read_server(reader))]
            await asyncio.gather(*tasks)
            self._finish_all("error" if self._has_calls else "answered")
        except (OSError, EOFError):
            self._finish_all("error" if server else "refused")
            for writer in filter(None, (self._writer, server)):
                with suppress(OSError):  # a reset is passed on as a reset
                    linger = struct.pack("ii", 1, 0)
                    writer.get_extra_info("socket").setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, linger)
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
        if call := self._waiting.pop(stream, None):
            call.finish(outcome)

    def _finish_all(self, outcome: str) -> None:
        if not self._has_calls:  # a client may only connect
            self._begin()
        for stream in list(self._waiting):
            self._finish(stream, outcome)

    async def _pass(self, arrived: float = 0.0) -> None:
        """Applies the fault to data in either direction. Only the client's data is delayed."""
        fault = self._fault
        if fault and fault.action in {"refuse", "hang"} and not self._waiting and not self._abandoned:
            self._begin(_STREAMED).protocol = "stream"
        await self._caller.hold(self._destination, self._waiting, arrived)
        if (fault := self._fault) and fault.action == "refuse":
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
                    await self._outgoing.put((0.0, http2.PREFACE))
                    async for frame in http2.frames(self._reader, data.removeprefix(http2.PREFACE)):
                        await self._on_client_frame(frame)
                elif not self._answered:
                    await self._on_client_data(data)
        finally:
            self._abandoned = bool(self._fault and self._fault.action == "hang")
            if self._waiting:
                self._finish_all("cancelled")
        await self._outgoing.put((time.time(), b""))

    async def _on_client_data(self, data: bytes) -> None:
        is_request, fault = self._protocol == "http" and _REQUEST.match(data), self._fault
        if (is_request or self._protocol != "http") and 0 not in self._waiting:
            self._begin()
        if is_request and fault and fault.action == "status" and fault.status != 200:  # 200 is for gRPC
            self._waiting[0].fault, self._answered = fault.name, True
            self._finish(0, "error")
            self._writer.write(_ERROR % fault.status)
            self._writer.write_eof()
            return
        await self._outgoing.put((time.time(), data))
        while self._outgoing.qsize() > _QUEUED:  # HTTP/2 limits itself, and its cancellations must still be read
            await asyncio.sleep(POLL)

    async def _on_client_frame(self, frame: http2.Frame) -> None:
        await self._outgoing.put((time.time(), frame))
        if frame.type == http2.HEADERS and frame.stream > self._last_stream:
            self._last_stream, call = frame.stream, self._begin(frame.stream)
            if (fault := self._fault) and fault.action == "status":
                # The server still gets the headers, which update its compression table.
                call.fault = fault.name
                self._dropped.add(frame.stream)
                self._finish(frame.stream, "error")
                await self._outgoing.put((0.0, http2.cancel(frame.stream)))
                await self._server_spoke.wait()  # its SETTINGS must come first
                self._writer.write(http2.error(frame.stream, fault.status, fault.grpc_status).raw)
        elif frame.type == http2.RST_STREAM:
            if self._fault and self._fault.action == "hang":
                self._dropped.add(frame.stream)
            self._finish(frame.stream, "cancelled")

    async def _write_server(self, server: asyncio.StreamWriter) -> None:
        while True:
            arrived, data = await self._outgoing.get()
            if isinstance(data, http2.Frame):
                if data.type in {http2.HEADERS, http2.DATA} and data.stream not in self._dropped:
                    await self._pass(arrived)
                if data.type == http2.DATA and data.stream in self._dropped:
                    self._writer.write(http2.window_update(data))
                    continue
            elif data and data is not http2.PREFACE:
                await self._pass(arrived)
            if self._abandoned:  # the server must not act on a request long after its client has left
                raise EOFError
            if not data:
                server.write_eof()
                return
            server.write(data.raw if isinstance(data, http2.Frame) else data)
            await server.drain()

    async def _read_server(self, server: asyncio.StreamReader) -> None:
        while data := await server.read(_CHUNK):
            if self._protocol == "http2" or (not self._protocol and http2.is_settings(data)):  # it may speak first
                async for frame in http2.frames(server, data):
                    await self._on_server_frame(frame)
                break
            if not self._has_calls:
                self._begin()
            await self._pass()
            self._on_server_data(data)
            await self._send(data)
        await self._caller.hold(self._destination, self._waiting, 0.0)
        if self._waiting:
            self._finish_all("error")
        self._writer.write_eof()

    def _on_server_data(self, data: bytes) -> None:
        if self._protocol != "http":
            self._finish(0, "answered")
        elif response := _RESPONSE.match(data):
            self._finish(0, "error" if int(response[1]) >= 500 else "answered")
            if response[1] == b"101":
                self._protocol = "tcp"

    async def _on_server_frame(self, frame: http2.Frame) -> None:
        if frame.type in {http2.HEADERS, http2.DATA} and frame.stream not in self._dropped:
            await self._pass()
        if frame.type == http2.RST_STREAM or (frame.type == http2.HEADERS and frame.ends_stream):
            self._finish(frame.stream, "error")  # gRPC sends an error as trailers without a message
        elif frame.type == http2.DATA:
            self._finish(frame.stream, "answered")
        await self._send(frame.raw)
        self._server_spoke.set()

    async def _send(self, data: bytes) -> None:
        if not self._answered:
            self._writer.write(data)
            await self._writer.drain()


def _identify(data: bytes) -> tuple[str, str]:
    """Returns the protocol of a client's first data, and the host name in it."""
    if data.startswith(http2.PREFACE):
        return "http2", ""
    if _REQUEST.match(data):
        return "http", host[1].decode().lower() if (host := _HOST.search(data)) else ""
    if not data.startswith(b"\x16\x03"):
        return "tcp", ""
    # The extension server_name of a ClientHello has three nested lengths.
    names = [m[4][: ord(m[3])] for m in _SERVER_NAME.finditer(data) if ord(m[1]) == ord(m[2]) + 2 == ord(m[3]) + 5]
    return "tls", names[0].decode().lower() if names else ""
