"""The proxy between real clients and servers on the loopback interface: HTTP/1.1, gRPC, TLS and plain TCP."""

import http.client
import socket
import socketserver
import ssl
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from http.server import BaseHTTPRequestHandler

import grpc
import pytest

from pytest_k8sha.core import clock
from pytest_k8sha.core.wait import eventually
from pytest_k8sha.experiments.calls.agent.calls import Call, Caller


class Echo(BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"

    def do_POST(self):
        body = self.rfile.read(int(self.headers["Content-Length"]))
        if self.path == "/hints":
            self.wfile.write(b"HTTP/1.1 103 Early Hints\r\nLink: </a.css>\r\n\r\n")
        self.send_response(500 if body == b"fail" else 200)
        self.send_header("Content-Length", len(body))
        self.end_headers()
        self.wfile.write(body)


@pytest.fixture
def web(serve):
    proxied = serve(Echo)
    client = http.client.HTTPConnection(*proxied.address, timeout=10)

    def post(body=b"hello"):
        client.request("POST", "/", body, {"Host": "Api.Example.test:8080"})
        response = client.getresponse()
        return response.status, response.read()

    assert post() == (200, b"hello")  # every fault meets an open connection
    yield proxied, client, post
    client.close()


def test_http_passes_unchanged_and_each_request_is_one_call(web):
    proxied, _, post = web
    body = bytes(range(256)) * 20_000
    assert post(body) == (200, body)
    assert post(b"fail")[0] == 500
    proxied.expect("answered", "answered", "error")
    assert {(call.protocol, call.host) for call in proxied.caller.calls} == {
        ("http", "api.example.test")
    }


def test_http_gets_the_status_until_the_fault_is_undone(web):
    proxied, _, post = web
    proxied.inject("status 429")
    assert post(b"x" * 1_000_000) == (429, b"")
    proxied.undo()
    assert post() == (200, b"hello")
    proxied.expect("answered", "status error", "answered")


def test_an_http_client_gets_the_equivalent_of_a_grpc_status(web):
    proxied, _, post = web
    proxied.inject("status NOT_FOUND")
    assert post() == (404, b"")


def test_an_interim_response_is_not_the_outcome(serve):
    proxied = serve(Echo)
    with socket.create_connection(proxied.address, timeout=10) as client:
        client.sendall(b"POST /hints HTTP/1.1\r\nContent-Length: 4\r\n\r\nfail")
        proxied.expect("error")


def test_a_hang_measures_the_timeout_of_the_client(web):
    proxied, client, post = web
    proxied.inject("hang")
    client.sock.settimeout(0.3)
    with pytest.raises(TimeoutError):
        post()
    client.close()
    proxied.expect("answered", "hang cancelled")
    assert proxied.caller.calls[1].end - proxied.caller.calls[1].start > 0.1


def test_a_hang_ends_at_its_limit(web):
    proxied, _, post = web
    proxied.inject("hang", limit=0.2)
    assert post() == (200, b"hello")
    proxied.expect("answered", "hang limit")


def test_a_delay_holds_the_request_back(web):
    proxied, _, post = web
    proxied.inject("delay 300ms")
    timer = clock.Deadline(0)
    assert post() == (200, b"hello")
    assert timer.spent >= 0.3
    proxied.expect("answered", "delay answered")


def test_a_refusal_resets_an_open_connection(web):
    proxied, _, post = web
    proxied.inject("refuse")
    with pytest.raises(ConnectionResetError):
        post()
    proxied.expect("answered", "refuse reset")


class Greeter(socketserver.StreamRequestHandler):
    def handle(self):
        with suppress(OSError):
            self.wfile.write(b"welcome")
            self.wfile.write(self.rfile.read()[::-1])


def test_a_server_that_speaks_first_hangs_and_a_half_closed_client_gets_its_answer(serve):
    proxied = serve(Greeter)
    proxied.inject("hang")
    with socket.create_connection(proxied.address, timeout=0.2) as client:
        with pytest.raises(TimeoutError):
            client.recv(100)
        proxied.undo()
        client.settimeout(10)
        assert client.recv(100) == b"welcome"
        client.sendall(b"abc")
        client.shutdown(socket.SHUT_WR)
        assert client.recv(100) == b"cba"


def test_tls_is_named_by_its_server_name_and_gets_no_status(serve):
    proxied = serve(Greeter)
    proxied.inject("status 503")
    hello = ssl.MemoryBIO()
    with suppress(ssl.SSLWantReadError):
        ssl.create_default_context().wrap_bio(
            ssl.MemoryBIO(), hello, server_hostname="pay.example.test"
        ).do_handshake()
    with socket.create_connection(proxied.address, timeout=10) as client:
        client.sendall(hello.read())
        assert client.recv(100) == b"welcome"
        eventually(
            lambda: (
                ("tls", "pay.example.test") in {(c.protocol, c.host) for c in proxied.caller.calls}
            )
        )
    assert not any(call.fault for call in proxied.caller.calls)


def test_a_server_that_is_down_resets_the_client(proxy):
    with socket.socket() as unused:
        unused.bind(("127.0.0.1", 0))
        proxied = proxy(unused.getsockname()[1])
        with (
            pytest.raises(ConnectionResetError),
            socket.create_connection(proxied.address, timeout=10) as client,
        ):
            client.recv(1)
    proxied.expect("refused")


@pytest.fixture
def rpc(proxy):
    handled = []
    echo = grpc.unary_unary_rpc_method_handler(
        lambda request, _: handled.append(request) or request
    )
    with ThreadPoolExecutor(2) as pool:
        server = grpc.server(pool, [grpc.method_handlers_generic_handler("test", {"Echo": echo})])
        proxied = proxy(server.add_insecure_port("127.0.0.1:0"))
        server.start()
        with grpc.insecure_channel(
            "{}:{}".format(*proxied.address), [("grpc.enable_http_proxy", 0)]
        ) as channel:
            call = channel.unary_unary("/test/Echo")
            assert call(b"first", timeout=10) == b"first"
            yield proxied, call, handled
        server.stop(0).wait(10)


@pytest.mark.parametrize(
    ("status", "code"),
    [("503", grpc.StatusCode.UNAVAILABLE), ("NOT_FOUND", grpc.StatusCode.NOT_FOUND)],
)
def test_grpc_gets_the_status_and_its_connection_stays_usable(rpc, status, code):
    """The dropped messages exceed the connection's window, and their headers change the compression table."""
    proxied, call, handled = rpc
    proxied.inject(f"status {status}")
    for number in range(60):
        with pytest.raises(grpc.RpcError) as caught:
            call(b"x" * 300_000, timeout=10, metadata=[("attempt", str(number))])
        assert caught.value.code() == code
    proxied.undo()
    assert call(b"y" * 1_000_000, timeout=10) == b"y" * 1_000_000
    assert len(handled) == 2
    proxied.expect("answered", *["status error"] * 60, "answered")
    assert len({call.connection for call in proxied.caller.calls}) == 1


def test_thousands_of_faulted_grpc_calls_share_one_connection(rpc):
    proxied, call, handled = rpc
    proxied.inject("status PERMISSION_DENIED")
    for _ in range(21):
        futures = [call.future(b"lost", timeout=20) for _ in range(100)]
        assert {future.exception(20).code() for future in futures} == {
            grpc.StatusCode.PERMISSION_DENIED
        }

    proxied.undo()
    assert call(b"next", timeout=10) == b"next"
    assert handled == [b"first", b"next"]
    assert len({call.connection for call in proxied.caller.calls}) == 1


def send_messages_and_status(request, context):
    count, code = request.decode().split()
    yield from [b"message"] * int(count)
    context.set_code(grpc.StatusCode[code])


@pytest.mark.parametrize(
    ("messages", "code", "outcome"),
    [
        (0, "OK", "answered"),
        (2, "OK", "answered"),
        (0, "NOT_FOUND", "answered"),  # like 404
        (0, "UNAVAILABLE", "error"),
        (2, "INTERNAL", "error"),
    ],
)
def test_the_outcome_of_a_grpc_call_follows_its_status(proxy, messages, code, outcome):
    handler = grpc.unary_stream_rpc_method_handler(send_messages_and_status)
    with ThreadPoolExecutor(1) as pool:
        server = grpc.server(
            pool, [grpc.method_handlers_generic_handler("test", {"List": handler})]
        )
        proxied = proxy(server.add_insecure_port("127.0.0.1:0"))
        server.start()
        with grpc.insecure_channel(
            "{}:{}".format(*proxied.address), [("grpc.enable_http_proxy", 0)]
        ) as channel:
            response = channel.unary_stream("/test/List")(f"{messages} {code}".encode(), timeout=10)
            with suppress(grpc.RpcError):
                list(response)
        server.stop(0).wait(10)

    assert response.code().name == code
    proxied.expect(outcome)


def test_a_corrected_outcome_is_reported_again_but_only_once():
    caller = Caller()
    call = caller.add(Call(("127.0.0.1", 80)), "answered")
    caller.correct(call, "error")
    assert caller.calls == [call]

    caller.calls = []  # as after a report
    caller.correct(call, "error")
    assert [call.outcome for call in caller.calls] == ["error"]


def test_a_grpc_call_hangs_until_its_deadline_and_never_reaches_the_handler(rpc):
    proxied, call, handled = rpc
    proxied.inject("hang")
    with pytest.raises(grpc.RpcError) as caught:
        call(b"lost", timeout=0.3)
    assert caught.value.code() == grpc.StatusCode.DEADLINE_EXCEEDED
    proxied.expect("answered", "hang cancelled")
    proxied.undo()
    assert call(b"next", timeout=10) == b"next"
    assert handled == [b"first", b"next"]


def test_a_grpc_call_is_delayed(rpc):
    proxied, call, _ = rpc
    proxied.inject("delay 300ms")
    timer = clock.Deadline(0)
    assert call(b"late", timeout=10) == b"late"
    assert timer.spent >= 0.3


def test_each_of_many_hanging_grpc_calls_is_seen_to_give_up(rpc):
    proxied, call, _ = rpc
    proxied.inject("hang")
    futures = [call.future(b"lost", timeout=1) for _ in range(50)]
    assert {future.exception(10).code() for future in futures} == {
        grpc.StatusCode.DEADLINE_EXCEEDED
    }
    proxied.expect("answered", *["hang cancelled"] * 50)


def test_a_hang_on_a_new_grpc_connection_holds_its_first_call(rpc):
    proxied, _, _ = rpc
    proxied.inject("hang", limit=0.2)
    options = [("grpc.enable_http_proxy", 0), ("grpc.use_local_subchannel_pool", 1)]
    with grpc.insecure_channel("{}:{}".format(*proxied.address), options) as channel:
        assert channel.unary_unary("/test/Echo")(b"late", timeout=10) == b"late"
    proxied.expect("answered", "hang limit")


class Subscription(socketserver.StreamRequestHandler):
    def handle(self):
        with suppress(OSError):
            for _ in range(100):
                self.wfile.write(b"x")
                clock.pause(0.05)


def test_a_hang_of_a_subscription_ends_at_its_limit(serve):
    proxied = serve(Subscription)
    with socket.create_connection(proxied.address, timeout=10) as client:
        assert client.recv(1)
        proxied.inject("hang", limit=0.2)
        proxied.expect("answered", "hang limit")
        assert client.recv(1)
