"""A function that runs in the background gives its caller its error, and can be cancelled while it waits."""

import threading

import pytest

from pytest_k8sha.core import clock
from pytest_k8sha.core.errors import Inconclusive
from pytest_k8sha.core.runtime.background import BackgroundTask
from pytest_k8sha.core.wait import eventually


def test_the_error_of_the_function_reaches_the_caller():
    def fail():
        raise Inconclusive("no copy")

    with pytest.raises(Inconclusive):
        BackgroundTask(fail, "failing").result()


def test_cancel_ends_a_wait_and_returns_after_the_cleanup():
    cleaned = threading.Event()

    def wait_in_vain():
        try:
            eventually(lambda: False, what="nothing", timeout=120, interval=0.01)
        finally:
            cleaned.set()

    deadline = clock.Deadline(60)
    BackgroundTask(wait_in_vain, "waiting").cancel()

    assert cleaned.is_set()
    assert not deadline.passed


@pytest.mark.parametrize(("error", "warnings"), [(Inconclusive("no copy"), 0), (KeyError(), 1)])
def test_only_an_unexpected_error_is_logged_and_only_once(error, warnings, caplog):
    def fail():
        raise error

    task = BackgroundTask(fail, "failing")
    task.join()
    task.cancel()

    assert len(caplog.records) == warnings
