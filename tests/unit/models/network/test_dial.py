"""What comes back from a probe is sorted without guessing: only silence may become a block."""

from __future__ import annotations

import json
from types import SimpleNamespace
from typing import Any

import pytest

from pytest_k8sha.checks.tenancy.network_isolation.convergence import Enforced, verdict
from pytest_k8sha.clusters.kube.streaming.forward import DATA
from pytest_k8sha.core import clock
from pytest_k8sha.core.errors import TransportError
from pytest_k8sha.experiments.connections.probing import agnhost
from pytest_k8sha.experiments.connections.probing import dial as network_dial
from pytest_k8sha.experiments.connections.probing.agnhost import Agent, Lane, Line, dial
from pytest_k8sha.experiments.connections.probing.probe_pods import ProbePods, serve_sctp
from pytest_k8sha.models.network.connectivity_matrix import (
    Ask,
    ConnectionOutcome,
    Expected,
    Listener,
    cells,
)
from tests.unit.network_worlds import OTHER, WEB

CELL = cells([OTHER], [Listener(WEB, (("TCP", 8080),))])[0]
UDP_CELL = cells([OTHER], [Listener(WEB, (("UDP", 8080),))])[0]
HTTP_CELL = cells([OTHER], [Listener(WEB, (("TCP", 8080),), ask=Ask.HTTP)])[0]
NONCE = "n0123456789ab"


def _lane(body: str, status: str = "200 OK") -> Lane:
    lane = Lane("/dial", sent=clock.now())
    raw = f"HTTP/1.1 {status}\r\nContent-Length: {len(body.encode())}\r\n\r\n{body}".encode()
    for i in range(0, len(raw), 7):  # as it may arrive
        assert lane.answered is None
        lane.take(raw[i : i + 7])
    assert lane.body == body
    return lane


def _answer(**parts: list[str]) -> Lane:
    return _lane(json.dumps(parts))


@pytest.mark.parametrize(
    ("lane", "outcome"),
    [
        (_answer(responses=[NONCE]), ConnectionOutcome.OPEN),
        (_answer(responses=["another nonce"]), ConnectionOutcome.REACHED),
        (Lane("/dial"), ConnectionOutcome.BLOCKED),
        (Lane("/dial", problem="the control connection broke"), ConnectionOutcome.UNSEEN),
        (_answer(errors=["Get: dial tcp 10.0.0.1:80: i/o timeout"]), ConnectionOutcome.BLOCKED),
        (
            _answer(errors=["dial tcp 10.0.0.1:80: connect: connection refused"]),
            ConnectionOutcome.REFUSED,
        ),
        (_answer(errors=["read tcp: connection reset by peer"]), ConnectionOutcome.REACHED),
        (_answer(errors=["something else"]), ConnectionOutcome.UNSEEN),
        (_answer(), ConnectionOutcome.UNSEEN),
        (
            _lane("lookup web on 10.96.0.10:53: no such host", "400 Bad Request"),
            ConnectionOutcome.NO_NAME,
        ),
        (_lane("request parameter not specified", "400 Bad Request"), ConnectionOutcome.UNSEEN),
        (_lane("not JSON"), ConnectionOutcome.UNSEEN),
    ],
)
def test_outcomes(lane: Lane, outcome: ConnectionOutcome) -> None:
    """An error of the probe is no observation, a name that is not found no block, an answer from a stranger no echo."""
    assert network_dial.classify(CELL, lane, NONCE).outcome is outcome


def test_a_long_answer_is_no_silence() -> None:
    """What is longer than 2 KiB comes in chunks, and is there once the last of them is."""
    lane = Lane("/", sent=clock.now())
    for piece in (
        b"HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n",
        b"3\r\nlon\r\n",
        b"1\r\ng\r\n",
        b"0\r\n",
    ):
        lane.take(piece)
        assert lane.answered is None
    lane.take(b"\r\n")
    assert (lane.status, lane.body) == (200, "long")


SCTP_CELL = cells([OTHER], [Listener(WEB, (("SCTP", 8082),))])[0]


def test_sctp_is_sorted_like_the_others() -> None:
    """In the words of the agent; a kernel without the protocol has shown nothing of the network."""
    assert "protocol=sctp" in network_dial.question(SCTP_CELL, NONCE)
    assert (
        network_dial.classify(SCTP_CELL, _answer(responses=[NONCE]), NONCE).outcome
        is ConnectionOutcome.OPEN
    )
    refused = _answer(errors=["sctp dial failed. err:connection refused"])
    assert network_dial.classify(SCTP_CELL, refused, NONCE).outcome is ConnectionOutcome.REFUSED
    lacking = _answer(errors=["sctp dial failed. err:protocol not supported"])
    assert network_dial.classify(SCTP_CELL, lacking, NONCE).outcome is ConnectionOutcome.UNSEEN


