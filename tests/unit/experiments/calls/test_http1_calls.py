"""Faults on single HTTP/1 calls, between Python's client and server."""

import re
import socket
from contextlib import closing, suppress
from http.client import HTTPConnection
from http.server import BaseHTTPRequestHandler
from types import SimpleNamespace

import pytest

from pytest_k8sha.core import clock
from pytest_k8sha.core.wait import eventually
from pytest_k8sha.experiments.calls.agent import connection, relay

LOOKS_LIKE_A_REQUEST = b"POST /ship HTTP/1.1\r\n\r\n"
BODIES = pytest.mark.parametrize(
    "body",
    [b"", b"x" * 8_000_000, [LOOKS_LIKE_A_REQUEST, b"0\r\n\r\n" * 50_000]],
    ids=["empty", "large", "chunked"],
)


class Shop(BaseHTTPRequestHandler):
    """Echoes the body. Notes a path when its request arrives, and when its response is sent."""

    protocol_version = "HTTP/1.1"

    def handle(self):
        self.state.connections.append(self.connection)
        with suppress(OSError):
            super().handle()

    def log_message(self, *_):
        pass

    def parse_request(self):
        self.state.received.append(self.raw_requestline.split()[1].decode())
        return super().parse_request()

    def read_body(self):
        if not self.headers["Transfer-Encoding"]:
            return self.rfile.read(int(self.headers["Content-Length"] or 0))

        body = b""
        while size := int(self.rfile.readline(), 16):
            body += self.rfile.read(size + 2)[:-2]
        self.rfile.readline()
        return body

    def do_POST(self):
        body = self.read_body() + b"."
        self.wfile.write(b"HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n")
        self.wfile.write(b"%x\r\n%b\r\n" % (len(body), body))
        if self.path != "/endless":
            self.state.finished.append(self.path)
            self.wfile.write(b"0\r\n\r\n")

    def do_HEAD(self):
        self.wfile.write(b"HTTP/1.1 404 Not Found\r\nContent-Length: 500\r\n\r\n")

    def do_GET(self):
        self.wfile.write(b"HTTP/1.1 101 Switching Protocols\r\n\r\n")
        self.wfile.write(self.rfile.read(4))

    def do_DELETE(self):
        self.close_connection = True


@pytest.fixture
def shop(serve):
    shop = SimpleNamespace(received=[], finished=[], connections=[])

    class Handler(Shop):
        state = shop

    shop.proxied = serve(Handler)
    with closing(HTTPConnection(*shop.proxied.address, timeout=30)) as shop.client:
        yield shop


@pytest.fixture
def raw(shop):
    with socket.create_connection(shop.proxied.address, timeout=30) as client:
        yield client


def send(shop, path, body=b"", method="POST"):
    """Returns the status, or ``reset``."""
    try:
        shop.client.request(method, path, body)
        response = shop.client.getresponse()
        response.read()
    except ConnectionError:
        shop.client.close()
        return "reset"
    return response.status


def statuses_until_closed(client):
    with client.makefile("rb") as responses:
        return [int(status) for status in re.findall(rb"HTTP/1.1 (\d+)", responses.read())]


@BODIES
@pytest.mark.parametrize(("action", "result"), [("status 503", 503), ("refuse", "reset")])
def test_only_the_operation_fails_and_it_never_reaches_the_server(shop, body, action, result):
    shop.proxied.inject(f"/ship {action}")
    results = [send(shop, path, body) for path in ("/quote", "/ship", "/quote")]
    assert results == [200, result, 200]
    assert shop.received == ["/quote", "/quote"]


def test_each_call_of_a_connection_has_its_operation_and_status(shop):
    send(shop, "/orders/17?key=secret", method="HEAD")
    send(shop, "/quote", LOOKS_LIKE_A_REQUEST)
    calls = [(call.operation, call.status) for call in shop.proxied.caller.calls]
    assert calls == [("HEAD /orders/*", 404), ("POST /quote", 200)]
    assert len(shop.connections) == 1


def test_a_body_in_a_later_packet_never_reaches_the_server(shop, raw):
    shop.proxied.inject("call 1 status 503")
    raw.sendall(b"POST /ship HTTP/1.1\r\nContent-Length: %d\r\n\r\n" % len(LOOKS_LIKE_A_REQUEST))
    eventually(lambda: shop.proxied.caller.calls)
    raw.sendall(LOOKS_LIKE_A_REQUEST)

    assert statuses_until_closed(raw) == [503]
    assert send(shop, "/after") == 200
    assert shop.received == ["/after"]


