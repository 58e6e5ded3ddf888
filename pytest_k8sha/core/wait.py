"""Waits with a deadline for a condition or for concurrent jobs. A timeout reports the last observation."""

from __future__ import annotations

import queue
import threading
from collections.abc import Callable, Iterable, Mapping
from contextvars import ContextVar
from typing import TypeVar

from pytest_k8sha.core import clock
from pytest_k8sha.core.condition_source import expression, operand
from pytest_k8sha.core.errors import K8shaError, WaitFailed, WaitTimeout

__tracebackhide__ = True  # pytest shows the line of the test, and not what it called here

T = TypeVar("T")
Item = TypeVar("Item")

LONGEST = 2000
"""Characters of a value that a condition compares, such as a log."""

LISTENER: ContextVar[Callable[[str, clock.Deadline], None] | None] = ContextVar("wait_listener", default=None)
"""Gets the condition and the deadline of a wait of its thread, after each attempt that failed."""


def report_wait(condition: str, deadline: clock.Deadline) -> None:
    """Notifies the `LISTENER` that a wait is still in progress."""
    if condition and (listener := LISTENER.get()):
        listener(condition, deadline)


def eventually(
    probe: Callable[[], T],
    *,
    what: str = "",
    timeout: float = 30.0,
    interval: float = 0.1,
    growth: float = 1.5,
    accept: Callable[[T], bool] = bool,
    describe: Callable[[T], str] = repr,
) -> T:
    """Calls ``probe`` until ``accept`` is true for its result, and returns that result.

    A `K8shaError` that is retryable (404, 409, 429, 5xx, no connection) and an ``AssertionError`` count as *not yet*;
    any other error, 401 and 403 among them, ends the wait at once. ``timeout`` and ``interval`` are seconds; the
    interval grows by half at each attempt (``growth``; 1 where the moment is measured), up to ten times its start or
    two seconds, whichever is less, and the server's Retry-After is honoured. Raises `WaitTimeout` with the last
    observation.
    """
    deadline = clock.Deadline(timeout)
    longest = max(interval, min(interval * 10, 2.0))
    attempts = 0
    while True:
        attempts += 1
        error: Exception | None = None
        try:
            value = probe()
        except (WaitTimeout, WaitFailed) as raised:
            raise raised.with_traceback(None)  # noqa: B904 - the frames of a wait within the probe are noise
        except (AssertionError, K8shaError) as raised:
            if not isinstance(raised, AssertionError) and not raised.retryable:
                raise
            error = raised
        if error is None and accept(value):
            return value
        if deadline.passed:
            break
        report_wait(what, deadline)
        grown = min(interval * growth ** min(attempts - 1, 20), longest)
        clock.pause(min(max(grown, getattr(error, "retry_after", None) or 0.0), deadline.left))
    last = (str(error) or repr(error)) if error else describe(value)
    compared = operand(probe) if not (what or error) and describe is repr else ""
    name = what or expression(probe)
    raise WaitTimeout(name, waited=deadline.spent, attempts=attempts, last=compared[:LONGEST] or last) from error


def wait_at_most(
    condition: Callable[[], object], *, goal: str = "", timeout: float, interval: float = 0.1, growth: float = 1.5
) -> bool:
    """Like `eventually`, where a timeout is a result and not an error. Returns whether the condition became true."""
    try:
        eventually(condition, what=goal, timeout=timeout, interval=interval, growth=growth)
    except WaitTimeout:
        return False
    return True


def await_no_problem(problem: Callable[[], str], *, goal: str, timeout: float, interval: float = 0.1) -> None:
    """Like `eventually`, for a function that says what is still wrong, and returns an empty string when nothing is."""
    eventually(problem, what=goal, timeout=timeout, interval=interval, accept=lambda text: not text, describe=str)


def parallel_map(function: Callable[[Item], T], items: Iterable[Item], *, workers: int | None) -> list[T]:
    """Calls ``function`` for each item in a thread pool, and returns the results in the order of the items.

    The first error in that order is raised after the running calls have ended; calls that still wait are cancelled.
    """
    from concurrent.futures import ThreadPoolExecutor  # the linter imports this module, and starts no thread

    with ThreadPoolExecutor(workers) as pool:
        return list(pool.map(function, items))


def at_once(jobs: Mapping[str, Callable[[], T]], timeout: float) -> dict[str, T | Exception]:
    """Runs all jobs concurrently, and returns the result or the exception of each, by name.

    A job that is not done after ``timeout`` seconds is omitted and keeps running in a daemon thread. It may hang where
    no timeout applies, such as in a command that waits for the user to log in.
    """
    timer = clock.Deadline(timeout)
    answers: queue.SimpleQueue[tuple[str, T | Exception]] = queue.SimpleQueue()

    def work(name: str, job: Callable[[], T]) -> None:
        try:
            answers.put((name, job()))
        except Exception as error:  # noqa: BLE001 - it must not be lost in a thread
            answers.put((name, error))

    for name, job in jobs.items():
        threading.Thread(target=work, args=(name, job), daemon=True, name=f"job-{name}").start()
    outcomes: dict[str, T | Exception] = {}
    while len(outcomes) < len(jobs):
        try:
            name, answer = answers.get(timeout=max(timer.left, 0.001))
        except queue.Empty:
            break
        outcomes[name] = answer
    return outcomes