def test_an_agent_that_does_not_listen_yet_says_nothing_of_sctp(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    """Its control connection is refused, and so is a dialling to a closed port where the kernel has the protocol: only
    the second is an answer."""
    outputs = iter(['{"errors": ["sctp dial failed. err:protocol not supported"]}'])
    refused = [
        TransportError("other", method="GET", path="/dial", cause="connect: connection refused")
    ]

    def get(*_: object, **__: object) -> str:
        if refused:
            raise refused.pop()
        return next(outputs)

    monkeypatch.setattr(Agent, "get", get)
    cluster: Any = SimpleNamespace(client=None)
    probes = ProbePods(cluster, "probe", [], {}, {"acme": [WEB]}, {})
    assert serve_sctp(probes, ["acme"]) == {"n1": "sctp dial failed. err:protocol not supported"}


def test_any_answer_proves_a_connection_where_nothing_can_echo() -> None:
    """A TLS server that answers plain HTTP with an error, or with what is no HTTP at all, was reached."""
    assert (
        network_dial.classify(
            HTTP_CELL, _answer(responses=["Client sent an HTTP request"]), NONCE
        ).outcome
        is ConnectionOutcome.OPEN
    )
    assert (
        network_dial.classify(HTTP_CELL, _answer(errors=["malformed HTTP response"]), NONCE).outcome
        is ConnectionOutcome.OPEN
    )
    assert (
        network_dial.classify(UDP_CELL, _answer(errors=["EOF"]), NONCE).outcome
        is ConnectionOutcome.UNSEEN
    )


def test_the_servers_log_is_read() -> None:
    """As netexec writes it, for TCP and UDP, with the client's address where it is told; IPv6 as well."""
    text = (
        f"I1 netexec.go:270] GET /echo?msg={NONCE}&code=\n"
        "2026 Echoing n0123456789ac to UDP client 10.244.1.7:53111\n"
        "Echoing n0123456789ad to UDP client [fd00::7]:53111\nGET /dial?host=x&request=echo?msg=nope"
    )
    assert network_dial._ECHOED.findall(text) == [
        (NONCE, ""),
        ("n0123456789ac", "10.244.1.7"),
        ("n0123456789ad", "fd00::7"),
    ]


def test_a_log_is_read_from_the_same_moment_however_late(
    monkeypatch: pytest.MonkeyPatch, fake_clock: None
) -> None:
    """Many logs are read one after the other, and what arrived at first is in the window of the last one too."""
    asked: list[int] = []

    def request(*_: object, query: dict[str, int], **__: object) -> str:
        asked.append(query["sinceSeconds"])
        clock.pause(10)
        return ""

    monkeypatch.setattr(network_dial, "_LOGS_AT_ONCE", 1)
    client: Any = SimpleNamespace(request=request)
    network_dial.ConnectivityProber(client, [], control=8080).logs(
        [network_dial.Server(WEB, "p8080"), network_dial.Server(OTHER, "p8080")], clock.now()
    )
    assert asked == [2, 12]


def test_a_late_thread_reads_the_answers_that_arrived(
    monkeypatch: pytest.MonkeyPatch, fake_clock: None
) -> None:
    """A thread that has to wait for its turn finds the deadline over and the answers there: they are no silence."""
    arrived = [[(0, DATA, b"HTTP/1.1 200 OK\r\nContent-Length: 0\r\n\r\n")]]
    arrived.append([(1, *arrived[0][0][1:])])

    def read(_: float) -> list[tuple[int, int, bytes]]:
        clock.pause(5)
        return arrived.pop(0)

    forward = SimpleNamespace(lanes=2, write=lambda *_: None, read=read, is_open=True)
    monkeypatch.setattr(agnhost, "Forward", lambda *_: forward)
    client: Any = None
    line = Line(client, WEB, 8080, 2)
    lanes = [line.send("/hostname"), line.send("/hostname")]
    line.listen(1.0)
    assert [lane.status for lane in lanes] == [200, 200]


def test_the_agent_does_not_log_its_own_question_as_an_arrival() -> None:
    """The source's log holds the nonce as well, in the question; only an echo counts."""
    line = f"GET /dial?host=10.0.0.1&protocol=http&port=80&request=echo?msg={NONCE}&tries=1"
    assert network_dial._ECHOED.findall(line) == []


def test_a_dns_question() -> None:
    """Twelve bytes of header, the labels, type A, class IN; and it survives the way through a query string."""
    raw = network_dial.dns_question(NONCE)
    assert raw[12:26] == b"\x0d" + NONCE.encode()
    assert raw.endswith(b"\x05local\x00\x00\x01\x00\x01")
    assert "%00%01" in dial("10.96.0.10", 53, "udp", raw)


def _probes(*samples: tuple[float, bool]) -> list[Lane]:
    lanes = []
    for at, open_ in samples:
        lane = _answer(responses=[NONCE]) if open_ else Lane("/dial")
        lane.sent = at
        lanes.append(lane)
    return lanes


def test_the_time_to_enforce_lies_between_two_probes() -> None:
    """After the last that got through, by the first of those that did not; a lost one in between does not count."""
    lanes = _probes((0.0, True), (0.1, False), (0.2, True), (0.3, False), (0.4, False))
    assert verdict(lanes, Expected.BLOCKED, 0.0) == Enforced(0.2, 0.3, 5)
    assert verdict(_probes((0.0, False), (0.1, False)), Expected.BLOCKED, 0.0) == Enforced(
        0.0, 0.0, 2
    )
    assert verdict(_probes((0.0, True), (0.1, True)), Expected.BLOCKED, 0.0) == Enforced(
        0.1, None, 2
    )
    assert verdict(_probes((0.0, False), (0.1, True)), Expected.OPEN, 0.0) == Enforced(0.0, 0.1, 2)


def test_an_answer_to_a_packet_that_was_sent_again_tells_nothing() -> None:
    """A connection that was begun while the way was closed is made by a later packet: that is not open from then on."""
    lanes = _probes((0.0, True), (0.5, True), (1.0, True))
    for lane, latency in zip(lanes, (1.02, 0.52, 0.01), strict=True):
        lane.answered = lane.sent + latency
    assert verdict(lanes, Expected.OPEN, 0.0, resent=True) == Enforced(0.0, 0.5, 2)
    assert verdict(lanes, Expected.OPEN, 0.0) == Enforced(0.0, 0.0, 3)
