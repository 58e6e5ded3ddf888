"""Traffic that is a function of the test."""

import asyncio
import sys
import threading
from contextlib import ExitStack
from functools import partial
from types import SimpleNamespace

import pytest

from pytest_k8sha import Inconclusive, Judge, availability
from pytest_k8sha.core import clock
from pytest_k8sha.core.assertions import blocks
from pytest_k8sha.core.errors import UsageError
from pytest_k8sha.core.runtime import processes
from pytest_k8sha.core.wait import eventually
from pytest_k8sha.experiments.probes import function_target
from pytest_k8sha.experiments.traffic import block
from pytest_k8sha.experiments.traffic.destination import Destination, TrafficSpec
from pytest_k8sha.experiments.traffic.traffic import Traffic

pytestmark = pytest.mark.slow


@pytest.fixture(autouse=True)
def own_checks(monkeypatch):
    monkeypatch.setattr(block, "PROPAGATION", 0.0)
    yield
    blocks.forget()


@pytest.fixture
def released():
    """What a call that hangs waits for."""
    event = threading.Event()
    yield event
    event.set()


def traffic(function, objective=None, judge=None, **options):
    spec = TrafficSpec(function, 10, 2.0, objective, **options)
    return Traffic(Destination(SimpleNamespace(), spec, ExitStack()), judge or Judge()).running()


class Client:
    """Its next calls run the functions in ``script``, and the later ones succeed."""

    def __init__(self):
        self.script = []

    def ping(self):
        return self.script.pop(0)() if self.script else None

    def play(self, *functions):
        self.script += functions
        eventually(lambda: not self.script)


def raising(error):
    def call():
        raise error

    return call


def test_an_exception_or_a_failure_that_is_returned_counts():
    client = Client()
    with availability(client.ping, timeout=5) as probe:
        client.play(
            raising(ConnectionRefusedError()),
            raising(TypeError("no response to parse")),
            raising(pytest.fail.Exception("wrong")),
            lambda: False,
            lambda: SimpleNamespace(status_code=503),
        )
        client.play(lambda: 0, lambda: "", lambda: SimpleNamespace(status_code=204))
        probe.await_recovery()

    assert probe.outage().failed == 5


@pytest.mark.parametrize(
    ("objective", "verdict"), [("downtime <= 20s", "passed"), ("error_rate <= 1%", "failed")]
)
def test_the_objective_is_enforced(objective, verdict):
    client, judge = Client(), Judge()
    with ExitStack() as stack:
        if verdict == "failed":
            stack.enter_context(pytest.raises(AssertionError, match=r"ping\(\) missed"))
        with traffic(client.ping, objective, judge):
            client.play(*[raising(OSError("down"))] * 3)

    assert [clause["verdict"] for clause in judge.timelines[0]["objective"]] == [verdict]


@pytest.mark.parametrize("start", [traffic, availability])
def test_a_programming_error_before_the_block_is_raised_as_it_is(start):
    with pytest.raises(NameError), start(raising(NameError("conection"))):
        pytest.fail("the block ran")


@pytest.mark.parametrize("start", [traffic, availability])
def test_so_is_one_that_shows_only_once_the_service_answers(start):
    client = Client()
    client.script = [raising(ConnectionRefusedError()), *[raising(TypeError())] * 500]

    with pytest.raises(TypeError), start(client.ping):
        pytest.fail("the block ran")


def requests():
    yield


@pytest.mark.parametrize("start", [traffic, availability])
@pytest.mark.parametrize("target", [lambda _cluster: None, requests, None])
def test_what_cannot_send_a_request_is_refused(start, target):
    with pytest.raises(UsageError):
        start(target)


def test_the_options_of_http_are_refused():
    with pytest.raises(UsageError, match="expect"):
        traffic(Client().ping, expect="ok")


@pytest.mark.parametrize("wrap", [lambda call: call, lambda call: lambda: call()])
def test_async_calls_share_one_loop_and_are_cancelled_after_the_timeout(wrap):
    loops, cancelled, hangs = set(), [], []

    async def ping():
        loops.add(asyncio.get_running_loop())
        if hangs:
            hangs.pop()
            try:
                await asyncio.Event().wait()
            finally:
                cancelled.append(True)

    with availability(wrap(ping), timeout=1) as probe:
        hangs += [True] * 3
        eventually(lambda: len(cancelled) == 3)
        probe.await_recovery()

    outage = probe.outage()
    assert len(loops) == 1
    assert outage.failed <= 3 <= outage.failed + outage.missed


def test_calls_that_hang_fail_and_stop_neither_the_schedule_nor_the_end(released):
    client = Client()
    with availability(client.ping, timeout=0.3) as probe:
        client.play(*[released.wait] * 20)
        probe.await_recovery()

    assert set(probe.outage().outcomes) - {"missed"} == {"ok", "timeout"}
    assert probe.outage().longest.lo > 0.5


def test_calls_that_were_not_made_are_no_successes(released, monkeypatch):
    monkeypatch.setattr(function_target, "MOST_CALLS", 4)
    client = Client()
    with availability(client.ping, timeout=0.3) as probe:
        client.script += [released.wait] * 100
        clock.pause(1.5)

    outage = probe.outage()
    assert len(client.script) == 96
    assert outage.verdict("downtime <= 20s") == "inconclusive"
    assert "give its client a timeout" in outage.broken


HANGING_PROGRAM = """
import threading, time
from pytest_k8sha import availability
hang = threading.Event()
with availability(lambda: threading.Event().wait() if hang.is_set() else None, timeout=0.2):
    hang.set()
    time.sleep(0.5)
"""


def test_the_interpreter_exits_despite_calls_that_hang():
    processes.run([sys.executable, "-c", HANGING_PROGRAM], timeout=120)


def test_no_secret_of_an_error_or_an_argument_is_kept(tmp_path):
    def connect(url):
        raise OSError(f"cannot reach {url}")

    target = partial(connect, "nats://app:hunter2hunter2@broker:4222")
    samples = tmp_path / "samples"
    with pytest.raises(Inconclusive) as raised, availability(target, settle=1, samples=samples):
        pass

    assert "cannot reach" in str(raised.value)
    assert "hunter2" not in str(raised.value) + samples.read_text()
