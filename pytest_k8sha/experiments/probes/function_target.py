"""A function of the test as the target of a probe, so that any client can measure an outage.

The function cannot move to another process. So the `Sender` runs in a thread of this one, on the same schedule.
"""

from __future__ import annotations

import asyncio
import inspect
import os
import threading
from collections.abc import Callable, Mapping
from concurrent.futures import CancelledError, Future, wait
from contextvars import copy_context
from dataclasses import dataclass, field, replace
from typing import Any

from pytest_k8sha.clusters.kube.streaming.execute import ExecResult
from pytest_k8sha.core.errors import UsageError
from pytest_k8sha.core.runtime import processes, user_functions
from pytest_k8sha.core.runtime.signatures import signature_of
from pytest_k8sha.core.safety.free_text import mask_output
from pytest_k8sha.experiments.probes import sender
from pytest_k8sha.experiments.probes.clients.protocols import Result, failure
from pytest_k8sha.experiments.probes.sample import RequestOutcome
from pytest_k8sha.experiments.probes.target import Target

__tracebackhide__ = True  # pytest shows the test's line, not this module's frames

MOST_CALLS = 500
"""The most calls that run at a time. Each may hold a thread and a socket, and a process often has 1,024 files."""


@dataclass(frozen=True)
class FunctionTarget(Target):
    """Calls ``function`` without arguments. It has no URL."""

    url: str = ""
    function: Callable[[], object] = field(kw_only=True)

    @property
    def name(self) -> str:
        # The text of a `partial` or of another object would show its arguments, which may be secret.
        function = getattr(self.function, "func", self.function)
        return f"{getattr(function, '__name__', type(function).__name__)}()"

    def describe(self) -> dict[str, Any]:
        """Raises `UsageError` unless a call without arguments runs the function."""
        function = self.function
        if inspect.isgeneratorfunction(function) or inspect.isasyncgenfunction(function):
            problem = f"{self.name} does nothing when it is called, because it uses yield"
            raise UsageError(problem, remedy="pass a function that sends one request, and returns")

        try:
            signature_of(function).bind()
        except TypeError as error:
            problem = f"{self.name} cannot be called without arguments: {error}"
            raise UsageError(problem, remedy="pass `lambda: function(arguments)`") from None
        except ValueError:  # a function that is written in C may have no signature
            pass
        return {"name": self.name}


class FunctionSender:
    """Calls the function on the schedule of ``order``, like a `SenderProcess`. Raises an error in its code as it is."""

    def __init__(self, target: FunctionTarget, order: Mapping[str, Any]) -> None:
        self.problem = ""
        """Why the samples are incomplete; empty if they are not."""
        self.mistake: BaseException | None = None
        """The first error in the function's own code."""
        self._target = target
        self._timeout: float = order["timeout"]
        self._running: set[Future[object]] = set()
        self._call_once()

        read_end, self._pipe = os.pipe()
        self._thread = threading.Thread(
            target=self._run,
            args=(order, read_end),
            name="k8sha-sender",
            daemon=True,
            context=copy_context(),
        )
        self._thread.start()

    @property
    def exit_reason(self) -> str:
        """Empty while it runs."""
        return "" if self._thread.is_alive() else "its thread has ended"

    def halt(self) -> None:
        os.write(self._pipe, b"stop")

    def end(self, timeout: float) -> None:
        """Waits for the calls in flight to return or to time out. Those that hang stay behind in daemon threads."""
        self._thread.join(timeout)
        os.close(self._pipe)

    async def send(self, nonce: str) -> Result:  # noqa: ARG002 - a function takes no argument
        if len(self._running) >= MOST_CALLS:
            self.problem = (
                f"{MOST_CALLS} calls of {self._target.name} did not return, so later ones were not made; "
                "give its client a timeout, or lower the rate"
            )
            return Result(RequestOutcome.MISSED, detail="too many calls have not returned")

        call = self._start_call()
        has_ended = asyncio.wrap_future(_ending_of(call))
        try:
            await has_ended
        finally:
            call.cancel()  # after a timeout
        return self._result_of(call)

    def _run(self, order: Mapping[str, Any], pipe: int) -> None:
        processes.raise_thread_priority()
        try:
            sender.serve(self, order, pipe)
        finally:
            os.close(pipe)

    def _call_once(self) -> None:
        """Lets the function connect its client before calls overlap, and shows an error in its code at once."""
        # The first text to be masked reads the cluster's Secrets, which would stall the schedule during a fault.
        mask_output(self._target.name)

        call = self._start_call()
        wait([_ending_of(call)], self._timeout)
        if call.done():
            self._result_of(call)
        call.cancel()
        if self.mistake:
            raise self.mistake

    def _start_call(self) -> Future[object]:
        call = user_functions.start(self._target.function, timeout=self._timeout)
        self._running.add(call)
        call.add_done_callback(self._running.discard)
        return call

    def _result_of(self, call: Future[object]) -> Result:
        error = CancelledError() if call.cancelled() else call.exception()
        if error is None:
            detail = failure_in(call.result())
            return Result(RequestOutcome.WRONG if detail else RequestOutcome.OK, detail=detail)

        if isinstance(error, user_functions.MISTAKES):
            self.mistake = self.mistake or error
        return replace(failure(error), detail=user_functions.describe_error(error))


def failure_in(result: object) -> str:
    """Returns the failure that a test's function has returned instead of raising it; empty if there is none."""
    if result is False:
        return "the function returned False"
    if isinstance(result, Exception):
        return f"the function returned {type(result).__name__}"
    if isinstance(result, ExecResult) and result.code:
        return f"exit code {result.code} {mask_output(result.stderr)}".strip()

    code = getattr(result, "returncode", 0)
    if code:
        return f"exit code {code}"

    # The first is that of requests and httpx, the second that of urllib3 and the standard library.
    for attribute in ("status_code", "status"):
        status = getattr(result, attribute, None)
        if isinstance(status, int) and status >= 300:
            return f"HTTP status {status}"
    return ""


def _ending_of(call: Future[object]) -> Future[None]:
    """Returns a future that ends with the call and never raises. An error such as that of `pytest.fail` is no
    `Exception`, and would pass through the sender."""
    ending: Future[None] = Future()
    ending.set_running_or_notify_cancel()
    call.add_done_callback(lambda _: ending.set_result(None))
    return ending
