"""The process of a probe: ``python -m pytest_k8sha.probes.sender ORDER FD``.

Sends request k at t0 + k * period on the monotonic clock, whether or not those before it were answered, and streams
each sample to a file. It is a process of its own so that nothing the test does can delay it, and it imports no more
than its target takes. It ends when its owner writes to the pipe FD, or is gone.
"""

from __future__ import annotations

import asyncio
import gc
import json
import math
import os
import queue
import secrets
import select
import selectors
import shutil
import sys
import threading
from pathlib import Path
from typing import TYPE_CHECKING, Any, Protocol

from pytest_k8sha import _clock, _process
from pytest_k8sha.probes.keepalive import Held
from pytest_k8sha.probes.protocols import Names, Port, Result, Web, failure
from pytest_k8sha.probes.sample import Outcome
from pytest_k8sha.probes.standby import WithStandby

if TYPE_CHECKING:
    from collections.abc import Callable, Mapping

OWNER_GONE = "owner gone"
HEAD_START = 0.02
"""Seconds between the start of the loop and the first request."""


class Asker(Protocol):
    """One kind of target."""

    async def ask(self, nonce: str) -> Result: ...


def asker(order: Mapping[str, Any]) -> Asker:
    """What asks a target, by the kind in its order."""
    kinds: dict[str, Callable[[Mapping[str, Any]], Asker]] = {"http": Web, "https": Web, "tcp": Port, "dns": Names}
    if order["kind"] == "api":
        from pytest_k8sha.probes.apicalls import Calls  # here, since it imports the Kubernetes client

        return Calls(order)
    if order["kind"] == "pod":
        from pytest_k8sha.probes.pod_client import PodProbeClient  # as above

        return PodProbeClient(order)
    if order.get("standby"):
        return WithStandby(order)
    if order.get("held"):
        return Held(order)
    return kinds[order["kind"]](order)


class _Precise(selectors.DefaultSelector):
    """The system's selector without epoll's rounding of a wait up to the next millisecond: `select` on the selector's
    own descriptor wakes to the microsecond."""

    def select(self, timeout: float | None = None) -> Any:
        if timeout is not None and timeout > 0:
            select.select([self.fileno()], [], [], timeout)
            timeout = 0
        return super().select(timeout)


class Lines:
    """A file of JSON lines. A thread writes them: a busy disk holds up no probe."""

    def __init__(self, out: int) -> None:
        self._out = out
        self._waiting: queue.SimpleQueue[bytes] = queue.SimpleQueue()
        self._thread = threading.Thread(target=self._run, daemon=True)
        self._thread.start()

    def write(self, line: Any) -> None:
        self._waiting.put(json.dumps(line, separators=(",", ":")).encode() + b"\n")

    def close(self) -> None:
        """Returns when everything is written."""
        self._waiting.put(b"")
        self._thread.join()

    def _run(self) -> None:
        while rest := self._waiting.get():
            while rest:
                rest = rest[os.write(self._out, rest) :]


