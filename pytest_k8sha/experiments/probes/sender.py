"""The process of a probe: ``python -m pytest_k8sha.experiments.probes.sender ORDER FD``.

Sends request k at t0 + k * period on the monotonic clock, regardless of earlier requests, and streams each sample to a
file. It is a separate process so that the test cannot delay it, and imports only what its target needs. It exits when
its parent writes to the pipe FD, or dies.
"""

from __future__ import annotations

import asyncio
import gc
import json
import math
import os
import queue
import secrets
import selectors
import shutil
import sys
import threading
from collections.abc import Callable, Mapping
from contextlib import suppress
from dataclasses import replace
from pathlib import Path
from typing import Any, Protocol

from pytest_k8sha.core import clock
from pytest_k8sha.core.runtime import descriptors, processes
from pytest_k8sha.experiments.probes.clients.keepalive import KeepAliveClient
from pytest_k8sha.experiments.probes.clients.protocols import (
    DnsClient,
    HttpClient,
    Result,
    TcpClient,
    failure,
)
from pytest_k8sha.experiments.probes.sample import RequestOutcome

OWNER_GONE = "owner gone"
HEAD_START = 0.02
"""Seconds between the start of the loop and the first request."""


class ProbeClient(Protocol):
    """A client for one kind of target."""

    async def send(self, nonce: str) -> Result: ...


class WithStandby:
    """Falls back to a standby address when the primary does not respond within half of the timeout. A response with an
    error status is final, as it is for a browser."""

    def __init__(self, order: Mapping[str, Any]) -> None:
        self._order = order
        self._primary = client_for({**order, "standby": None})
        self._standby = client_for({**order, **order["standby"], "standby": None})

    async def send(self, nonce: str) -> Result:
        with suppress(OSError):  # TimeoutError is one
            async with asyncio.timeout(self._order["timeout"] / 2):
                result = await self._primary.send(nonce)
            if result.outcome is not RequestOutcome.RESET:
                return replace(result, instance=self._order["cluster"])

        return replace(await self._standby.send(nonce), instance=self._order["standby"]["cluster"])


def client_for(order: Mapping[str, Any]) -> ProbeClient:
    """Returns the client for a target, given as the plain data of `experiments.probes.target.Target.opened`."""
    kinds: dict[str, Callable[[Mapping[str, Any]], ProbeClient]] = {
        "http": HttpClient,
        "https": HttpClient,
        "tcp": TcpClient,
        "dns": DnsClient,
    }
    if order["kind"] == "api":
        # Here, since it imports the Kubernetes client.
        from pytest_k8sha.experiments.probes.clients.apicalls import ApiProbeClient

        return ApiProbeClient(order)

    if order["kind"] == "pod":
        from pytest_k8sha.experiments.probes.clients.pod_client import PodProbeClient  # as above

        return PodProbeClient(order)
    if order.get("standby"):
        return WithStandby(order)
    if order.get("held"):
        return KeepAliveClient(order)

    if order["kind"] in {"grpc", "grpcs"}:
        from pytest_k8sha.experiments.probes.clients.grpc_client import (
            GrpcClient,  # it imports hpack
        )

        return GrpcClient(order)
    return kinds[order["kind"]](order)


class _PreciseSelector(selectors.DefaultSelector):
    """The system's selector without epoll's rounding of a wait up to the next millisecond: `select` on the selector's
    own descriptor wakes to the microsecond."""

    def select(self, timeout: float | None = None) -> Any:
        if timeout is not None and timeout > 0:
            descriptors.readable([self.fileno()], timeout)
            timeout = 0
        return super().select(timeout)


class Lines:
    """A JSON Lines file. A thread writes it, so that a busy disk does not delay the probe."""

    def __init__(self, out: int) -> None:
        self._out = out
        self._waiting: queue.SimpleQueue[bytes] = queue.SimpleQueue()
        self._thread = threading.Thread(target=self._run, daemon=True)
        self._thread.start()

    def write(self, line: Any) -> None:
        self._waiting.put(json.dumps(line, separators=(",", ":")).encode() + b"\n")

    def close(self) -> None:
        """Waits until all lines are written."""
        self._waiting.put(b"")
        self._thread.join()

    def _run(self) -> None:
        # `close` queues an empty line to end the thread. `os.write` may write only a part.
        while rest := self._waiting.get():
            while rest:
                rest = rest[os.write(self._out, rest) :]


