"""A small HTTP server with one handler function."""

from __future__ import annotations

import json
import sys
from collections.abc import Callable, Mapping
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass, field
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from typing import TYPE_CHECKING, Any
from urllib.parse import parse_qsl, urlsplit

if TYPE_CHECKING:
    from email.message import Message

_READ_TIMEOUT = 5.0
"""Seconds that a client may keep a thread waiting for the rest of its request."""


@dataclass(frozen=True)
class Request:
    """An HTTP request. Header names are case-insensitive."""

    method: str
    path: str
    query: Mapping[str, str]
    headers: Message
    body: bytes


@dataclass(frozen=True)
class Response:
    """An HTTP response. A string ``body`` is sent unchanged; any other is encoded as JSON."""

    status: int = 200
    body: Any = ""
    headers: Mapping[str, str] = field(default_factory=dict)


class Server(ThreadingHTTPServer):
    """Listens immediately. `serve_forever` handles requests in a fixed thread pool, so the threads reuse the
    connections that they opened."""

    request_queue_size = 256

    def __init__(
        self, listen: str, answer: Callable[[Request], Response], *, threads: int = 16
    ) -> None:
        host, _, port = listen.rpartition(":")
        self.answer = answer
        self._pool = ThreadPoolExecutor(threads)
        super().__init__((host, int(port)), _Handler)

    def process_request(self, request: Any, client_address: Any) -> None:
        self._pool.submit(self.process_request_thread, request, client_address)

    def handle_error(self, request: Any, client_address: Any) -> None:
        if not isinstance(sys.exception(), OSError):  # a client that disconnects is normal
            super().handle_error(request, client_address)

    def server_close(self) -> None:
        super().server_close()
        self._pool.shutdown(wait=False, cancel_futures=True)


class _Handler(BaseHTTPRequestHandler):
    server: Server
    timeout = _READ_TIMEOUT

    def _answer(self) -> None:
        parts = urlsplit(self.path)
        length = int(self.headers.get("Content-Length") or 0)
        body = self.rfile.read(length)
        # The client disconnected; storing this part would look like a corrupt write.
        if len(body) < length:
            return

        request = Request(
            self.command, parts.path, dict(parse_qsl(parts.query)), self.headers, body
        )
        response = self.server.answer(request)
        text = response.body if isinstance(response.body, str) else json.dumps(response.body)
        data = text.encode()
        self.send_response(response.status)
        for name, value in {**response.headers, "Content-Length": str(len(data))}.items():
            self.send_header(name, value)

        self.end_headers()
        self.wfile.write(data)

    do_GET = do_PUT = do_POST = do_DELETE = _answer  # noqa: N815 - the names that http.server looks for

    def log_message(self, *args: Any) -> None:
        """Disables the access log."""
