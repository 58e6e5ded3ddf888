"""A connection that is held: what a flow feels that was there before, over a real socket."""

from __future__ import annotations

import socket
from collections.abc import Iterator
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

import pytest

from pytest_k8sha.core import clock
from pytest_k8sha.core.errors import UsageError
from pytest_k8sha.experiments.probes.availability import availability
from pytest_k8sha.experiments.probes.sample import RequestOutcome
from pytest_k8sha.experiments.probes.target import Target
from tests.beside import served, soon


class Server(ThreadingHTTPServer):
    """Answers with the number of the connection that a request came by. ``slow`` is how long the next answer takes."""

    daemon_threads = True

    def __init__(self) -> None:
        self.lines: list[socket.socket] = []
        self.slow = 0.0
        super().__init__(("127.0.0.1", 0), Handler)


class Handler(BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"
    server: Server

    def setup(self) -> None:
        super().setup()
        self.server.lines.append(self.connection)
        self.number = len(self.server.lines)

    def do_GET(self) -> None:
        if self.server.slow:
            wait, self.server.slow = self.server.slow, 0.0
            clock.pause(wait)
        body = f"connection {self.number}".encode()
        self.send_response(200)
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)

    def log_message(self, *args: object) -> None:
        """Nothing."""


@pytest.fixture
def server() -> Iterator[Server]:
    with served(Server()) as made:
        yield made


def test_a_held_connection_is_not_opened_again(server: Server) -> None:
    """Every request goes over one connection. An answer that comes too late is not taken for the next one; once the
    connection has ended every request fails, while new connections are served."""
    url = f"http://127.0.0.1:{server.server_address[1]}/"
    with availability(Target(url, instance="body", keep_alive=True), rate=50, timeout=1) as probe:
        soon(lambda: len(probe.samples()) > 10)
        server.slow = 1.5
        soon(lambda: any(s.outcome is RequestOutcome.TIMEOUT for s in probe.samples()))
        soon(lambda: probe.samples()[-1].ok)
        assert probe.outage().instances.keys() == {"connection 1"}
        server.lines[0].shutdown(socket.SHUT_RDWR)
        soon(lambda: probe.samples()[-1].outcome is RequestOutcome.RESET)
        since = clock.now()
        with availability(Target(url, instance="body"), rate=50, timeout=20) as new:
            soon(lambda: len(new.samples()) > 5)
    later = [s for s in probe.samples() if s.sent > since]
    assert later
    assert {s.outcome for s in later if s.outcome is not RequestOutcome.MISSED} == {
        RequestOutcome.RESET
    }
    assert new.outage().failed == 0


def test_only_http_is_held() -> None:
    """Refused when it is ordered, not when the probe runs."""
    with pytest.raises(UsageError, match="keep_alive"):
        Target("tcp://127.0.0.1:80", keep_alive=True)