class Sender:
    """``period`` and ``timeout`` are in seconds."""

    def __init__(self, target: Asker, *, period: float, timeout: float, out: Lines, keep: bool) -> None:
        self._target = target
        self._period = period
        self._timeout = timeout
        self._patience = max(period / 2, timeout / 10)
        self._out = out
        self._keep = keep
        self._tasks: set[asyncio.Task[None]] = set()
        self.reason = ""
        """Why it sends no more; empty while it does."""
        self._stopped = asyncio.Event()
        self._next: asyncio.TimerHandle | None = None
        self._k = 0
        """The next request."""
        self._t0 = math.inf

    async def run(self, head: Mapping[str, Any], pipe: int) -> None:
        """Sends until told to stop, and waits for what is under way."""
        loop = asyncio.get_running_loop()
        os.set_blocking(pipe, False)
        loop.add_reader(pipe, self._told, pipe)
        self._watch(os.getppid())
        self._t0 = _clock.now() + HEAD_START
        self._out.write({**head, "t0": self._t0, "period": self._period, "timeout": self._timeout, "pid": os.getpid()})
        self._arm()
        await self._stopped.wait()
        if self._tasks:
            await asyncio.wait(self._tasks, timeout=self._timeout + 1)
        self._out.write({"end": self.reason, "at": _clock.now()})

    def _told(self, pipe: int) -> None:
        try:
            command = os.read(pipe, 64)
        except BlockingIOError:
            return
        asyncio.get_running_loop().remove_reader(pipe)
        self._end("stopped" if command else OWNER_GONE)

    def _watch(self, owner: int) -> None:
        """A process that the owner forked may hold the pipe open after its end."""
        if os.getppid() != owner:
            self._end(OWNER_GONE)
        elif not self.reason:
            asyncio.get_running_loop().call_later(1.0, self._watch, owner)

    def _end(self, reason: str) -> None:
        self.reason = self.reason or reason
        if self._next:
            self._next.cancel()
        if not self._stopped.is_set():
            self._sleep_over(_clock.now())  # it may have woken only now
        self._stopped.set()

    def _arm(self) -> None:
        loop = asyncio.get_running_loop()
        # The loop's clock is the monotonic one, but only `_clock` is asked for it.
        self._next = loop.call_at(loop.time() + max(0.0, self._due - _clock.now()), self._tick)

    @property
    def _due(self) -> float:
        return self._t0 + self._k * self._period

    def _tick(self) -> None:
        """Sends the request that is due."""
        now = _clock.now()
        self._sleep_over(now)
        if self._due <= now:
            self._send(self._k, self._due)
            self._k += 1
        self._arm()

    def _sleep_over(self, now: float) -> None:
        """Says of the requests that this process slept over that they were missed."""
        while now - self._due > self._period / 2:
            self._missed(self._k, self._due, now)
            self._k += 1

    def _missed(self, k: int, scheduled: float, now: float) -> None:
        self._out.write([k, scheduled, 0, 0, Outcome.MISSED, "", "", f"{(now - scheduled) * 1000:.1f} ms late"])

    def _send(self, k: int, scheduled: float) -> None:
        task = asyncio.create_task(self._sample(k, scheduled))
        self._tasks.add(task)
        task.add_done_callback(self._tasks.discard)

    async def _sample(self, k: int, scheduled: float) -> None:
        nonce = secrets.token_hex(6)
        sent = _clock.now()
        if sent - scheduled > self._period / 2:
            self._missed(k, scheduled, sent)
            return
        try:
            async with asyncio.timeout(self._timeout):
                result = await self._target.ask(nonce)
        except Exception as error:  # noqa: BLE001 - whatever it is, the sample says so
            result = failure(error)
        done = _clock.now()
        if result.outcome is Outcome.TIMEOUT and done - sent - self._timeout > self._patience:
            # This process slept, and the answer may have waited for it.
            result = Result(Outcome.MISSED, detail=f"{(done - sent - self._timeout) * 1000:.1f} ms late to give it up")
        if result.outcome is Outcome.MISSED:
            self._out.write([k, scheduled, 0, 0, Outcome.MISSED, "", "", result.detail])
            return
        line = [k, scheduled, sent, done, result.outcome, nonce, result.instance, result.detail]
        self._out.write([*line, result.raw] if self._keep else line)


def main(order_file: str, pipe: str) -> int:
    order = json.loads(Path(order_file).read_text())
    target = order["target"]
    _process.raise_priority()
    sys.setswitchinterval(0.001)  # so long may a thread, of an API's requests for one, keep the loop from what is due
    out = os.open(order["samples"], os.O_WRONLY | os.O_CREAT | os.O_APPEND | os.O_CLOEXEC, 0o600)
    asks = asker(target)
    gc.collect()
    gc.freeze()  # what is there now stays; the collector need not walk over it while samples are due

    async def probe() -> str:
        lines = Lines(out)
        keep = bool(target.get("keep"))
        sender = Sender(asks, period=1 / order["rate"], timeout=order["timeout"], out=lines, keep=keep)
        await sender.run({"target": target["name"], "rate": order["rate"]}, int(pipe))
        lines.close()
        return sender.reason

    with asyncio.Runner(loop_factory=lambda: asyncio.SelectorEventLoop(_Precise())) as runner:
        reason = runner.run(probe())
    if reason == OWNER_GONE:
        # No other process removes it now, and it may hold keys. Samples that are to be kept lie elsewhere.
        shutil.rmtree(Path(order_file).parent, ignore_errors=True)
    return 0


if __name__ == "__main__":
    sys.exit(main(*sys.argv[1:]))
