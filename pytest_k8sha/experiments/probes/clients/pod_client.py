"""Sends a probe's requests from a pod, to measure a service as it is reached inside the cluster.

The probe's process sends each command over a port-forward to the pod's agent
(`experiments.connections.probing.agnhost`), which returns the result. *Sent* is when the command leaves this
machine and *done* when the result arrives, so one clock bounds everything and no node's clock is compared with it.

The tunnel passes the API server and the kubelet. If it is slow or cut, the service was not observed: the sample is
missed, not failed. So each command is accompanied by pings that show that the tunnel was open.
"""

from __future__ import annotations

import asyncio
import contextlib
import math
import socket
import threading
from collections import deque
from collections.abc import Callable, Mapping
from functools import partial
from typing import TYPE_CHECKING, Any

from pytest_k8sha.clusters.kube.streaming.forward import ERRORS, Forward
from pytest_k8sha.core import clock
from pytest_k8sha.core.errors import K8shaError
from pytest_k8sha.core.runtime import descriptors
from pytest_k8sha.core.runtime.unexpected_errors import describe_unexpected
from pytest_k8sha.experiments.connections.probing.agnhost import dialled
from pytest_k8sha.experiments.probes.clients.apicalls import client_of
from pytest_k8sha.experiments.probes.clients.keepalive import PipelinedConnection
from pytest_k8sha.experiments.probes.clients.pod_requests import KINDS, AgnhostRequest
from pytest_k8sha.experiments.probes.clients.protocols import Result
from pytest_k8sha.experiments.probes.sample import RequestOutcome

if TYPE_CHECKING:
    from pytest_k8sha.clusters.kube.streaming.http_response import ResponseReader

TUNNEL_RATE = 10.0
"""Commands per second on one tunnel: the agent waits 5 s for an unresponsive target, and a tunnel has 60 streams."""

RECONNECT_DELAY = 0.2
"""Seconds before a lost tunnel is reopened."""

SLACK = 0.25
"""The fraction of the timeout that each ping, before and after, may take for a timeout to be blamed on the service."""


class AgentTunnel:
    """One port-forward to the agent, reopened whenever it ends. A thread moves the bytes; everything else runs in
    the event loop that created the tunnel.

    ``trouble`` says why `line` returns None, when it does.
    """

    def __init__(self, connect: Callable[[], Forward]) -> None:
        self.trouble = "it is being opened"
        self._connect = connect
        self._loop = asyncio.get_running_loop()
        self._lines: list[PipelinedConnection] = []
        self._wake_writer, self._wake_reader = socket.socketpair()
        threading.Thread(target=self._maintain, name="k8sha-way", daemon=True).start()

    def line(self) -> PipelinedConnection | None:
        """Returns an idle connection to the agent, or None."""
        return next((line for line in self._lines if line.idle), None)

    def _maintain(self) -> None:
        """Opens the tunnel, and opens it again whenever it ends. Runs in the thread."""
        with contextlib.suppress(RuntimeError):  # the loop has ended, and the probe with it
            while True:
                try:
                    with self._connect() as forward:
                        cause = self._relay(forward)
                except K8shaError as error:
                    cause = str(error)
                except Exception as error:  # noqa: BLE001 - a thread cannot raise it; each missed sample shows it
                    cause = describe_unexpected(error)

                self._loop.call_soon_threadsafe(self._lost, cause)
                clock.pause(RECONNECT_DELAY)

    def _relay(self, forward: Forward) -> str:
        """Moves bytes in both directions until the connection ends, and returns the reason."""
        from websocket import WebSocketException  # loaded by now, and slow to import

        out: deque[tuple[int, bytes]] = deque()
        lines = [PipelinedConnection() for _ in range(forward.lanes)]
        readers: list[Any] = [forward, self._wake_reader]
        self._loop.call_soon_threadsafe(self._opened, lines, out)
        try:
            while forward.is_open:
                while out:
                    forward.write(*out.popleft())

                arrived = forward.read(0.0)
                for lane, kind, data in arrived:
                    if kind == ERRORS:
                        return data.decode("utf-8", "replace")
                    self._loop.call_soon_threadsafe(lines[lane].data_received, data)

                # Sleep until the pod sends data, or a `_Lane` has queued some and wakes this thread.
                if not arrived and self._wake_reader in descriptors.readable(readers):
                    self._wake_reader.recv(4096)
        except (WebSocketException, OSError) as error:
            return str(error)
        return "the connection was closed"

    def _opened(self, lines: list[PipelinedConnection], out: deque[tuple[int, bytes]]) -> None:
        for lane, line in enumerate(lines):
            line.connection_made(_Lane(lane, out, self._wake_writer))
        self._lines = lines
        self.trouble = "every stream is waiting for a response"

    def _lost(self, cause: str) -> None:
        for line in self._lines:
            line.connection_lost(None)
        self._lines = []
        self.trouble = cause