def test_a_request_is_recognized_when_it_arrives_byte_by_byte(shop, raw, monkeypatch):
    monkeypatch.setattr(connection, "FIRST_LINE_TIMEOUT", 30)
    shop.proxied.inject("/ship status 503")
    raw.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
    for byte in LOOKS_LIKE_A_REQUEST:
        raw.sendall(bytes([byte]))
        clock.pause(0.002)
    assert statuses_until_closed(raw) == [503]


def test_a_status_follows_the_response_to_an_earlier_pipelined_request(shop, raw):
    shop.proxied.inject("/ship status 503")
    raw.sendall(b"POST /quote HTTP/1.1\r\n\r\nPOST /ship HTTP/1.1\r\n\r\n")
    assert statuses_until_closed(raw) == [200, 503]
    assert shop.received == ["/quote"]


ASKS_FIRST = b"POST /ship HTTP/1.1\r\nExpect: 100-continue\r\nContent-Length: 4\r\n\r\n"


def test_a_client_that_expects_100_continue_gets_the_status_instead(shop, raw):
    shop.proxied.inject("status 503")
    raw.sendall(ASKS_FIRST)
    assert statuses_until_closed(raw) == [503]
    assert shop.received == []


def test_100_continue_is_not_the_response_that_is_dropped(shop, raw):
    shop.proxied.inject("drop-response")
    raw.sendall(ASKS_FIRST)
    assert raw.recv(100).startswith(b"HTTP/1.1 100")
    shop.proxied.expect("")

    raw.sendall(b"body")
    with pytest.raises(ConnectionResetError):
        raw.recv(100)
    assert shop.finished == ["/ship"]


@BODIES
def test_a_retry_after_a_dropped_response_makes_the_server_work_twice(shop, body):
    shop.proxied.inject("POST /charge call 1 drop-response")
    results = [send(shop, path, body) for path in ("/quote", "/charge", "/charge")]
    assert results == [200, "reset", 200]
    assert shop.finished == ["/quote", "/charge", "/charge"]
    shop.proxied.expect("answered", "drop-response dropped", "answered")


def test_no_response_is_dropped_if_the_server_sends_none(shop):
    shop.proxied.inject("drop-response")
    assert send(shop, "/", method="DELETE") == "reset"
    shop.proxied.expect("error")


def test_a_dropped_response_that_never_ends_is_cut_off(shop, monkeypatch):
    monkeypatch.setattr(relay, "RESPONSE_TIMEOUT", 0.05)
    shop.proxied.inject("drop-response")
    assert send(shop, "/endless") == "reset"


def test_a_dropped_response_hangs_until_the_client_gives_up(shop):
    shop.proxied.inject("drop-response hang")
    shop.client.request("POST", "/charge", headers={"Connection": "close"})
    shop.proxied.expect("drop-response")
    shop.client.close()
    shop.proxied.expect("drop-response cancelled")


def test_a_dropped_response_hangs_until_the_fault_ends(shop):
    shop.proxied.inject("drop-response hang")
    shop.client.request("POST", "/charge")
    shop.proxied.expect("drop-response")

    shop.proxied.undo()
    with pytest.raises(ConnectionResetError):
        shop.client.getresponse()
    shop.proxied.expect("drop-response dropped")


def test_a_dropped_response_hangs_until_the_limit(shop):
    shop.proxied.inject("drop-response hang", limit=0.05)
    assert send(shop, "/charge") == "reset"
    shop.proxied.expect("drop-response limit")


def test_a_hanging_operation_blocks_no_other_and_is_not_sent_once_given_up(shop, raw):
    shop.proxied.inject("/ship hang")
    raw.sendall(LOOKS_LIKE_A_REQUEST)
    shop.proxied.expect("hang")
    assert send(shop, "/quote") == 200

    raw.shutdown(socket.SHUT_WR)
    shop.proxied.expect("hang cancelled", "answered")
    shop.proxied.undo()
    with pytest.raises(ConnectionResetError):
        raw.recv(100)
    assert shop.received == ["/quote"]


def test_a_held_request_outlasts_the_idle_timeout_of_the_server(shop, raw):
    shop.proxied.inject("/ship hang")
    raw.sendall(LOOKS_LIKE_A_REQUEST)
    shop.proxied.expect("hang")
    (idle,) = eventually(lambda: shop.connections)
    idle.shutdown(socket.SHUT_RDWR)
    assert send(shop, "/quote") == 200

    shop.proxied.undo()
    assert raw.recv(100).startswith(b"HTTP/1.1 200")


def test_an_upgraded_connection_passes_any_data(shop, raw):
    raw.sendall(b"GET /chat HTTP/1.1\r\nUpgrade: echo\r\n\r\n")
    assert raw.recv(100).startswith(b"HTTP/1.1 101")
    raw.sendall(b"POST")
    assert raw.recv(100) == b"POST"
    assert [call.protocol for call in shop.proxied.caller.calls] == ["http", "tcp"]
