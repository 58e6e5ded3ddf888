"""A probe finds the end of each valid HTTP/1.1 response, also if the server leaves the connection open."""

from __future__ import annotations

import threading
from contextlib import suppress
from socketserver import StreamRequestHandler, ThreadingTCPServer

import pytest

from pytest_k8sha import Target, availability

pytestmark = pytest.mark.slow

FINAL = b"HTTP/1.1 200 OK\r\nContent-Length: 4\r\n\r\n"
HINTS = b"HTTP/1.1 103 Early Hints\r\nLink: </cart.js>; rel=preload\r\n\r\n"
CHUNKED = b"HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n4\r\ncart\r\n0\r\n"

RESPONSES = {
    "interim responses": ({}, b"HTTP/1.1 102 Processing\r\n\r\n" + HINTS + FINAL + b"cart"),
    "interim responses on one connection": ({"keep_alive": True}, HINTS + FINAL + b"cart"),
    "trailers": ({}, CHUNKED + b"Server-Timing: db;dur=3\r\n\r\n"),
    "HEAD": ({"method": "HEAD"}, FINAL),
}


@pytest.mark.parametrize("case", RESPONSES)
def test_the_final_response_counts(case: str) -> None:
    options, response = RESPONSES[case]

    class Answer(StreamRequestHandler):
        def handle(self) -> None:
            with suppress(ConnectionError):  # the probe resets its connections
                for line in self.rfile:
                    if line == b"\r\n":
                        self.wfile.write(response)

    with ThreadingTCPServer(("127.0.0.1", 0), Answer) as server:
        threading.Thread(target=server.serve_forever, args=(0.05,)).start()
        target = Target(f"http://127.0.0.1:{server.server_address[1]}/", **options)
        try:
            with availability(target, rate=5, timeout=10) as probe:
                pass
        finally:
            server.shutdown()

    assert not probe.outage().failed
