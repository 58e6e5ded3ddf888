"""The proxy between HTTP/2 peers that do not use gRPC: Node's client and server, and curl."""

import json
import shutil
import socket
import subprocess  # noqa: TID251 - the test talks to its peers while they run
from pathlib import Path

import pytest

from pytest_k8sha.core.runtime import descriptors
from pytest_k8sha.core.wait import eventually
from pytest_k8sha.experiments.calls.agent import headers, http2
from pytest_k8sha.experiments.calls.agent.streams import Streams
from pytest_k8sha.experiments.calls.fault import GRPC_STATUSES

PADDING = 1  # Node's PADDING_STRATEGY_ALIGNED


class Peers:
    """The server and the client of http2_peers.js, with the proxy between them."""

    def __init__(self, process, proxy):
        self._process = process
        self._proxy = proxy

    def ask(self, command, **options):
        self._process.stdin.write(json.dumps({"command": command, **options}) + "\n")
        self._process.stdin.flush()
        assert descriptors.readable([self._process.stdout], 30), f"node does not answer {command}"
        return json.loads(self._process.stdout.readline())

    def listen(self, **options):
        self.proxied = self._proxy(self.ask("listen", **options))
        return self.proxied

    def connect(self, **options):
        """Starts both peers with the same options, and returns the proxy."""
        self.listen(**options)
        self.ask("connect", port=self.proxied.address[1], **options)
        return self.proxied

    def send(self, **request):
        return self.ask("send", requests=[request])[0]

    def received(self, field="path"):
        report = self.ask("report")
        assert report["serverEvents"] == []
        return [request.get(field) for request in report["received"]]


@pytest.fixture
def peers(proxy):
    node = shutil.which("node")
    if not node:
        pytest.skip("node is not installed")

    command = [node, str(Path(__file__).with_name("http2_peers.js"))]
    with subprocess.Popen(
        command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True
    ) as process:
        yield Peers(process, proxy)
        process.kill()


def test_a_request_without_a_body_gets_the_status_and_never_reaches_the_server(peers):
    proxied = peers.connect()
    proxied.inject("status 503")
    for _ in range(3):
        assert peers.send(method="DELETE", path="/carts") == {"status": 503, "size": 0}

    proxied.undo()
    assert peers.send(path="/after")["status"] == 200
    assert peers.received() == ["/after"]
    proxied.expect(*["status error"] * 3, "answered")


def test_the_connection_survives_more_faulted_requests_than_the_server_allows_resets(peers):
    """nghttp2 allows a burst of 1,000 resets."""
    proxied = peers.connect()
    proxied.inject("status 503")
    for _ in range(15):
        responses = peers.ask("send", requests=[{"method": "DELETE"}] * 100)
        assert responses == [{"status": 503, "size": 0}] * 100

    proxied.undo()
    assert peers.send(path="/after")["status"] == 200
    assert peers.received() == ["/after"]


@pytest.mark.parametrize(
    "options",
    [
        {},
        {"settings": {"headerTableSize": 0}},
        {"settings": {"headerTableSize": 200}},
        {"settings": {"headerTableSize": 65536}, "maxDeflateDynamicTableSize": 65536},
        {"paddingStrategy": PADDING},
    ],
    ids=["default", "no table", "small table", "large table", "padding"],
)
def test_headers_arrive_intact_between_faults(peers, options):
    """Each token enters the client's table in a faulted request, and is referred to in the next one."""
    proxied = peers.connect(**options)
    tokens = [f"token-{number % 7}-" + "t" * 40 * (number % 7) for number in range(20)]
    for token in tokens:
        proxied.inject("status 502")
        assert peers.send(token=token)["status"] == 502

        proxied.undo()
        assert peers.send(token=token, weight=100)["token"] == token

    assert peers.received("token") == tokens


def test_a_status_is_valid_right_after_the_client_has_shrunk_its_table(peers):
    """The next header block that the client gets must then announce the new size."""
    proxied = peers.connect()
    assert peers.send(token="kept")["token"] == "kept"
    peers.ask("settings", headerTableSize=100)

    proxied.inject("status 503")
    assert peers.send(token="kept")["status"] == 503
    proxied.undo()
    assert peers.send(token="kept")["token"] == "kept"


