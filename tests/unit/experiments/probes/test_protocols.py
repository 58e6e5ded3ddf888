"""What a pod says of connections and names: told by a server that dials as the agent does, of real far sides."""

from __future__ import annotations

import json
import socket
import struct
import threading
from collections.abc import Callable, Iterator
from contextlib import closing, contextmanager
from functools import partial
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from typing import Any
from urllib.parse import parse_qs, unquote_to_bytes, urlsplit

import pytest

from pytest_k8sha.clusters.kube.streaming.http_response import ResponseReader
from pytest_k8sha.clusters.providers.local.certs import Authority
from pytest_k8sha.experiments.probes.clients.pod_client import PodProbeClient, _get
from pytest_k8sha.experiments.probes.clients.pod_requests import UNSIGNED, RelayedHttpRequest
from pytest_k8sha.experiments.probes.clients.protocols import Result
from pytest_k8sha.experiments.probes.pod_target import inside
from pytest_k8sha.experiments.probes.sample import RequestOutcome
from pytest_k8sha.experiments.probes.target import Target
from tests.unit.experiments.probes.test_pod_requests import POD, cluster

TIMEOUT = 0.3
"""Seconds that this agent waits for who says nothing; the real one waits 5."""


class Agent(BaseHTTPRequestHandler):
    """``/dial`` of ``agnhost netexec``, with the words that agnhost 2.63 has for each end."""

    def do_GET(self) -> None:
        query = urlsplit(self.path).query
        asked = {name: values[0] for name, values in parse_qs(query).items()}
        request = unquote_to_bytes(query.partition("&request=")[2])
        by = {"http": self._http, "udp": self._udp}[asked["protocol"]]
        # nobody has such a name (RFC 6761), so no name server is asked.
        if asked["host"].endswith(".invalid"):
            words = f"host and/or port param are invalid. lookup {asked['host']} on 10.96.0.10:53: no such host\n"
            return self._answer(400, words)
        return self._answer(200, json.dumps(by((asked["host"], int(asked["port"])), request)))

    def log_message(self, *_: object) -> None:
        """It is never read."""

    def _answer(self, status: int, body: str) -> None:
        self.send_response(status)
        self.send_header("Content-Length", str(len(body.encode())))
        self.end_headers()
        self.wfile.write(body.encode())

    def _http(self, place: tuple[str, int], request: bytes) -> dict[str, list[str]]:
        there = f"{place[0]}:{place[1]}"
        get = f'Get "http://{there}/{request.decode()}": '
        late = "context deadline exceeded (Client.Timeout exceeded while awaiting headers)"
        try:
            with socket.create_connection(place, TIMEOUT) as far:
                far.sendall(b"GET /" + request + b" HTTP/1.1\r\nHost: x\r\n\r\n")
                said = far.recv(999)
        except TimeoutError:
            return {"errors": [get + late]}
        except ConnectionRefusedError:
            return {"errors": [f"{get}dial tcp {there}: connect: connection refused"]}
        except ConnectionResetError:
            return {
                "errors": [
                    f"{get}read tcp 10.244.1.5:4711->{there}: read: connection reset by peer"
                ]
            }
        if not said:
            return {"errors": [f"{get}EOF"]}
        if b" 301 " in said:  # it goes where it is sent, and nobody is there
            return {
                "errors": [
                    f'Get "https://{there}/{request.decode()}": dial tcp {there}: connect: no route to host'
                ]
            }
        if not said.startswith(b"HTTP/1.1 200"):
            broken = "net/http: HTTP/1.x transport connection broken: malformed HTTP response"
            return {"errors": [f"{get}{broken} {json.dumps(said.decode())}"]}
        body = said.partition(b"\r\n\r\n")[2].decode()
        return {"responses": [body]} if body else {}

    def _udp(self, place: tuple[str, int], request: bytes) -> dict[str, list[str]]:
        with socket.socket(socket.AF_INET, socket.SOCK_DGRAM) as far:
            far.settimeout(TIMEOUT)
            far.connect(place)
            try:
                far.send(request)
                said = far.recv(2048)
            except OSError as error:
                why = (
                    "i/o timeout" if isinstance(error, TimeoutError) else "read: connection refused"
                )
                return {
                    "errors": [
                        f"reading from udp connection failed. err:'read udp 10.244.1.5:4711->x: {why}'"
                    ]
                }
        return {"responses": [_as_json(said)]}