class Sender:
    """Sends requests on a fixed schedule. ``period`` and ``timeout`` are in seconds."""

    def __init__(
        self, target: ProbeClient, *, period: float, timeout: float, out: Lines, keep: bool
    ) -> None:
        self._target = target
        self._period = period
        self._timeout = timeout
        self._max_lateness = max(period / 2, timeout / 10)
        self._out = out
        self._keep = keep
        self._tasks: set[asyncio.Task[None]] = set()
        self._deadlines: set[asyncio.Timeout] = set()
        """Those of the requests in flight."""
        self.reason = ""
        """Why sending stopped; empty while it continues."""
        self._stopped = asyncio.Event()
        self._timer: asyncio.TimerHandle | None = None
        self._k = 0
        """The number of the next request."""
        self._t0 = math.inf

    async def run(self, head: Mapping[str, Any], pipe: int) -> None:
        """Sends until it is stopped, then waits for requests in flight."""
        loop = asyncio.get_running_loop()
        os.set_blocking(pipe, False)
        loop.add_reader(pipe, self._read_command, pipe)
        self._t0 = clock.now() + HEAD_START
        self._out.write(
            {
                **head,
                "t0": self._t0,
                "period": self._period,
                "timeout": self._timeout,
                "pid": os.getpid(),
            }
        )
        self._schedule_tick()
        await self._stopped.wait()
        if self._tasks:
            await asyncio.wait(self._tasks, timeout=2 * self._timeout + 1)

        self._out.write({"end": self.reason, "at": clock.now()})

    def _read_command(self, pipe: int) -> None:
        """Stops sending when the pipe is readable: the parent wrote to it, or it was closed because the parent died."""
        try:
            command = os.read(pipe, 64)
        except BlockingIOError:
            return
        asyncio.get_running_loop().remove_reader(pipe)
        self._end("stopped" if command else OWNER_GONE)

    def watch_parent(self, owner: int) -> None:
        """Polls the parent's pid, because a process that the parent forked may keep the pipe open after it dies."""
        if os.getppid() != owner:
            self._end(OWNER_GONE)
        elif not self.reason:
            asyncio.get_running_loop().call_later(1.0, self.watch_parent, owner)

    def _end(self, reason: str) -> None:
        self.reason = self.reason or reason
        if self._timer:
            self._timer.cancel()
        if not self._stopped.is_set():
            self._skip_overdue(clock.now())  # it may have woken only now

        self._stopped.set()

    def _schedule_tick(self) -> None:
        loop = asyncio.get_running_loop()
        # The event loop also uses the monotonic clock, but only `core.clock` may read it.
        self._timer = loop.call_at(loop.time() + max(0.0, self._due - clock.now()), self._tick)

    @property
    def _due(self) -> float:
        return self._t0 + self._k * self._period

    def _tick(self) -> None:
        """Starts the request that is due, without waiting for it, and schedules the next."""
        now = clock.now()
        self._extend_deadlines(now - self._due)
        self._skip_overdue(now)
        if self._due <= now:
            task = asyncio.create_task(self._sample(self._k, self._due))
            self._tasks.add(task)
            task.add_done_callback(self._tasks.discard)
            self._k += 1

        self._schedule_tick()

    def _extend_deadlines(self, lateness: float) -> None:
        """Gives the requests in flight the time back in which this process did not run. It could neither send nor read
        them, which is not the target's fault."""
        if lateness <= self._period / 2:
            return

        for deadline in self._deadlines:
            when = deadline.when()
            if when is not None and not deadline.expired():
                deadline.reschedule(when + lateness)

    def _skip_overdue(self, now: float) -> None:
        """Records the requests that this process woke too late for as missed."""
        while now - self._due > self._period / 2:
            self._missed(self._k, self._due, now)
            self._k += 1

    def _missed(self, k: int, scheduled: float, now: float) -> None:
        self._out.write(
            [
                k,
                scheduled,
                0,
                0,
                RequestOutcome.MISSED,
                "",
                "",
                f"{(now - scheduled) * 1000:.1f} ms late",
            ]
        )

    async def _sample(self, k: int, scheduled: float) -> None:
        """Sends request ``k``, and writes its sample. If this process was late, the sample is missed and not failed."""
        nonce = secrets.token_hex(6)
        sent = clock.now()
        if sent - scheduled > self._period / 2:
            self._missed(k, scheduled, sent)
            return

        result = await self._send(nonce)
        done = clock.now()
        lateness = done - sent - self._timeout
        if result.outcome is RequestOutcome.OK and lateness > self._max_lateness:
            # The response may have come in time, or only within the extended deadline.
            result = Result(RequestOutcome.MISSED, detail=f"read {lateness * 1000:.1f} ms late")

        if result.outcome is RequestOutcome.MISSED:
            self._out.write([k, scheduled, 0, 0, RequestOutcome.MISSED, "", "", result.detail])
            return

        line = [k, scheduled, sent, done, result.outcome, nonce, result.instance, result.detail]
        self._out.write([*line, result.raw] if self._keep else line)

    async def _send(self, nonce: str) -> Result:
        loop = asyncio.get_running_loop()
        deadline = asyncio.timeout(self._timeout)
        try:
            async with deadline:
                self._deadlines.add(deadline)
                result = await self._target.send(nonce)
        except Exception as error:  # noqa: BLE001 - each client has its own errors; the sample names it
            result = failure(error)
        finally:
            self._deadlines.discard(deadline)

        lateness = loop.time() - (deadline.when() or math.inf)
        if result.outcome is RequestOutcome.TIMEOUT and lateness > self._max_lateness:
            # This process woke late, and the response may have been waiting.
            detail = f"{lateness * 1000:.1f} ms late to time out"
            return Result(RequestOutcome.MISSED, detail=detail)
        return result


