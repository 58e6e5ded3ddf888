"""Calls the functions that a test passes in, such as its own client. They may be plain or ``async``, and may hang."""

from __future__ import annotations

import _thread
import asyncio
import inspect
import threading
from collections.abc import Awaitable, Callable
from concurrent.futures import Future
from contextvars import copy_context
from functools import cache
from typing import Any

from pytest_k8sha.core.safety.free_text import mask_output

__tracebackhide__ = True  # pytest shows the test's line, not this module's frames

MISTAKES = (NameError, TypeError, AttributeError, ImportError, SyntaxError, NotImplementedError)
"""Errors in the function's own code, as opposed to those of the service that it calls."""

_LONGEST_DESCRIPTION = 300

_starting_loop = threading.Lock()


def start(
    function: Callable[..., Any], *arguments: object, timeout: float | None = None
) -> Future[Any]:
    """Starts a call, and returns its future. Cancelling that cancels an ``async def``; a plain function runs on.
    ``timeout`` is for an awaitable that a plain function returns, as in `call`."""
    if inspect.iscoroutinefunction(function):
        return _submit(lambda: function(*arguments))

    future: Future[Any] = Future()
    future.set_running_or_notify_cancel()

    def run() -> None:
        try:
            future.set_result(call(function, *arguments, timeout=timeout))
        except BaseException as error:  # noqa: BLE001 - the future raises it
            future.set_exception(error)

    # Python would wait at exit for the threads of an executor. `Thread.start` waits until the new thread gets a CPU,
    # which on a busy machine takes longer than the caller's schedule allows.
    _thread.start_new_thread(copy_context().run, (run,))
    return future


def call(function: Callable[..., Any], *arguments: object, timeout: float | None = None) -> Any:
    """Calls a function in this thread, and awaits its result if that is awaitable.

    Raises what the function raises, or cancels the awaitable after ``timeout`` seconds and raises `TimeoutError`.
    """
    result = function(*arguments)
    if not inspect.isawaitable(result):
        return result

    future = _submit(lambda: result)
    try:
        return future.result(timeout)
    finally:
        future.cancel()


def describe_error(error: BaseException) -> str:
    """Returns the type and the first line of an error of a user's function, without secrets."""
    first_line = mask_output(str(error).partition("\n")[0])
    name = type(error).__name__
    return f"{name}: {first_line}"[:_LONGEST_DESCRIPTION] if first_line else name


def _submit(awaitable: Callable[[], Awaitable[Any]]) -> Future[Any]:
    async def run() -> Any:
        try:
            return await awaitable()
        except (SystemExit, KeyboardInterrupt) as error:
            # These would end the loop for all later calls.
            raise RuntimeError(f"the function raised {type(error).__name__}") from error

    return asyncio.run_coroutine_threadsafe(run(), _event_loop())


def _event_loop() -> asyncio.AbstractEventLoop:
    """Returns the one loop of this process. A client that a function caches is bound to the loop that created it."""
    with _starting_loop:  # the cache alone lets two threads start one each
        return _start_event_loop()


@cache
def _start_event_loop() -> asyncio.AbstractEventLoop:
    loop = asyncio.new_event_loop()
    threading.Thread(target=loop.run_forever, name="k8sha-async", daemon=True).start()
    return loop