def _as_json(data: bytes) -> str:
    """As Go puts bytes into JSON: one sign for each that is no UTF-8."""
    text = data.decode("utf-8", "surrogateescape")
    return "".join("\ufffd" if 0xDC80 <= ord(char) <= 0xDCFF else char for char in text)


@pytest.fixture(scope="module")
def agent() -> Iterator[int]:
    """The port where the agent serves."""
    server = ThreadingHTTPServer(("127.0.0.1", 0), Agent)
    threading.Thread(target=server.serve_forever, daemon=True).start()
    yield server.server_port
    server.shutdown()
    server.server_close()


Ask = Callable[[str], Result]


@pytest.fixture
def ask(agent: int, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Ask:
    """What a probe from a pod makes of what the agent says of a target."""
    monkeypatch.setattr(
        "pytest_k8sha.experiments.probes.clients.pod_client.client_of", lambda *_, **__: None
    )

    def asked(url: str) -> Result:
        errands = PodProbeClient({**inside(cluster(tmp_path), url).describe(), **POD})
        with (
            socket.create_connection(("127.0.0.1", agent), 10) as line,
            line.makefile("rb") as answer,
        ):
            line.sendall(_get(errands._target.errand("ab12cd34ef56")))
            report = ResponseReader()
            report.feed(answer.read())
            report.feed_eof()
            return errands._parse_report("ab12cd34ef56", report)

    return asked


def _says(words: bytes, far: socket.socket) -> None:
    far.recv(999)
    far.sendall(words)
    far.close()


def _greets(far: socket.socket) -> None:
    """As a mail server or a MySQL, and does not wait to be asked."""
    far.sendall(b"220 mail\r\n")
    far.recv(999)


def _resets(far: socket.socket) -> None:
    far.recv(999)
    far.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))
    far.close()


@contextmanager
def _serving(behave: Callable[[socket.socket], object]) -> Iterator[str]:
    """A server for one client; yields its address."""
    with closing(socket.create_server(("127.0.0.1", 0))) as server:

        def serve() -> None:
            with closing(server.accept()[0]) as far:
                behave(far)

        serving = threading.Thread(target=serve, daemon=True)
        serving.start()
        yield f"127.0.0.1:{server.getsockname()[1]}"
        serving.join(10)


@pytest.mark.parametrize(
    "behave",
    [
        partial(_says, b"HTTP/1.1 200 OK\r\nContent-Length: 2\r\n\r\nhi"),
        partial(_says, b"HTTP/1.1 200 OK\r\nContent-Length: 0\r\n\r\n"),
        partial(_says, b"HTTP/1.1 301 Elsewhere\r\nLocation: https://elsewhere/\r\n\r\n"),
        partial(_says, b"-ERR unknown command\r\n"),
        partial(_says, b""),
        _greets,
        _resets,
    ],
    ids=[
        "answers",
        "answers nothing",
        "sends elsewhere",
        "speaks no HTTP",
        "closes",
        "greets",
        "resets",
    ],
)
def test_a_connection_counts_whatever_is_said_on_it(
    behave: Callable[[socket.socket], object], ask: Ask
) -> None:
    """It was there, and nothing else was asked for."""
    with _serving(behave) as place:
        assert ask(f"tcp://{place}") == Result(RequestOutcome.OK)


def test_no_connection_is_no_success(ask: Ask) -> None:
    """Refused, without an address; and a far side that is mute, which the agent cannot tell from an absent one: it is
    said."""
    with closing(socket.create_server(("127.0.0.1", 0))) as server:
        url = f"tcp://127.0.0.1:{server.getsockname()[1]}"
        mute = ask(url)
        assert mute.outcome is RequestOutcome.TIMEOUT
        assert "a pod cannot tell them apart" in mute.detail
    assert ask(url).outcome is RequestOutcome.REFUSED
    nobody = ask("tcp://nobody.invalid:80")
    assert nobody.outcome is RequestOutcome.ERROR
    assert "no such host" in nobody.detail


