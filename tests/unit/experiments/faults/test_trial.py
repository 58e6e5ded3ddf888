"""The procedure of the disruptive checks: its clients, its waits, and the durations that it polls."""

from contextlib import contextmanager, nullcontext
from types import SimpleNamespace

import pytest

from pytest_k8sha.core import clock
from pytest_k8sha.core.errors import ApiError, Inconclusive
from pytest_k8sha.core.verdicts.judge import Judge
from pytest_k8sha.experiments.faults.trial import Stopwatch, run_stopwatches, time_until, trial
from pytest_k8sha.experiments.probes.objective import Objective
from pytest_k8sha.experiments.probes.sample import RequestOutcome, Sample
from pytest_k8sha.experiments.probes.source import Source
from tests import detection

pytestmark = pytest.mark.usefixtures("fake_clock")


def client(objective=None, *, down_for=0.0):
    """Returns a client that sends two requests a second, which fail from one second on for ``down_for`` seconds."""
    began = clock.now()

    def samples():
        result = []
        for k in range(int(2 * (clock.now() - began))):
            sent = began + k / 2
            outcome = RequestOutcome.REFUSED if 1 <= k / 2 < 1 + down_for else RequestOutcome.OK
            result.append(Sample(k, sent, sent, sent + 0.01, outcome))
        return result

    parsed = Objective.parse(objective) if objective else None
    return Source("web", samples, rate=2, timeout=1, objective=parsed)


class Kill:
    """An experiment whose fault comes after one second."""

    @contextmanager
    def running(self):
        clock.pause(1.0)
        self.report = SimpleNamespace(injected=(clock.now(), clock.now()))
        yield self


@contextmanager
def failing_start(error):
    raise error
    yield


def test_a_client_that_does_not_start_leaves_the_others_running():
    web = client()
    clients = [("db", failing_start(Inconclusive("it was never up"))), ("web", nullcontext(web))]

    with trial(clients) as run:
        assert not web.is_halted

    assert run.clients == [("web", web)]
    assert run.unreached == [("db", "it was never up")]
    assert web.is_halted


def test_any_other_error_at_the_start_ends_the_clients_that_have_started():
    ended = []

    @contextmanager
    def requests():
        try:
            yield client()
        finally:
            ended.append("web")

    error = ApiError(403, reason="Forbidden", message="", method="GET", path="/")
    with pytest.raises(ApiError), trial([("web", requests()), ("db", failing_start(error))]):
        pytest.fail("the block must not run")

    assert ended == ["web"]


@pytest.mark.parametrize(
    ("objective", "down_for", "codes"),
    [
        ("longest <= 5s, recovery <= 30s", 2, []),
        ("longest <= 5s, recovery <= 30s", 20, ["objective-missed:longest"]),
        ("recovery <= 30s", 500, ["objective-missed:recovery"]),
        ("recovery <= 100s", 90, []),
    ],
    ids=["brief", "one limit missed", "never back", "a limit above a minute"],
)
def test_each_limit_is_decided_when_the_trial_ends(objective, down_for, codes):
    web = client(objective, down_for=down_for)
    judge = Judge()

    with trial([("web", nullcontext(web))]) as run, run.inject("a pod is killed", Kill()):
        pass
    web.judge(judge)

    assert detection.codes(judge) == codes
    assert not any(finding.is_inconclusive for finding in judge.findings)


def test_no_recovery_is_awaited_after_the_requests_have_ended():
    with trial([("web", nullcontext(client(down_for=500)))]) as run:
        with run.inject("a node is lost", Kill()) as fault:
            run.stop()

        assert clock.now() == pytest.approx(fault.end)


def test_the_bounds_of_a_polled_time_allow_for_the_length_of_the_injection():
    clock.pause(2.0)
    now = clock.now()

    transition = time_until(lambda: clock.now() > now + 3, (now - 2, now), goal="up", limit=10)

    assert 2.7 < transition.lo <= 3
    assert 5 <= transition.hi < 5.3


def test_polling_goes_on_until_the_limit_is_certainly_exceeded():
    def slow_poll():
        clock.pause(3.0)
        return False

    now = clock.now()
    transition = time_until(slow_poll, (now, now), goal="up", limit=5)

    assert transition.hi is None
    assert transition.lo > 5


def test_polls_without_an_answer_do_not_show_that_the_limit_was_exceeded():
    now = clock.now()

    transition = time_until(lambda: None, (now, now), goal="up", limit=5)

    assert (transition.lo, transition.hi) == (0.0, None)


def test_each_stopwatch_has_its_own_limit():
    now = clock.now()
    early, late = (Stopwatch(lambda: clock.now() > now + 8, (now, now), limit) for limit in (5, 20))

    run_stopwatches([early, late], goal="up")

    assert early.transition.hi is None
    assert early.transition.lo > 5
    assert late.transition.hi == pytest.approx(8, abs=0.3)


def test_an_interrupt_ends_all_stopwatches_at_once():
    def interrupt():
        raise KeyboardInterrupt

    now = clock.now()
    stopwatches = [Stopwatch(poll, (now, now), 300) for poll in (lambda: False, interrupt)]

    with pytest.raises(KeyboardInterrupt):
        run_stopwatches(stopwatches, goal="up")

    assert clock.now() < now + 1
