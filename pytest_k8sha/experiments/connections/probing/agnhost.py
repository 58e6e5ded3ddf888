"""The agent in a probe pod: agnhost's ``netexec``, controlled over one forwarded connection.

The control connection uses the pod's ``portforward`` subresource: the container runtime connects to the loopback
interface inside the pod's network namespace. NetworkPolicies never see these packets, so a policy under test cannot
block them. (The pod *proxy* connects from the control plane node to the pod IP, which a default deny blocks on every
other node.)

A connection carries up to `LANES` concurrent requests, one per stream, so a batch of probes costs one API request.
``/dial`` opens a new socket for each request and waits five seconds for a response; a batch does not wait that long.
"""

from __future__ import annotations

import json
from collections.abc import Sequence
from dataclasses import dataclass, field
from typing import TYPE_CHECKING, Self
from urllib.parse import quote

from pytest_k8sha.clusters.kube.streaming.forward import ERRORS, LANES, Forward
from pytest_k8sha.clusters.kube.streaming.http_response import ResponseReader
from pytest_k8sha.core import clock
from pytest_k8sha.core.errors import RequestError, TransportError
from pytest_k8sha.core.wait import parallel_map

if TYPE_CHECKING:
    from pytest_k8sha.clusters.kube.client import Client
    from pytest_k8sha.models.network.endpoints import Pod

SILENT = ("i/o timeout", "deadline exceeded", "Client.Timeout", "connection timed out")
REFUSED = (
    "connection refused",
    "no route to host",
    "network is unreachable",
    "permission denied",
    "not permitted",
)
"""The agent's error messages for a timeout and for a closed port."""


@dataclass
class Lane:
    """One request and its response. ``sent`` and ``answered`` are on the monotonic clock."""

    path: str
    sent: float = 0.0
    answered: float | None = None
    problem: str = ""
    _response: ResponseReader = field(default_factory=ResponseReader, repr=False, compare=False)

    @property
    def done(self) -> bool:
        """Whether the response is complete, or the request has failed."""
        return self.answered is not None or bool(self.problem)

    @property
    def latency(self) -> float | None:
        if self.answered is None:
            return None
        return self.answered - self.sent

    @property
    def status(self) -> int:
        """The HTTP status; 0 without a complete response."""
        if self.answered is None:
            return 0
        return self._response.status

    @property
    def body(self) -> str:
        if self.answered is None:
            return ""
        return self._response.body

    def take(self, data: bytes) -> None:
        """Appends bytes to the response, and marks it complete at its end."""
        self._response.feed(data)
        if self._response.problem:
            self.problem = f"from the agent: {self._response.problem}"
        elif self._response.is_complete:
            self.answered = clock.now()


class Line:
    """A forwarded connection to one port of one pod. Use it as a context manager.

    Raises `ApiError` and `TransportError` when it cannot be opened.
    """

    def __init__(self, client: Client, pod: Pod, port: int, lanes: int) -> None:
        self.lanes: list[Lane] = []
        self._forward = Forward(client, pod.name, pod.namespace.name, port, lanes)

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self._forward.close()

    @property
    def room(self) -> int:
        """How many more requests the connection can take."""
        return self._forward.lanes - len(self.lanes)

    def send(self, path: str) -> Lane:
        """Sends one GET on a stream of its own."""
        from websocket import WebSocketException  # loaded by now, and slow to import

        number = len(self.lanes)
        lane = Lane(path)
        request = f"GET {path} HTTP/1.1\r\nHost: agent\r\nConnection: close\r\n\r\n"
        lane.sent = clock.now()
        try:
            self._forward.write(number, request.encode())
        except (WebSocketException, OSError) as error:
            lane.problem = f"the control connection failed: {error}"

        self.lanes.append(lane)
        return lane

    def listen(self, seconds: float) -> None:
        """Receives until the timeout or until every request has a response. Data that arrived in time is always read,
        even on a busy machine."""
        from websocket import WebSocketException  # loaded by now, and slow to import

        deadline = clock.Deadline(seconds)
        is_last_read = False
        while not (is_last_read or all(lane.done for lane in self.lanes)):
            # Tested before the read, so that one more read follows the deadline.
            is_last_read = deadline.passed
            try:
                self._take(deadline.left)
                closed = not self._forward.is_open
            except (WebSocketException, OSError) as error:
                closed = True
                cause = f"the control connection broke: {error}"
            else:
                cause = "the control connection was closed"

            if closed:
                for lane in self.lanes:
                    lane.problem = lane.problem or ("" if lane.done else cause)

    def listen_until(self, moment: float) -> None:
        """Receives until a time on the monotonic clock, and waits until then even if nothing is pending."""
        self.listen(max(0.0, moment - clock.now()))
        clock.pause(moment - clock.now())

    def _take(self, seconds: float) -> None:
        """Dispatches received data to its request."""
        for number, kind, data in self._forward.read(seconds):
            if number >= len(self.lanes):
                continue
            if kind == ERRORS:
                self.lanes[number].problem = data.decode("utf-8", "replace")
            else:
                self.lanes[number].take(data)


@dataclass
class Agent:
    """Dials from one pod. ``port`` is where its ``netexec`` serves HTTP."""

    client: Client
    pod: Pod
    port: int

    def batch(self, paths: Sequence[str], timeout: float) -> list[Lane]:
        """Sends all requests concurrently and returns their results in order, within ``timeout`` seconds. A request
        lost on the control connection has a problem set and counts as not observed."""
        chunks = [paths[i : i + LANES] for i in range(0, len(paths), LANES)]
        if len(chunks) == 1:
            return self._chunk(chunks[0], timeout)
        results = parallel_map(
            lambda chunk: self._chunk(chunk, timeout), chunks, workers=max(1, len(chunks))
        )
        return [lane for lanes in results for lane in lanes]

    def _chunk(self, paths: Sequence[str], timeout: float) -> list[Lane]:
        try:
            with self.line(len(paths)) as line:
                for path in paths:
                    line.send(path)
                line.listen(timeout)
                return line.lanes
        except RequestError as error:
            return [
                Lane(path, problem=f"no control connection to {self.pod}: {error}")
                for path in paths
            ]

    def line(self, lanes: int = LANES) -> Line:
        """Opens a connection to the agent, for up to ``lanes`` requests."""
        return Line(self.client, self.pod, self.port, lanes)

    def get(self, path: str, *, timeout: float) -> str:
        """One request to the agent itself. Raises `TransportError` when no answer comes."""
        lane = self.batch([path], timeout)[0]
        if lane.problem or lane.answered is None:
            raise TransportError(
                "other",
                method="GET",
                path=path,
                cause=lane.problem or f"no answer in {timeout:g} s",
            )
        return lane.body


def dial(host: str, port: int, protocol: str, request: bytes) -> str:
    """The path that makes ``netexec`` dial: ``protocol`` is http, udp or sctp; ``request`` a path, or what is sent."""
    return f"/dial?host={quote(host)}&port={port}&protocol={protocol}&tries=1&request={quote(request, safe='')}"


def dialled(body: str) -> tuple[list[str], list[str]]:
    """Parses the responses and errors from ``/dial``. Raises ValueError for any other body."""
    answer = json.loads(body)
    return list(answer.get("responses") or []), list(answer.get("errors") or [])