@pytest.mark.parametrize(
    ("words", "outcome"),
    [
        ("dial tcp 10.0.0.1:80: connect: no route to host", RequestOutcome.REFUSED),
        ("dial tcp 10.0.0.1:80: i/o timeout", RequestOutcome.TIMEOUT),
        ("dial tcp 10.0.0.1:80: connect: cannot assign requested address", RequestOutcome.MISSED),
        ("words that nobody knows yet", RequestOutcome.MISSED),
    ],
)
def test_what_is_no_word_of_a_connection_is_none(
    words: str, outcome: RequestOutcome, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """Ends of a dialling that no far side here can bring about; the pod's own trouble says nothing of the target."""
    monkeypatch.setattr(
        "pytest_k8sha.experiments.probes.clients.pod_client.client_of", lambda *_, **__: None
    )
    target = PodProbeClient(
        {**inside(cluster(tmp_path), "tcp://db:5432").describe(), **POD}
    )._target
    assert target.heard("ab12", [], [f'Get "http://10.0.0.1:80/ab12": {words}']).outcome is outcome


@contextmanager
def _name_server(answer: Callable[[bytes], bytes]) -> Iterator[str]:
    """A name server for one question; yields the URL that asks it."""
    with socket.socket(socket.AF_INET, socket.SOCK_DGRAM) as server:
        server.bind(("127.0.0.1", 0))
        server.settimeout(10)

        def serve() -> None:
            question, client = server.recvfrom(999)
            server.sendto(answer(question), client)

        thread = threading.Thread(target=serve)
        thread.start()
        yield f"dns://127.0.0.1:{server.getsockname()[1]}/web.shop.svc.cluster.local"
        thread.join()


def _reply(question: bytes, flags: bytes, *records: bytes) -> bytes:
    return (
        question[:2]
        + flags
        + b"\0\1"
        + len(records).to_bytes(2, "big")
        + b"\0\0\0\0"
        + question[12:]
        + b"".join(records)
    )


def _record(kind: int, value: bytes) -> bytes:
    """Of the name that was asked for; it lives for 200 s."""
    return (
        b"\xc0\x0c"
        + kind.to_bytes(2, "big")
        + b"\0\1\0\0\0\xc8"
        + len(value).to_bytes(2, "big")
        + value
    )


ADDRESS = _record(1, bytes([10, 244, 1, 200]))
ALIAS = _record(5, b"\3web\4shop\0")


@pytest.mark.parametrize(
    ("flags", "records", "outcome"),
    [
        (b"\x85\0", [ADDRESS], RequestOutcome.OK),
        (b"\x81\x80", [ADDRESS], RequestOutcome.OK),
        (b"\x81\x80", [ALIAS, ADDRESS], RequestOutcome.OK),
        (b"\x85\3", [], RequestOutcome.ERROR),
        (b"\x81\x83", [], RequestOutcome.WRONG),
        (b"\x81\x83", [ALIAS], RequestOutcome.WRONG),
        (b"\x81\x80", [_record(28, bytes(16))], RequestOutcome.WRONG),
        (
            b"\x81\x80",
            [_record(5, bytes([63, *b"a" * 63] * 3 + [0])), ADDRESS],
            RequestOutcome.MISSED,
        ),
    ],
    ids=[
        "found",
        "recursive",
        "alias",
        "NXDOMAIN",
        "recursive NXDOMAIN",
        "alias of nobody",
        "AAAA",
        "hidden length",
    ],
)
def test_a_name_resolves_where_an_answer_holds_its_address(
    flags: bytes, records: list[bytes], outcome: RequestOutcome, ask: Ask
) -> None:
    """Also where the agent hides bytes: the code of a server that offers recursion, the length of a long record."""
    with _name_server(lambda question: _reply(question, flags, *records)) as url:
        assert ask(url).outcome is outcome


def test_a_name_server_that_is_away_resolves_nothing(ask: Ask) -> None:
    """It is silent, or its port is closed, or it answers something else."""
    with socket.socket(socket.AF_INET, socket.SOCK_DGRAM) as silent:
        silent.bind(("127.0.0.1", 0))
        url = f"dns://127.0.0.1:{silent.getsockname()[1]}/web.shop.svc"
        assert ask(url).outcome is RequestOutcome.TIMEOUT
    assert ask(url).outcome is RequestOutcome.REFUSED
    with _name_server(lambda question: _reply(b"zz" + question[2:], b"\x85\0", ADDRESS)) as url:
        assert ask(url).outcome is RequestOutcome.WRONG


def _relayed(url: str, **more: Any) -> RelayedHttpRequest:
    return RelayedHttpRequest({**Target(url, **more).describe(), "agent": 8080})


def test_a_relay_is_redirected_to_the_target() -> None:
    """By so many redirections that Go takes no further one; what the program adds to a URL is its fragment."""
    path = _relayed("https://shop.example/a%20b?q=1&n={nonce}").errand("ab12")
    url = f"http://{parse_qs(urlsplit(path).query)['target'][0]}/checknosnat?ips="
    for _ in range(9):
        assert url.startswith("http://127.0.0.1:8080/redirect?")
        (url,) = parse_qs(urlsplit(url).query)["location"]
    assert url == "https://shop.example/a%20b?q=1&n=ab12"


GET = 'Get "https://shop.example/": '


@pytest.mark.parametrize(
    ("status", "body", "outcome"),
    [
        (200, "welcome", RequestOutcome.OK),
        (200, "sorry", RequestOutcome.WRONG),
        (503, "welcome", RequestOutcome.ERROR),
        (500, "error in the shop", RequestOutcome.ERROR),
        (
            500,
            f"{GET}dial tcp: lookup shop.example on 10.96.0.10:53: no such host",
            RequestOutcome.ERROR,
        ),
        (500, f"{GET}dial tcp 10.0.0.1:443: i/o timeout", RequestOutcome.TIMEOUT),
        (500, f"{GET}dial tcp 10.0.0.1:443: connect: connection refused", RequestOutcome.REFUSED),
        (
            500,
            f"{GET}dial tcp 10.0.0.1:443: connect: cannot assign requested address",
            RequestOutcome.MISSED,
        ),
        (500, f"{GET}EOF", RequestOutcome.RESET),
        (
            500,
            f"{GET}tls: failed to verify certificate: x509: certificate is valid for a, not b",
            RequestOutcome.ERROR,
        ),
        (500, f"{GET}http: server gave HTTP response to HTTPS client", RequestOutcome.ERROR),
        (500, 'Get "https://login.example/": stopped after 10 redirects', RequestOutcome.ERROR),
    ],
)
def test_what_is_relayed_is_judged_with_its_status(
    status: int, body: str, outcome: RequestOutcome
) -> None:
    """Also where the program that asks says by a status of its own that there was no answer (agnhost 2.63)."""
    if body.startswith("Get "):
        body = f'error querying "http://127.0.0.1:8080/redirect?location=x#/checknosnat?ips=", err: {body}'
    assert (
        _relayed("https://shop.example/", expect="welcome").heard("", status, body).outcome
        is outcome
    )


def test_whom_the_image_does_not_know_is_a_stranger_only_to_declared_authorities(
    tmp_path: Path,
) -> None:
    """Those of the probe image are not the user's choice: that they do not fit says nothing of the certificate."""
    words = 'error querying "http://x", err: Get "https://x/": x509: certificate signed by unknown authority'
    result = _relayed("https://shop.example/").heard("", 500, words)
    assert (result.outcome, result.detail) == (RequestOutcome.MISSED, UNSIGNED)
    file = tmp_path / "ca.crt"
    file.write_text(Authority.create("shop").pair.cert)
    assert (
        _relayed("https://shop.example/", ca=file).heard("", 500, words).outcome
        is RequestOutcome.ERROR
    )
