"""Waiting: deadlines, what is retried, and what a time-out tells."""

from __future__ import annotations

import threading
from functools import partial

import pytest

from pytest_k8sha.core.assertions.condition_source import expression
from pytest_k8sha.core.clock import Deadline
from pytest_k8sha.core.errors import ApiError, TransportError, WaitTimeout
from pytest_k8sha.core.lazy import cached_property
from pytest_k8sha.core.wait import at_once, eventually, parallel_map


def api_error(status: int, **more: object) -> ApiError:
    return ApiError(status, method="GET", path="/x", reason="R", message="m", **more)  # type: ignore[arg-type]


class Sequence:
    """Returns or raises one value after the other, the last one for ever."""

    def __init__(self, *values: object) -> None:
        self.values = list(values)
        self.calls = 0

    def __call__(self) -> object:
        value = self.values[min(self.calls, len(self.values) - 1)]
        self.calls += 1
        if isinstance(value, BaseException):
            raise value
        return value


@pytest.mark.parametrize("status", [404, 409, 429, 500, 503])
def test_what_a_converging_cluster_says_is_retried(status: int) -> None:
    """404, 409, 429 and 5xx are *not yet*."""
    probe = Sequence(api_error(status), "there")
    assert eventually(probe, timeout=2, interval=0.001) == "there"
    assert probe.calls == 2


@pytest.mark.parametrize("status", [400, 401, 403, 422])
def test_a_refusal_ends_the_wait_at_once(status: int) -> None:
    """A 401 or 403 does not get better by waiting; it is raised as it is, at the first attempt."""
    probe = Sequence(api_error(status))
    with pytest.raises(ApiError):
        eventually(probe, timeout=2, interval=0.001)
    assert probe.calls == 1


def test_no_connection_and_assertions_are_retried() -> None:
    """A connection that fails and an assertion that does not hold yet are *not yet*."""
    probe = Sequence(
        TransportError("refused", method="GET", path="/", cause="no"),
        AssertionError("no"),
        False,
        7,
    )
    assert eventually(probe, timeout=2, interval=0.001) == 7


@pytest.mark.usefixtures("fake_clock")
def test_a_timeout_tells_what_was_last_seen() -> None:
    """The error names the condition, the attempts, the time and the last observation."""
    deadline = Deadline(5)
    with pytest.raises(WaitTimeout) as caught:
        eventually(Sequence(1, 2), what="three", timeout=5, interval=1, accept=lambda v: v == 3)
    assert "three" in str(caught.value)
    assert caught.value.last == "2"
    assert 1 < caught.value.attempts < 10
    assert 5 <= caught.value.waited <= deadline.spent


def test_a_timeout_tells_the_last_error() -> None:
    """When only errors came, the last one is in the message."""
    with pytest.raises(WaitTimeout, match="503"):
        eventually(Sequence(api_error(503)), timeout=0.02, interval=0.005)


@pytest.mark.usefixtures("fake_clock")
def test_the_servers_retry_after_is_honoured() -> None:
    """A wait that the server asks for is kept, within the deadline."""
    deadline = Deadline(5)
    assert (
        eventually(Sequence(api_error(429, retry_after=0.3), "x"), timeout=2, interval=0.001) == "x"
    )
    assert deadline.spent >= 0.3


def test_jobs_run_at_once_and_none_is_waited_for(monkeypatch: pytest.MonkeyPatch) -> None:
    """Each job needs the others to be under way; one that never ends is left out, one that fails gives its error."""
    left = iter([30.0, 30.0, 30.0, 0.0])  # the time is over once three have answered
    monkeypatch.setattr(Deadline, "left", property(lambda _: next(left)))
    meeting, never = threading.Barrier(3), threading.Event()

    def fails() -> int:
        meeting.wait(30)
        raise ValueError("no")

    jobs = {
        "one": lambda: meeting.wait(30) and 1,
        "two": lambda: meeting.wait(30) and 2,
        "fails": fails,
    }
    found = at_once({**jobs, "hangs": never.wait}, timeout=30)
    assert set(found) == {"one", "two", "fails"}
    assert isinstance(found["fails"], ValueError)
    assert at_once({}, timeout=1.0) == {}


def test_instances_compute_at_once() -> None:
    """A value that one instance waits for does not hold up that of another one."""
    meeting = threading.Barrier(2)

    class Slow:
        @cached_property
        def value(self) -> int:
            meeting.wait(30)
            return 7

    slow = {name: Slow() for name in "ab"}
    assert at_once({n: partial(getattr, one, "value") for n, one in slow.items()}, timeout=60) == {
        "a": 7,
        "b": 7,
    }
    assert slow["a"].value == 7


def test_a_timeout_shows_the_expression_and_its_value() -> None:
    """The lambda as it is written, and what it compared: never `<lambda>`, and no bare False."""
    ready = {"web": 1}
    with pytest.raises(WaitTimeout) as error:
        eventually(lambda: ready["web"] == 3, timeout=0)
    assert error.value.what == 'ready["web"] == 3'
    assert error.value.last == "1"
    log = "no such file"
    with pytest.raises(WaitTimeout, match=r"'started' in log: .*last seen: 'no such file'"):
        eventually(lambda: 'started' in log, timeout=0)  # fmt: skip
    assert expression(partial(api_error, 404)) == "api_error"


def test_parallel_map_keeps_the_order_and_raises_the_first_error() -> None:
    """Results and errors follow the order of the items."""
    assert parallel_map(int, ["3", "1", "2"], workers=2) == [3, 1, 2]
    with pytest.raises(ValueError, match="first"):
        parallel_map(int, ["1", "first", "second"], workers=3)
