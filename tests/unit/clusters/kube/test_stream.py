"""Frames of a WebSocket over real TLS: a reader gets all that has arrived."""

from __future__ import annotations

import socket
import ssl
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor

import pytest
from websocket import ABNF, WebSocket

from pytest_k8sha.clusters.kube.exec_session import ExecSession
from pytest_k8sha.clusters.kube.stream import Stream
from pytest_k8sha.clusters.providers.local.certs import Authority
from pytest_k8sha.core import clock

OUT, ERR = 1, 2


@pytest.fixture(scope="module")
def contexts(tmp_path_factory: pytest.TempPathFactory) -> tuple[ssl.SSLContext, ssl.SSLContext]:
    """Those of a client and of a server that it trusts."""
    authority, folder = Authority.create("streams"), tmp_path_factory.mktemp("tls")
    served = authority.issue("server", hosts=("server",))
    (folder / "cert").write_text(served.cert)
    (folder / "key").write_text(served.key)
    server = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    server.load_cert_chain(folder / "cert", folder / "key")
    return ssl.create_default_context(cadata=authority.pair.cert), server


@pytest.fixture
def ends(contexts: tuple[ssl.SSLContext, ssl.SSLContext]) -> Iterator[tuple[Stream, ssl.SSLSocket]]:
    """A stream, and the server's end of its connection."""
    near, far = socket.socketpair()
    client, server = contexts
    with ThreadPoolExecutor(1) as pool:
        accepted = pool.submit(server.wrap_socket, far, server_side=True)
        web = WebSocket()
        web.sock, web.connected = client.wrap_socket(near, server_hostname="server"), True
        there = accepted.result(timeout=30)
    web.settimeout(30)
    stream = Stream.__new__(Stream)
    stream.sock, stream.subprotocol, stream._connected = web, "v5.channel.k8s.io", True
    stream._channels, stream._closed_channels, stream.binary = {}, set(), True
    yield stream, there
    for one in (web.sock, there):
        one.close()


def frame(channel: int, data: bytes) -> bytes:
    """As a server sends it, which masks nothing."""
    return ABNF(1, 0, 0, 0, ABNF.OPCODE_BINARY, 0, bytes([channel]) + data).format()


def test_frames_of_one_record_arrive_together(ends: tuple[Stream, ssl.SSLSocket]) -> None:
    """TLS decrypts them all with the first, and the socket then shows nothing: none of them is waited for."""
    stream, server = ends
    server.sendall(frame(OUT, b"rows") + frame(ERR, b"a notice") + frame(OUT, b" and more"))
    stream.update(30)
    assert (stream.take(OUT), stream.take(ERR), stream.take(OUT)) == (
        b"rows and more",
        b"a notice",
        b"",
    )


def test_an_answer_that_comes_in_parts_is_not_waited_for(
    ends: tuple[Stream, ssl.SSLSocket], monkeypatch: pytest.MonkeyPatch
) -> None:
    """A command prints its answer and, a moment later, the line that ends it, at any moment between two looks."""
    stream, server = ends
    monkeypatch.setattr(
        "pytest_k8sha.clusters.kube.exec_session.connect", lambda *_, **__: (stream, "/exec")
    )
    talk = ExecSession(None, "pod", "space", ["psql"])  # type: ignore[arg-type]
    take = stream.take

    def late(channel: int) -> bytes:
        """The end comes after the outputs were read, and before the complaints are."""
        found = take(channel)
        if channel == OUT and found == b"rows\n":
            server.sendall(frame(OUT, b"said 1\n"))
        return found

    monkeypatch.setattr(stream, "take", late)
    deadline = clock.Deadline(10)
    server.sendall(frame(OUT, b"rows\n"))
    assert talk.ask(b"select", b"said ", 20) == (b"rows\n", b"1")
    assert not deadline.passed


def test_the_end_of_the_connection_is_seen(ends: tuple[Stream, ssl.SSLSocket]) -> None:
    """With all that came before it."""
    stream, server = ends
    server.sendall(frame(OUT, b"last") + ABNF(1, 0, 0, 0, ABNF.OPCODE_CLOSE, 0, b"").format())
    stream.update(30)
    assert (stream.take(OUT), stream.is_open()) == (b"last", False)
