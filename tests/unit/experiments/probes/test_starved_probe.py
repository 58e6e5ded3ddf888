"""A probe whose process gets little CPU time neither blames the service for that, nor hides an outage."""

from __future__ import annotations

import threading
from collections.abc import Iterator
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

import psutil
import pytest

from pytest_k8sha import availability

pytestmark = pytest.mark.slow

TIMEOUT = 3.0


class Page(BaseHTTPRequestHandler):
    def do_GET(self) -> None:
        if self.server.is_open.wait(60):
            self.send_response_only(200)
            self.end_headers()


@pytest.fixture
def server() -> Iterator[ThreadingHTTPServer]:
    with ThreadingHTTPServer(("127.0.0.1", 0), Page) as server:
        server.is_open = threading.Event()
        server.is_open.set()
        server.handle_error = lambda *_: None  # the probe resets its connections
        threading.Thread(target=server.serve_forever, args=(0.05,)).start()
        yield server
        server.is_open.set()
        server.shutdown()


@pytest.mark.parametrize("hangs", [False, True], ids=["healthy", "hanging"])
def test_only_the_service_fails_requests(server: ThreadingHTTPServer, hangs: bool) -> None:
    """The probe is suspended while requests are in flight, until after their timeout."""
    earlier = set(psutil.Process().children())
    with availability(f"http://127.0.0.1:{server.server_port}/", rate=5, timeout=TIMEOUT) as probe:
        (sender,) = set(psutil.Process().children()) - earlier
        server.is_open.clear()
        threading.Event().wait(0.7)

        sender.suspend()
        if not hangs:
            server.is_open.set()
        threading.Event().wait(TIMEOUT + 0.5)
        sender.resume()
        threading.Event().wait(1.0)

    # The requests before the gap are those that were in flight.
    last_missed = max(s.k for s in probe.samples() if not s.sent)
    failed_in_flight = [s for s in probe.outage().failures if s.k < last_missed]
    assert bool(failed_in_flight) is hangs