def serve(client: ProbeClient, order: Mapping[str, Any], pipe: int, *, owner: int = 0) -> str:
    """Sends the requests of ``order`` until the file descriptor ``pipe`` is readable, or the parent process ``owner``
    is gone. Returns which of these happened."""
    target = order["target"]
    out = os.open(order["samples"], os.O_WRONLY | os.O_CREAT | os.O_APPEND | os.O_CLOEXEC, 0o600)
    lines = Lines(out)
    keep = bool(target.get("keep"))
    sender = Sender(
        client, period=1 / order["rate"], timeout=order["timeout"], out=lines, keep=keep
    )

    async def probe() -> None:
        if owner:
            sender.watch_parent(owner)
        await sender.run({"target": target["name"], "rate": order["rate"]}, pipe)

    with asyncio.Runner(
        loop_factory=lambda: asyncio.SelectorEventLoop(_PreciseSelector())
    ) as runner:
        runner.run(probe())
        lines.close()

    os.close(out)
    return sender.reason


def main(order_file: str, pipe: str) -> int:
    """Runs the probe that the JSON file ``order_file`` describes, until the file descriptor ``pipe`` is readable."""
    order = json.loads(Path(order_file).read_text())
    processes.raise_priority()
    sys.setswitchinterval(0.001)  # the longest time that another thread may delay the event loop
    client = client_for(order["target"])
    gc.collect()
    gc.freeze()  # keeps the collector from scanning these objects while samples are due

    reason = serve(client, order, int(pipe), owner=os.getppid())
    if reason == OWNER_GONE:
        # No other process will remove the folder, and it may contain keys. Samples to keep are stored elsewhere.
        shutil.rmtree(Path(order_file).parent, ignore_errors=True)
    return 0


if __name__ == "__main__":
    sys.exit(main(*sys.argv[1:]))
