"""Faults on single connections with plain TCP and TLS."""

import socket
import socketserver
from contextlib import ExitStack, suppress
from types import SimpleNamespace

import pytest


@pytest.fixture
def store(serve):
    """A server that greets, and then echoes each line."""
    received = []

    class Handler(socketserver.StreamRequestHandler):
        def handle(self):
            with suppress(OSError):
                self.wfile.write(b"hello")
                for line in self.rfile:
                    received.append(line)
                    self.wfile.write(line)

    proxied = serve(Handler)
    with ExitStack() as clients:

        def connect():
            client = clients.enter_context(socket.create_connection(proxied.address, timeout=30))
            assert client.recv(100) == b"hello"
            return client

        yield SimpleNamespace(proxied=proxied, connect=connect, received=received)


def is_echoed(client, line=b"add\n"):
    client.sendall(line)
    try:
        return client.recv(100) == line
    except ConnectionResetError:
        return False


def test_pooled_connections_are_counted_in_the_order_of_their_use(store):
    older = store.connect()
    newer = store.connect()
    store.proxied.inject("call 2 refuse")

    assert [is_echoed(client) for client in (newer, newer, older)] == [True, True, False]
    assert is_echoed(store.connect())
    assert len(store.received) == 3


def test_only_the_selected_connection_hangs(store):
    held = store.connect()
    store.proxied.inject("call 1 hang")
    held.sendall(b"held\n")
    store.proxied.expect("answered", "hang")
    assert is_echoed(store.connect())

    store.proxied.undo()
    assert held.recv(100) == b"held\n"
    assert store.received == [b"add\n", b"held\n"]


def test_the_reply_is_dropped_and_not_the_greeting(store):
    store.proxied.inject("call 1 drop-response")
    assert not is_echoed(store.connect())
    assert is_echoed(store.connect())
    assert len(store.received) == 2
    store.proxied.expect("answered", "drop-response dropped", "answered", "answered")


def test_the_reply_to_a_half_closed_client_is_dropped(store):
    store.proxied.inject("drop-response")
    client = store.connect()
    client.sendall(b"without a newline")
    client.shutdown(socket.SHUT_WR)
    store.proxied.expect("answered", "drop-response dropped")


@pytest.mark.parametrize("fault", ["drop-response", "/ship refuse"])
def test_a_tls_handshake_is_neither_a_response_nor_an_operation(store, fault):
    store.proxied.inject(fault)
    assert is_echoed(store.connect(), b"\x16\x03\x01 a handshake record\n")
    store.proxied.expect("answered", "answered")
