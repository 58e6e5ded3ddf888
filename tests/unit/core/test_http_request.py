"""What a request to a server other than Kubernetes follows, reads, raises and logs."""

import logging
import socket
import threading
from http.server import BaseHTTPRequestHandler, HTTPServer

import pytest

from pytest_k8sha.core.network import http_request

REDIRECTS = {"/moved": "/page", "/loop": "/loop", "/local-file": "file:///no-such-file"}


class Handler(BaseHTTPRequestHandler):
    def do_GET(self):
        self.send_response(302 if self.path in REDIRECTS else 200)
        self.send_header("Location", REDIRECTS.get(self.path, ""))
        self.send_header("Content-Length", "99" if self.path == "/cut" else "4")
        self.end_headers()
        self.wfile.write(b"cart")

    def log_message(self, *_):
        pass


@pytest.fixture(scope="module")
def url():
    with HTTPServer(("127.0.0.1", 0), Handler) as server:
        threading.Thread(target=server.serve_forever, args=(0.01,), daemon=True).start()
        yield f"http://127.0.0.1:{server.server_port}"
        server.shutdown()


def test_a_redirect_is_followed_only_on_request(url):
    assert http_request.ask("GET", f"{url}/moved", timeout=10).status == 302
    assert http_request.ask("GET", f"{url}/moved", timeout=10, follow_redirects=True).status == 200


@pytest.mark.parametrize("path", ["/loop", "/local-file", "/cut"])
def test_an_unusable_response_is_an_error(url, path):
    with pytest.raises(ConnectionError):
        http_request.ask("GET", url + path, timeout=10, follow_redirects=True)


def test_the_body_is_read_up_to_the_limit(url):
    assert http_request.ask("GET", url, timeout=10, max_bytes=2).body == b"ca"


def test_a_closed_port_is_told_from_other_failures():
    """Only then is a write known to have failed."""
    with socket.create_server(("127.0.0.1", 0)) as listener:
        port = listener.getsockname()[1]

    with pytest.raises(ConnectionRefusedError):
        http_request.ask("PUT", f"http://127.0.0.1:{port}/", timeout=10)


def test_the_url_is_not_logged(url, caplog):
    """The path of a webhook is its password."""
    with caplog.at_level(logging.DEBUG):
        http_request.ask("GET", f"{url}/hunter2", timeout=10)

    assert "hunter2" not in caplog.text
