"""When a service counts as recovered, and which fault an outage belongs to."""

import math

import pytest

from pytest_k8sha.experiments.probes.outage import Fault, Outage
from pytest_k8sha.experiments.probes.recovery import steady
from pytest_k8sha.experiments.probes.sample import RequestOutcome, Sample

OUTCOMES = {".": RequestOutcome.OK, "x": RequestOutcome.REFUSED}


def samples(course, rate=10):
    """From second 100 on: ``.`` succeeded, ``x`` was refused, ``?`` was missed, and a space is still in flight."""
    result = []
    for k, sign in enumerate(course):
        due = 100 + k / rate
        if sign == "?":
            result.append(Sample(k, due, 0.0, 0.0, RequestOutcome.MISSED))
        elif sign != " ":
            result.append(Sample(k, due, due, due + 0.01, OUTCOMES[sign]))
    return result


@pytest.mark.parametrize(
    ("failures", "needed"),
    [
        ("", 1.0),
        ("x", 1.0),
        ("x" * 50, 1.0),
        ("x.x.x.x", 2.0),
        ("x" * 30 + "." * 14 + "x" * 30, 3.0),
        ("x" + "." * 200 + "x", 5.0),
    ],
    ids=["no failure", "one", "one outage", "every other request", "two bursts", "upper limit"],
)
def test_intermittent_failures_call_for_a_longer_run_of_successes(failures, needed):
    count = round(needed * 10)

    assert not steady(samples(failures + "." * count))
    assert steady(samples(failures + "." * (count + 2)))


def test_a_slow_client_needs_five_successes():
    assert not steady(samples("x....", rate=1))
    assert steady(samples("x.....", rate=1))


def test_a_stable_period_extends_the_run():
    assert not steady(samples("x" + "." * 40), stable=5)
    assert steady(samples("x" + "." * 52), stable=5)


def test_a_request_in_flight_may_still_fail():
    assert not steady(samples("x... " + "." * 50))


def test_successes_before_a_gap_of_missed_samples_do_not_count():
    assert not steady(samples("." * 30 + "?" * 12 + "." * 6))


def test_successes_before_the_given_time_do_not_count():
    assert not steady(samples("." * 30), since=102.5)


def test_slow_responses_do_not_lengthen_the_run():
    slow = [sample._replace(done=sample.sent + 2) for sample in samples("x......")]

    assert not steady(slow)


def test_a_fault_during_an_outage_does_not_restart_the_clock():
    first, second = Fault("partition", 101, 101), Fault("kill", 104, 104)
    outage = Outage(samples("." * 10 + "x." * 30 + "." * 40), [first, second])

    assert outage.recovery_of(first).lo == pytest.approx(5.8)
    assert outage.recovery_of(second).lo == pytest.approx(2.8)


def test_a_fault_after_a_recovery_has_its_own_outage():
    first, second = Fault("kill", 101, 101), Fault("kill", 104, 104)
    outage = Outage(samples("." * 10 + "x" * 5 + "." * 25 + "x" * 20 + "." * 20), [first, second])

    assert outage.recovery_of(first).hi == pytest.approx(0.51)
    assert outage.recovery_of(second).hi == pytest.approx(2.01)


def test_a_request_that_the_inner_fault_breaks_in_flight_is_not_the_outer_faults():
    delay, kill = Fault("delay", 101, 101), Fault("kill", 110.05, 110.05)
    course = samples("." * 100 + "x" * 10 + "." * 20)
    course[100] = course[100]._replace(done=110.1)

    assert Outage(course, [delay, kill]).recovery_of(delay).hi < 0.2


def test_a_harmless_outer_fault_needs_no_time_of_its_own():
    delay, kill = Fault("delay", 101, 101), Fault("kill", 101.25, 101.25)
    outage = Outage(samples("." * 13 + "x" * 20 + "." * 20), [delay, kill])

    assert outage.recovery.hi == pytest.approx(2.06)


def test_a_run_that_may_be_chance_gives_no_upper_bound():
    outage = Outage(samples("." * 10 + "x...." * 10 + "." * 15), [Fault("kill", 101, 101)])

    assert outage.recovery.hi == math.inf


def test_requests_that_already_hung_before_the_next_fault_belong_to_the_first():
    """The first fault takes effect after 2 s. The requests hang for 10 s, and the second fault comes meanwhile."""
    course = samples("." * 20 + "x" * 60 + "." * 20)
    hanging = [s._replace(done=s.sent + 10) if s.failed else s for s in course]
    first, second = Fault("first", 100, 100), Fault("second", 107, 107)

    assert 8 in Outage(hanging, [first, second]).recovery_of(first)
