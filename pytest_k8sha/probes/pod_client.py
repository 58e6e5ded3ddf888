"""Requests that a pod makes for a probe, in the probe's own process: how a service answers there, and not here.

The pod's agent (`pytest_k8sha.tenancy.network.agnhost`) learns over a forwarded connection what to ask, and says what
came of it. *Sent* is when the order leaves this machine, *done* when the answer is here: what the pod did lies between
them. So one clock bounds everything, and none of a node is ever compared with it.

The way to the pod leads by the API server and the kubelet. When it is slow or cut nothing was seen of the service: such
a sample is missed, and no failure. So each order is followed by signs that the way was open.
"""

from __future__ import annotations

import asyncio
import contextlib
import math
import select
import socket
import threading
from collections import deque
from functools import partial
from typing import TYPE_CHECKING, Any

from pytest_k8sha import _clock
from pytest_k8sha.errors import K8shaError
from pytest_k8sha.kube.forward import ERRORS, Forward
from pytest_k8sha.kube.http_response import read
from pytest_k8sha.probes.apicalls import client_of
from pytest_k8sha.probes.keepalive import Line
from pytest_k8sha.probes.pod_requests import KINDS, Dialled
from pytest_k8sha.probes.protocols import Result
from pytest_k8sha.probes.sample import Outcome
from pytest_k8sha.tenancy.network.agnhost import dialled

if TYPE_CHECKING:
    from collections.abc import Callable, Mapping

PACE = 10.0
"""Orders a second on one way: the agent waits 5 s for a silent target, and a connection has 60 lanes."""

AGAIN = 0.2
"""Seconds until a way that was lost is opened again."""

SLACK = 0.25
"""The share of a request's time that each sign may take, before and after, for a silence to be the service's."""


class AgentTunnel:
    """One forwarded connection to the agent, opened again whenever it ends. A thread carries the bytes; everything else
    is done in the loop that made it."""

    def __init__(self, connect: Callable[[], Forward]) -> None:
        self.trouble = "it is being opened"
        self._connect = connect
        self._loop = asyncio.get_running_loop()
        self._lines: list[Line] = []
        self._bell, self._rung = socket.socketpair()
        threading.Thread(target=self._keep, name="k8sha-way", daemon=True).start()

    def line(self) -> Line | None:
        """A connection to the agent on which no answer is outstanding."""
        return next((line for line in self._lines if line.idle), None)

    def _keep(self) -> None:
        with contextlib.suppress(RuntimeError):  # the loop has ended, and the probe with it
            while True:
                try:
                    with self._connect() as forward:
                        cause = self._carry(forward)
                except K8shaError as error:
                    cause = str(error)
                self._loop.call_soon_threadsafe(self._lost, cause)
                _clock.pause(AGAIN)

    def _carry(self, forward: Forward) -> str:
        """Carries bytes to and fro until the connection ends; returns why it did."""
        out: deque[tuple[int, bytes]] = deque()
        lines = [Line() for _ in range(forward.lanes)]
        ends: list[Any] = [forward, self._rung]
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
                if not arrived and self._rung in select.select(ends, [], [])[0]:
                    self._rung.recv(4096)
        except Exception as error:  # noqa: BLE001 - whatever the WebSocket library raises, it is the end
            return str(error)
        return "the connection was closed"

    def _opened(self, lines: list[Line], out: deque[tuple[int, bytes]]) -> None:
        for lane, line in enumerate(lines):
            line.connection_made(_Lane(lane, out, self._bell))
        self._lines, self.trouble = lines, "every lane waits for an answer"

    def _lost(self, cause: str) -> None:
        for line in self._lines:
            line.connection_lost(None)
        self._lines, self.trouble = [], cause


class _Lane(asyncio.Transport):
    """What a `Line` writes to."""

    def __init__(self, lane: int, out: deque[tuple[int, bytes]], bell: socket.socket) -> None:
        super().__init__()
        self._lane, self._out, self._bell = lane, out, bell

    def write(self, data: Any) -> None:
        self._out.append((self._lane, bytes(data)))
        self._bell.send(b"!")


class _Sign:
    """A question that the agent answers by itself, at once. ``seen`` is when the answer was here, None while it is
    not."""

    def __init__(self, line: Line | None) -> None:
        self.seen: float | None = None
        if line is not None:
            line.ask(_get("/hostname")).add_done_callback(self._answered)

    def _answered(self, answer: asyncio.Future[bytes]) -> None:
        if not answer.cancelled() and answer.exception() is None:
            self.seen = _clock.now()


class PodProbeClient:
    """``order`` names the pod and the port of its agent besides what is asked."""

    def __init__(self, order: Mapping[str, Any]) -> None:
        client = client_of(order, namespaces={order["namespace"]})
        self._connect = partial(Forward, client, order["pod"], order["namespace"], order["agent"])
        self._rate, self._timeout = float(order["rate"]), float(order["timeout"])
        self._target: Dialled = KINDS[order["asks"]](order)
        self._ways: list[AgentTunnel] = []

    async def ask(self, nonce: str) -> Result:
        if not self._ways:
            self._ways = [AgentTunnel(self._connect) for _ in range(math.ceil(self._rate / PACE))]
        line = self._free()
        if line is None:
            return Result(Outcome.MISSED, detail=f"no way to the pod: {self._ways[0].trouble}"[:200])
        # The agent answers in turn: once the first answer is here, it has the order as well.
        begun, before, after = _clock.now(), _Sign(line), _Sign(None)
        answer = line.ask(_get(self._target.errand(nonce)))
        try:
            done, _ = await asyncio.wait({answer}, timeout=self._timeout * (1 - SLACK))
            if not done:
                after = _Sign(self._free())
            return self._said(nonce, await answer)
        except ConnectionError as error:
            return Result(Outcome.MISSED, detail=f"the way to the pod was lost: {error}")
        except asyncio.CancelledError:
            # The time is over. It was the service's if the order was there early, and an answer could have come back.
            if after.seen and before.seen and before.seen - begun <= self._timeout * SLACK:
                return Result(Outcome.TIMEOUT, detail=self._target.silence)
            return Result(Outcome.MISSED, detail="no answer, and the way to the pod was slow or silent as well")

    def _free(self) -> Line | None:
        return next((line for tunnel in self._ways if (line := tunnel.line())), None)

    def _said(self, nonce: str, data: bytes) -> Result:
        """What the agent says came of its request."""
        try:
            status, _, body = read(data, "GET")
            if status != 200:  # it did not get as far as to ask: the name has no address
                return Result(Outcome.ERROR, detail=f"in the pod: {body.strip()}"[:200])
            reply = dialled(body)
        except ValueError as error:
            return Result(Outcome.MISSED, detail=f"the agent's answer cannot be read: {error}"[:200])
        return self._target.heard(nonce, *reply)


def _get(path: str) -> bytes:
    return f"GET {path} HTTP/1.1\r\nHost: agent\r\n\r\n".encode()