class _Lane(asyncio.Transport):
    """The transport that a `PipelinedConnection` writes to."""

    def __init__(
        self, lane: int, out: deque[tuple[int, bytes]], wake_writer: socket.socket
    ) -> None:
        super().__init__()
        self._lane = lane
        self._out = out
        self._wake_writer = wake_writer

    def write(self, data: Any) -> None:
        self._out.append((self._lane, bytes(data)))
        self._wake_writer.send(b"!")


class _Ping:
    """A request that the agent answers itself, immediately. ``seen`` is when the response arrived; None until then."""

    def __init__(self, line: PipelinedConnection | None) -> None:
        self.seen: float | None = None
        if line is not None:
            line.send(_get("/hostname")).add_done_callback(self._answered)

    def _answered(self, answer: asyncio.Future[ResponseReader]) -> None:
        if not answer.cancelled() and answer.exception() is None:
            self.seen = clock.now()


class PodProbeClient:
    """Sends a probe's requests through a pod. ``order`` has the request, the pod and the port of its agent."""

    def __init__(self, order: Mapping[str, Any]) -> None:
        client = client_of(order, namespaces={order["namespace"]})
        self._connect = partial(Forward, client, order["pod"], order["namespace"], order["agent"])
        self._rate = float(order["rate"])
        self._timeout = float(order["timeout"])
        self._target: AgnhostRequest = KINDS[order["asks"]](order)
        self._tunnels: list[AgentTunnel] = []

    async def send(self, nonce: str) -> Result:
        """Has the agent send one request, and returns its result. The caller cancels this call at the timeout."""
        if not self._tunnels:
            self._tunnels = [
                AgentTunnel(self._connect) for _ in range(math.ceil(self._rate / TUNNEL_RATE))
            ]

        line = self._idle_line()
        if line is None:
            return Result(
                RequestOutcome.MISSED,
                detail=f"no tunnel to the pod: {self._tunnels[0].trouble}"[:200],
            )

        # The agent handles requests in order: once the ping returns, it has the command too.
        begun = clock.now()
        ping_before = _Ping(line)
        ping_after = _Ping(None)
        answer = line.send(_get(self._target.errand(nonce)))
        try:
            done, _ = await asyncio.wait({answer}, timeout=self._timeout * (1 - SLACK))
            if not done:
                # The timeout is near. A second ping shows whether the tunnel could still carry a response.
                ping_after = _Ping(self._idle_line())
            return self._parse_report(nonce, await answer)
        except ConnectionError as error:
            return Result(RequestOutcome.MISSED, detail=f"the tunnel to the pod was lost: {error}")
        except asyncio.CancelledError:
            # Timeout. Blame the service only if the command arrived early and a response could have returned.
            arrived_early = ping_before.seen and ping_before.seen - begun <= self._timeout * SLACK
            if arrived_early and ping_after.seen:
                return Result(RequestOutcome.TIMEOUT, detail=self._target.silence)
            return Result(
                RequestOutcome.MISSED,
                detail="no answer, and the tunnel to the pod was also slow or unresponsive",
            )

    def _idle_line(self) -> PipelinedConnection | None:
        return next((line for tunnel in self._tunnels if (line := tunnel.line())), None)

    def _parse_report(self, nonce: str, report: ResponseReader) -> Result:
        if report.problem:
            return Result(RequestOutcome.MISSED, detail=f"from the agent: {report.problem}")
        if report.status != 200:  # the agent sent no request: the name did not resolve
            return Result(RequestOutcome.ERROR, detail=f"in the pod: {report.body.strip()}"[:200])

        try:
            responses, errors = dialled(report.body)
        except ValueError as error:
            return Result(
                RequestOutcome.MISSED, detail=f"the agent's answer cannot be read: {error}"[:200]
            )

        return self._target.heard(nonce, responses, errors)


def _get(path: str) -> bytes:
    return f"GET {path} HTTP/1.1\r\nHost: agent\r\n\r\n".encode()