def test_large_headers_bodies_trailers_and_pushes_work_during_and_after_a_fault(peers):
    """The token needs CONTINUATION frames, and the body exceeds the windows of the stream and the connection."""
    proxied = peers.connect()
    request = {
        "method": "POST",
        "path": "/push",
        "token": "~" * 40_000,
        "size": 500_000,
        "trailer": "checksum",
    }
    answer = {"status": 200, "token": request["token"], "size": 500_000}
    assert peers.send(**request) == answer

    proxied.inject("status 500")
    assert peers.send(**request) == {"status": 500, "size": 0}

    proxied.undo()
    assert peers.send(**request) == answer
    assert peers.received("trailer") == ["checksum"] * 2
    assert peers.ask("report")["promised"] == ["promised"] * 2


def test_a_request_that_is_given_up_during_a_hang_never_reaches_the_server(peers):
    proxied = peers.connect()
    proxied.inject("hang")
    peers.ask("send", requests=[{"method": "DELETE", "token": "same", "timeout": 200}] * 3)
    proxied.expect(*["hang cancelled"] * 3)

    proxied.undo()
    assert peers.send(path="/after", token="same")["token"] == "same"
    assert peers.received() == ["/after"]


@pytest.mark.parametrize(
    ("path", "size", "outcome"),
    [
        ("/status/204", 0, "answered"),
        ("/status/200", 5, "answered"),
        ("/status/404", 0, "answered"),
        ("/status/500", 5, "error"),
        ("/status/507", 0, "error"),
        ("/hints/503", 5, "error"),
        ("/reset", 0, "error"),
    ],
)
def test_the_outcome_follows_the_status(peers, path, size, outcome):
    proxied = peers.connect()
    peers.send(method="POST", path=path, size=size)
    proxied.expect(outcome)


def test_each_grpc_status_gives_an_http_client_an_error_status(peers):
    proxied = peers.connect()
    got = {}
    for name in GRPC_STATUSES:
        proxied.inject(f"status {name}")
        got[name] = peers.send()["status"]

    assert min(got.values()) >= 400
    assert (got["NOT_FOUND"], got["UNAVAILABLE"], got["UNAUTHENTICATED"]) == (404, 503, 401)


@pytest.mark.parametrize("size", [0, 10, 2_000_000])
def test_curl_gets_the_status_on_a_new_connection(peers, size):
    curl = shutil.which("curl")
    if not curl or b"HTTP2" not in subprocess.check_output([curl, "--version"]):
        pytest.skip("curl with HTTP/2 is not installed")

    proxied = peers.listen()
    proxied.inject("status 429")
    command = [curl, "-q", "-sS", "--noproxy", "*", "--http2-prior-knowledge", "-w", "%{http_code}"]
    command += ["--data-binary", "@-", "http://{}:{}/".format(*proxied.address)]

    assert subprocess.check_output(command, input=b"x" * size, timeout=20) == b"429"
    assert peers.ask("report")["received"] == []


def frame(frame_type, stream, payload, flags=0):
    return len(payload).to_bytes(3) + bytes([frame_type, flags]) + stream.to_bytes(4) + payload


def request(stream, path, flags=http2.END_STREAM, extra=()):
    fields = [
        (b":method", b"POST"),
        (b":scheme", b"http"),
        (b":authority", b"api"),
        (b":path", path),
    ]
    return frame(
        http2.HEADERS, stream, headers.encode([*fields, *extra]), flags | http2.END_HEADERS
    )


GREETING = http2.PREFACE + frame(0x4, 0, b"")  # with empty SETTINGS


def test_a_fault_applies_to_the_requests_that_start_during_it_with_all_their_frames(peers):
    """On a stream that the server has not seen, DATA, WINDOW_UPDATE and RST_STREAM would end the connection."""
    proxied = peers.listen()
    with socket.create_connection(proxied.address, timeout=10) as client:
        client.sendall(GREETING + request(1, b"/before", flags=0))
        proxied.expect("")

        proxied.inject("status 503")
        client.sendall(
            request(3, b"/during", flags=0) + frame(http2.DATA, 1, b"body", http2.END_STREAM)
        )
        proxied.expect("answered", "status error")

        proxied.undo()
        client.sendall(frame(http2.DATA, 3, b"body") + http2.window_update(3, 100))
        client.sendall(frame(http2.RST_STREAM, 3, bytes(4)) + request(5, b"/after"))
        proxied.expect("answered", "status error", "answered")
        assert peers.received() == ["/before", "/after"]


