"""Faults on single gRPC calls that share a connection, between grpcio's client and server."""

import json
from concurrent.futures import ThreadPoolExecutor
from queue import Queue
from types import SimpleNamespace

import grpc
import pytest

from pytest_k8sha.core import clock
from pytest_k8sha.experiments.calls.agent import relay

LARGE = b"x" * 3_000_000
UNAVAILABLE = grpc.StatusCode.UNAVAILABLE
RETRY_CHARGE = {
    "name": [{"service": "test.Shop", "method": "Charge"}],
    "retryPolicy": {
        "maxAttempts": 2,
        "initialBackoff": "0.01s",
        "maxBackoff": "0.01s",
        "backoffMultiplier": 1,
        "retryableStatusCodes": ["UNAVAILABLE"],
    },
}


@pytest.fixture
def shop(proxy):
    """Each method echoes its messages. The server notes when a call starts, and when it finishes."""
    started = []
    finished = []

    class Handler(grpc.GenericRpcHandler):
        def service(self, details):
            method = details.method.rpartition("/")[2]
            started.append(method)

            def echo(messages, _):
                yield from messages
                finished.append(method)

            return grpc.stream_stream_rpc_method_handler(echo)

    config = json.dumps({"methodConfig": [RETRY_CHARGE]})
    options = [("grpc.enable_http_proxy", 0), ("grpc.service_config", config)]
    with ThreadPoolExecutor(8) as pool:
        server = grpc.server(pool, [Handler()])
        proxied = proxy(server.add_insecure_port("127.0.0.1:0"))
        server.start()
        with grpc.insecure_channel("{}:{}".format(*proxied.address), options) as channel:

            def call(method, message=b"order"):
                return channel.unary_unary(f"/test.Shop/{method}").future(message, timeout=60)

            def chat(messages):
                return channel.stream_stream("/test.Shop/Chat")(messages, timeout=60)

            yield SimpleNamespace(
                proxied=proxied, call=call, chat=chat, started=started, finished=finished
            )
        server.stop(0).wait(10)

    assert len({call.connection for call in proxied.caller.calls}) == 1


@pytest.fixture
def messages():
    """The messages of a streaming request. None ends it."""
    queue = Queue()
    yield queue
    queue.put(None)


@pytest.mark.parametrize(
    ("action", "code"), [("refuse", UNAVAILABLE), ("status ABORTED", grpc.StatusCode.ABORTED)]
)
def test_one_call_fails_without_a_transparent_retry_while_a_stream_goes_on(
    shop, messages, action, code
):
    replies = shop.chat(iter(messages.get, None))
    messages.put(b"before")
    assert next(replies) == b"before"

    shop.proxied.inject(f"Shop/Ship call 1 {action}")
    assert shop.call("Ship", LARGE).code() == code
    messages.put(b"after")
    assert next(replies) == b"after"
    assert shop.started == ["Chat"]


def test_a_streaming_call_gets_the_status_and_never_reaches_the_server(shop, messages):
    shop.proxied.inject("Chat status NOT_FOUND")
    assert shop.chat(iter(messages.get, None)).code() == grpc.StatusCode.NOT_FOUND
    assert shop.call("Quote").result() == b"order"
    assert shop.started == ["Quote"]

    calls = [(call.operation, call.status) for call in shop.proxied.caller.calls]
    assert calls == [("test.Shop/Chat", 404), ("test.Shop/Quote", 200)]


def test_a_retry_policy_makes_the_server_work_twice_after_a_dropped_response(shop):
    shop.proxied.inject("call 1 drop-response")
    assert shop.call("Charge").result() == b"order"
    assert shop.finished == ["Charge", "Charge"]
    shop.proxied.expect("drop-response dropped", "answered")


def test_the_server_finishes_a_dropped_stream_that_exceeds_the_windows(shop, monkeypatch):
    monkeypatch.setattr(relay, "RESPONSE_TIMEOUT", 60)
    shop.proxied.inject("Chat drop-response")
    assert shop.chat(iter([LARGE] * 4)).code() == UNAVAILABLE
    assert shop.finished == ["Chat"]
    assert shop.call("Quote", LARGE).result() == LARGE


def test_a_dropped_stream_that_never_ends_is_cut_off(shop, messages, monkeypatch):
    monkeypatch.setattr(relay, "RESPONSE_TIMEOUT", 0.05)
    shop.proxied.inject("Chat drop-response")
    messages.put(b"subscribe")
    assert shop.chat(iter(messages.get, None)).code() == UNAVAILABLE
    assert shop.call("Quote").result() == b"order"


@pytest.mark.parametrize(
    ("action", "started"), [("hang", ["Quote"]), ("drop-response hang", ["Ship", "Quote"])]
)
def test_a_hanging_call_is_seen_to_give_up(shop, action, started):
    name = action.split()[0]
    shop.proxied.inject(f"Ship {action}")
    hanging = shop.call("Ship")
    shop.proxied.expect(name)
    hanging.cancel()
    shop.proxied.expect(f"{name} cancelled")

    shop.proxied.undo()
    assert shop.call("Quote").result() == b"order"
    assert shop.started == started


def test_a_dropped_response_fails_its_call_at_the_limit_of_the_hang(shop):
    shop.proxied.inject("drop-response hang", limit=0.05)
    assert shop.call("Ship").code() == UNAVAILABLE
    shop.proxied.expect("drop-response limit")


def test_held_calls_are_overtaken_and_then_get_their_own_responses(shop):
    shop.proxied.inject("Ship hang")
    requests = [LARGE + bytes([number]) for number in range(3)]
    held = [shop.call("Ship", request) for request in requests]
    shop.proxied.expect(*["hang"] * 3)
    assert shop.call("Quote", LARGE).result() == LARGE
    assert shop.started == ["Quote"]

    shop.proxied.undo()
    assert [call.result() for call in held] == requests
    assert shop.call("Quote", LARGE).result() == LARGE


def test_only_the_second_call_is_delayed(shop):
    shop.proxied.inject("call 2 delay 200ms")
    timer = clock.Deadline(0)
    for _ in range(3):
        assert shop.call("Ship").result() == b"order"
    assert timer.spent >= 0.2
    shop.proxied.expect("answered", "delay answered", "answered")
