"""A WebSocket over real TLS gives its reader every frame that has arrived."""

from __future__ import annotations

import base64
import hashlib
import http.client
import json
import socket
import ssl
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, closing

import pytest
from websocket import ABNF

from pytest_k8sha.clusters.kube.kubeconfig import single_context
from pytest_k8sha.clusters.kube.streaming.exec_session import ExecSession
from pytest_k8sha.clusters.kube.streaming.stream import Stream
from pytest_k8sha.clusters.providers.local.certs import Authority
from pytest_k8sha.clusters.providers.local.nodes import connect
from pytest_k8sha.core import clock

STDOUT = 1
STDERR = 2
TIMEOUT = 30
EXEC_PATH = "/api/v1/namespaces/shop/pods/db/exec"
WEBSOCKET_GUID = "258EAFA5-E914-47DA-95CA-C5AB0DC85B11"  # RFC 6455, section 1.3


class ExecServer:
    """Accepts one WebSocket on the loopback interface, as the API server does for `exec`."""

    def __init__(self, folder, cleanup):
        authority = Authority.create("streams")
        pair = authority.issue("server", hosts=("127.0.0.1",))
        (folder / "server.crt").write_text(pair.cert)
        (folder / "server.key").write_text(pair.key)
        (folder / "ca.crt").write_text(authority.pair.cert)
        self._tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        self._tls.load_cert_chain(folder / "server.crt", folder / "server.key")

        self._cleanup = cleanup
        listener = cleanup.enter_context(socket.create_server(("127.0.0.1", 0)))
        listener.settimeout(TIMEOUT)
        pool = cleanup.enter_context(ThreadPoolExecutor(1))
        self._connection = pool.submit(self._accept, listener)

        cluster = {
            "server": f"https://127.0.0.1:{listener.getsockname()[1]}",
            "certificate-authority": str(folder / "ca.crt"),
        }
        kubeconfig = single_context("test", cluster, {"token": "any"})
        (folder / "kubeconfig").write_text(json.dumps(kubeconfig))
        self.client = connect(folder / "kubeconfig", folder)
        self.client.guard.claim("shop")  # or the guard would first ask the server who owns it

    def _accept(self, listener):
        plain, _ = listener.accept()
        plain.settimeout(TIMEOUT)
        connection = self._cleanup.enter_context(self._tls.wrap_socket(plain, server_side=True))
        with connection.makefile("rb") as request:
            request.readline()
            key = http.client.parse_headers(request)["Sec-WebSocket-Key"]

        digest = hashlib.sha1((key + WEBSOCKET_GUID).encode(), usedforsecurity=False).digest()
        response = [
            "HTTP/1.1 101 Switching Protocols",
            "Upgrade: websocket",
            "Connection: Upgrade",
            f"Sec-WebSocket-Accept: {base64.b64encode(digest).decode()}",
            "Sec-WebSocket-Protocol: v5.channel.k8s.io",
        ]
        connection.sendall("\r\n".join(response).encode() + b"\r\n\r\n")
        return connection

    def send(self, *frames):
        """Sends the frames in one TLS record."""
        self._connection.result(TIMEOUT).sendall(b"".join(frames))


def server_frame(opcode, payload):
    """Returns a final frame with a short payload. A server does not mask it."""
    return bytes([0x80 | opcode, len(payload)]) + payload


def data_frame(channel, data):
    return server_frame(ABNF.OPCODE_BINARY, bytes([channel]) + data)


def close_frame():
    return server_frame(ABNF.OPCODE_CLOSE, b"")


@pytest.fixture
def server(tmp_path, monkeypatch):
    for variable in ("HTTPS_PROXY", "https_proxy", "HTTP_PROXY", "http_proxy"):
        monkeypatch.delenv(variable, raising=False)
    with ExitStack() as cleanup:
        yield ExecServer(tmp_path, cleanup)


@pytest.fixture
def stream(server):
    with closing(server.client.socket(EXEC_PATH, query={}, timeout=TIMEOUT)) as opened:
        yield opened


def test_one_update_reads_all_frames_of_a_tls_record(server, stream):
    """TLS decrypts them all with the first, and the socket is then no longer readable."""
    server.send(
        data_frame(STDOUT, b"rows"),
        data_frame(STDERR, b"a notice"),
        data_frame(STDOUT, b" and more"),
        close_frame(),
    )

    stream.update(TIMEOUT)

    assert stream.take(STDOUT) == b"rows and more"
    assert stream.take(STDERR) == b"a notice"
    assert stream.take(STDOUT) == b""


def test_a_close_frame_closes_the_stream_and_keeps_earlier_data(server, stream):
    """The last output of a command often arrives together with the end of the connection."""
    server.send(data_frame(STDOUT, b"last"), close_frame())

    stream.update(TIMEOUT)

    assert not stream.is_open()
    assert stream.take(STDOUT) == b"last"


def test_a_session_does_not_wait_for_output_that_has_arrived(server, monkeypatch):
    """The last line of a response arrives after the session has read stdout, and before it reads stderr."""
    take = Stream.take

    def take_and_send_last_line(stream, channel):
        data = take(stream, channel)
        if channel == STDOUT and data == b"rows\n":
            server.send(data_frame(STDOUT, b"status 1\n"))
        return data

    monkeypatch.setattr(Stream, "take", take_and_send_last_line)
    with closing(ExecSession(server.client, "db", "shop", ["psql"])) as session:
        server.send(data_frame(STDOUT, b"rows\n"))
        deadline = clock.Deadline(10)

        response = session.ask(b"select", until=b"status ", timeout=20)

        assert response == (b"rows\n", b"1")
        assert not deadline.passed
        server.send(close_frame())  # or closing the session waits for it