def test_only_an_upload_of_a_known_size_is_read_before_it_gets_the_status(peers):
    proxied = peers.listen()
    proxied.inject("status 503")
    length = (b"content-length", b"4")

    with (
        socket.create_connection(proxied.address, timeout=10) as client,
        client.makefile("rb") as replies,
    ):

        def next_answered_stream():
            while True:
                reply = http2.Frame(replies.read(9))
                replies.read(reply.length)
                if reply.type == http2.HEADERS:
                    return reply.stream

        client.sendall(GREETING + request(1, b"/upload", flags=0, extra=[length]))
        client.sendall(
            request(3, b"/asks-first", flags=0, extra=[length, (b"expect", b"100-continue")])
        )
        client.sendall(request(5, b"/streams", flags=0))
        assert [next_answered_stream(), next_answered_stream()] == [3, 5]

        client.sendall(frame(http2.DATA, 1, b"body", http2.END_STREAM))
        assert next_answered_stream() == 1


@pytest.mark.parametrize(
    ("payload", "flags"),
    [(b"\xff\x7f", 0), (b"\x09\x82", http2.PADDED)],
    ids=["unknown index", "padding"],
)
def test_malformed_headers_reset_the_connection(peers, payload, flags):
    proxied = peers.listen()
    with socket.create_connection(proxied.address, timeout=10) as client:
        client.sendall(GREETING + frame(http2.HEADERS, 1, payload, flags | http2.END_HEADERS))
        eventually(lambda: proxied.caller.calls)
        with pytest.raises(ConnectionResetError):
            client.makefile("rb").read()


@pytest.mark.parametrize("options", [{}, {"paddingStrategy": PADDING}], ids=["default", "padding"])
def test_held_uploads_neither_block_other_streams_nor_exceed_the_window(peers, options):
    """Node's window for the whole connection is as small as that of one stream."""
    proxied = peers.connect(**options)
    proxied.inject("PUT hang")
    upload = {"method": "PUT", "path": "/push", "size": 200_000}
    peers.ask("start", requests=[{**upload, "token": token} for token in "abc"])
    proxied.expect(*["hang"] * 3)
    assert peers.send(method="POST", path="/quote", size=500_000)["size"] == 500_000
    assert peers.received() == ["/quote"]

    proxied.undo()
    expected = [{"status": 200, "token": token, "size": 200_000} for token in "abc"]
    assert peers.ask("finish") == expected
    assert peers.send(method="POST", size=500_000)["size"] == 500_000


@pytest.mark.parametrize(("action", "handled"), [("refuse", 1), ("drop-response", 2)])
def test_one_of_two_concurrent_streams_is_reset(peers, action, handled):
    proxied = peers.connect()
    proxied.inject(f"call 1 {action}")
    upload = {"method": "POST", "path": "/push", "token": "same", "size": 300_000}

    assert peers.ask("send", requests=[upload] * 2) == [
        {"error": "ERR_HTTP2_STREAM_ERROR", "size": 0},
        {"status": 200, "token": "same", "size": 300_000},
    ]
    assert peers.received() == ["/push"] * handled


def test_a_held_stream_is_refused_if_the_server_has_stopped_accepting_streams():
    """Its id is below the last one that the server has accepted, so the client would wait forever."""
    to_client = []
    streams = Streams(to_client.append, lambda _: None)
    decoder = headers.Decoder()
    held = streams.open(1)
    streams.hold(held)
    streams.open(3)
    for stream in (1, 3):
        streams.from_client(decoder.decode(http2.Frame(request(stream, b"/"))))

    goaway = frame(http2.GOAWAY, 0, (3).to_bytes(4) + bytes(4))
    streams.from_server(headers.DecodedFrame(http2.Frame(goaway)))
    streams.release(held)

    assert b"".join(to_client) == goaway + http2.reset(1, http2.REFUSED_STREAM)
