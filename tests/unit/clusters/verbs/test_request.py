"""`Cluster.request`, with a port-forward whose frames each test gives."""

from __future__ import annotations

import threading
from types import SimpleNamespace
from unittest.mock import MagicMock

import pytest

from pytest_k8sha import RequestFailed
from pytest_k8sha.clusters.kube.streaming.forward import DATA, ERRORS
from pytest_k8sha.clusters.verbs import http_exchange
from pytest_k8sha.clusters.verbs.verbs import Verbs
from pytest_k8sha.core import clock
from pytest_k8sha.core.errors import UsageError
from pytest_k8sha.core.wait import eventually

OK = (DATA, b'HTTP/1.1 200 OK\r\nContent-Length: 8\r\nX-Role: primary\r\n\r\n{"a": 1}')
NOT_FOUND = (DATA, b"HTTP/1.1 404 Not Found\r\n\r\nno table orders, password=xk29fq0zz")
REFUSED = (ERRORS, b"dial tcp4 127.0.0.1:8080: connect: connection refused")
SERVICE = {
    "kind": "Service",
    "metadata": {"name": "shop", "namespace": "shop"},
    "spec": {"selector": {"app": "shop"}, "ports": [{"port": 80, "targetPort": 8080}]},
}


class ScriptedForward:
    """Returns one frame for each read, and then ends."""

    def __init__(self, *frames):
        self.frames = list(frames)
        self.sent = b""
        self.aborted = threading.Event()

    @property
    def is_open(self):
        return bool(self.frames)

    def write(self, _lane, data):
        self.sent += data

    def read(self, _timeout):
        return [(0, *self.frames.pop(0))]

    def abort(self):
        self.aborted.set()


@pytest.fixture
def pod():
    now = clock.wall().isoformat()
    ready = {"type": "Ready", "status": "True", "lastTransitionTime": now}
    return {
        "metadata": {"name": "shop-0", "labels": {"app": "shop"}, "creationTimestamp": now},
        "spec": {"containers": [{"name": "shop", "readinessProbe": {}}]},
        "status": {"phase": "Running", "conditions": [ready]},
    }


@pytest.fixture
def connect(monkeypatch):
    mock = MagicMock()
    monkeypatch.setattr(http_exchange, "Forward", mock)
    return mock


@pytest.fixture
def verbs(pod, connect):
    listed = {"Pod": [pod], "Event": []}
    target = MagicMock(get=lambda: SERVICE)
    target.name = "shop"
    target.client.resource = lambda _, kind: SimpleNamespace(list=lambda _: listed[kind])

    verbs = Verbs()
    verbs.guard = SimpleNamespace(unread={})
    vars(verbs).update(name="east", require_real_pods=MagicMock(), _target=lambda *_: target)
    return verbs


def test_the_response_has_its_status_headers_and_body(verbs, connect):
    connect.return_value = ScriptedForward(OK)

    response = verbs.request("service/shop", "GET /")

    assert response.status == 200
    assert response.headers["x-role"] == "primary"
    assert response.json() == {"a": 1}


@pytest.mark.parametrize(
    "message",
    [
        b"HTTP/1.0 200 OK\r\n\r\n\xff\x00",
        b"HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n2\r\n\xff\x00\r\n0\r\n\r\n",
    ],
)
def test_a_body_without_a_length_is_read_to_its_end(verbs, connect, message):
    connect.return_value = ScriptedForward(*[(DATA, bytes([byte])) for byte in message])

    assert verbs.request("service/shop", "GET /").content == b"\xff\x00"


@pytest.mark.parametrize(
    ("body", "content", "content_type"),
    [
        ("é", b"\xc3\xa9", b"text/plain"),
        (b"\xff", b"\xff", b"application/octet-stream"),
        ({}, b"{}", b"application/json"),
    ],
)
def test_the_body_is_encoded_by_its_type(verbs, connect, body, content, content_type):
    connect.return_value = ScriptedForward(OK)

    verbs.request("service/shop", "PUT /a b?c=%2F", body)

    head, _, sent = connect.return_value.sent.partition(b"\r\n\r\n")
    assert head.startswith(b"PUT /a%20b?c=%2F HTTP/1.1")
    assert b"Content-Type: " + content_type in head
    assert sent == content


def test_an_error_status_fails_and_shows_no_token(verbs, connect):
    connect.return_value = ScriptedForward(NOT_FOUND)

    with pytest.raises(RequestFailed) as failure:
        verbs.request("service/shop", "GET /?token=xk29fq0zz")

    assert failure.value.response.status == 404
    assert "no table orders" in str(failure.value)
    assert "xk29fq0zz" not in str(failure.value)


def test_only_the_requested_status_passes(verbs, connect):
    connect.side_effect = [ScriptedForward(NOT_FOUND), ScriptedForward(OK)]

    assert verbs.request("service/shop", "GET /", status=404).status == 404
    with pytest.raises(RequestFailed):
        verbs.request("service/shop", "GET /", status=404)


@pytest.mark.parametrize("frames", [[], [REFUSED], [(ERRORS, b"reset")], [(DATA, OK[1][:-1])]])
def test_a_request_without_a_complete_response_is_not_repeated(verbs, connect, frames):
    connect.return_value = ScriptedForward(*frames)

    with pytest.raises(RequestFailed) as failure:
        verbs.request("service/shop", "GET /")

    assert failure.value.response is None
    assert connect.call_count == 1


def test_a_new_pod_without_a_probe_gets_time_to_listen(verbs, connect, pod):
    del pod["spec"]["containers"][0]["readinessProbe"]
    connect.side_effect = [ScriptedForward(REFUSED), ScriptedForward(OK)]

    assert verbs.request("service/shop", "GET /").status == 200


def test_a_service_sends_nothing_to_a_pod_that_is_not_ready(verbs, connect, pod):
    pod["status"]["conditions"] = []

    with pytest.raises(RequestFailed):
        verbs.request("service/shop", "GET /")

    connect.assert_not_called()


def test_a_request_that_timed_out_is_not_sent_when_the_cluster_returns(verbs, connect):
    forward = ScriptedForward(OK)
    thawed = threading.Event()
    connect.side_effect = lambda *_, **__: thawed.wait(60) and forward
    started = clock.now()

    with pytest.raises(RequestFailed):
        verbs.request("service/shop", "POST /orders", timeout=0.1)
    thawed.set()

    assert clock.now() - started < 30
    assert forward.aborted.wait(30)
    assert forward.sent == b""


def test_eventually_repeats_a_failed_request(verbs, connect):
    connect.side_effect = map(ScriptedForward, [REFUSED, NOT_FOUND, OK])

    response = eventually(lambda: verbs.request("service/shop", "GET /"), interval=0.001)

    assert response.status == 200


@pytest.mark.parametrize(
    "arguments",
    [
        {"request": "/cart"},
        {"request": "GET /\r\nHost: other"},
        {"body": {1, 2}},
        {"headers": {"X-Count": 1}},
        {"headers": {"X-Note": "two\nlines"}},
        {"status": "404"},
        {"status": ()},
        {"timeout": 0},
    ],
)
def test_invalid_arguments_send_nothing(verbs, connect, arguments):
    with pytest.raises(UsageError):
        verbs.request("service/shop", **{"request": "GET /", **arguments})

    connect.assert_not_called()
