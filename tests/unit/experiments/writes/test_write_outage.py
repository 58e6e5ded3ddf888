"""Writes take the objectives of traffic, also under nested faults and with a standby. The stores are in memory."""

from __future__ import annotations

import asyncio
import threading
from contextlib import contextmanager, suppress

import pytest

from pytest_k8sha.core import clock
from pytest_k8sha.core.errors import Inconclusive
from pytest_k8sha.experiments.probes.fault_events import announced
from pytest_k8sha.experiments.writes import outage
from pytest_k8sha.results.html import timeline_svg
from pytest_k8sha.results.html.timeline import Timeline
from tests.unit.experiments.writes.sites import Site


@pytest.fixture(autouse=True)
def no_propagation(monkeypatch):
    monkeypatch.setattr(outage, "PROPAGATION", 0.0)


def writes_to(pair, objective, **options):
    return pair.writes(
        **{"standby": False, "objective": objective, "rate": 20, "timeout": 20} | options
    )


@contextmanager
def fault(name, *, lasts=True, begin=lambda: None):
    with announced("east", name, lasts=lasts) as event:
        begin()
        event.injected()
        yield
        event.before_undo()


def kill(site, seconds):
    def begin():
        site.is_up = False
        threading.Timer(seconds, setattr, [site, "is_up", True]).start()

    with fault("killed", lasts=False, begin=begin):
        pass


def test_a_recovery_under_another_fault_is_measured_and_drawn(pair):
    with writes_to(pair, "recovery <= 15s, rpo <= 100ms"), fault("delayed"):
        kill(pair.east, 1.0)

    assert pair.verdicts() == {"rpo": "passed", "recovery": "passed"}
    [data] = pair.judge.timelines
    lower, upper = data["figures"]["recovery"]
    assert 0.3 < lower < upper
    assert upper >= 1.0
    assert "tl-down" in {box.kind for box in timeline_svg.draw(Timeline.read(data)).boxes}


def test_a_slow_recovery_fails_although_no_write_is_lost(pair):
    with pytest.raises(AssertionError), writes_to(pair, "recovery <= 1s"):
        kill(pair.east, 3.0)

    assert pair.verdicts() == {"lost_writes": "passed", "recovery": "failed"}


def test_a_quick_recovery_allows_no_lost_write(pair):
    with pytest.raises(AssertionError), writes_to(pair, "recovery <= 15s"), fault("emptied"):
        pair.east.data.clear()

    assert pair.verdicts() == {"lost_writes": "failed", "recovery": "passed"}


def test_writes_that_only_the_undo_repairs_fail(pair):
    with (
        pytest.raises(AssertionError),
        writes_to(pair, "downtime <= 1s"),
        pair.east.lost(whole=False),
    ):
        pass

    assert pair.verdicts()["downtime"] == "failed"


def test_a_client_that_waits_for_the_end_of_an_outage_does_not_hide_it(pair):
    is_up = threading.Event()
    is_up.set()

    def write(site, key, value):
        is_up.wait(30)
        site.write(key, value)

    with pytest.raises(AssertionError), writes_to(pair, "recovery <= 1s", write=write):  # noqa: PT012
        with fault("late effect", lasts=False):
            clock.pause(0.2)
            is_up.clear()
            threading.Timer(4, is_up.set).start()

    assert pair.verdicts() == {"lost_writes": "passed", "recovery": "failed"}


def test_writes_that_hang_count_in_full_toward_the_error_rate(pair):
    def write(site, key, value):
        if not site.is_up:
            clock.pause(2)
            raise TimeoutError
        site.write(key, value)

    with pytest.raises(AssertionError), writes_to(pair, "error_rate < 1%", write=write):
        kill(pair.east, 2.0)

    [window] = pair.judge.timelines[0]["windows"]
    assert window["failures"] > 20  # of 40


def test_an_objective_needs_a_fault(pair):
    pair.is_reached = False

    with pytest.raises(Inconclusive), writes_to(pair, "downtime <= 15s"):
        pass

    assert pair.verdicts() == {"downtime": "inconclusive"}


def test_a_fault_that_a_caught_error_has_ended_gives_no_pass(pair):
    with (
        pytest.raises(Inconclusive),
        writes_to(pair, "recovery <= 15s"),
        suppress(OSError),
        fault("lost"),
    ):
        raise OSError


@pytest.mark.parametrize("whole", [True, False], ids=["cluster", "pod"])
def test_the_recovery_ends_when_the_standby_accepts_writes(pair, whole):
    with writes_to(pair, "recovery <= 15s", standby=True), pair.east.lost(whole=whole):
        clock.pause(1.0)
        pair.west.is_writable = True

    assert pair.verdicts() == {"lost_writes": "passed", "recovery": "passed"}
    assert pair.judge.timelines[0]["figures"]["recovery"][1] >= 1.0


def test_the_test_of_the_replication_hides_no_earlier_outage(pair):
    with suppress(AssertionError), writes_to(pair, "downtime <= 2s", standby=True):
        pair.east.is_writable = False
        clock.pause(3.0)
        pair.east.is_writable = True
        with pair.east.lost():
            pair.west.is_writable = True

    assert pair.verdicts()["downtime"] == "failed"


def test_functions_that_ignore_their_cluster_show_no_recovery_of_a_standby(pair):
    other = Site("other")
    functions = {"write": lambda _, *entry: other.write(*entry), "read": lambda _: other.read()}

    with (
        pytest.raises(Inconclusive),
        writes_to(pair, "recovery <= 15s, rpo <= 100ms", standby=True, **functions),
        pair.east.lost(),
    ):
        pass


def test_the_rpo_lasts_until_the_inner_fault(pair):
    """The writes stop under the outer fault, and the inner one loses the last of them a second later."""
    with suppress(Inconclusive), writes_to(pair, "rpo <= 800ms") as writes, fault("partitioned"):
        pair.east.is_writable = False
        clock.pause(1.0)
        with fault("emptied", lasts=False, begin=pair.east.data.popitem):
            pair.east.is_writable = True

    assert writes.rpo >= 1.0
    assert pair.verdicts() == {"rpo": "inconclusive"}


def test_the_functions_may_be_coroutines_that_share_a_loop(pair):
    loops = set()

    async def write(site, key, value):
        loops.add(asyncio.get_running_loop())
        site.write(key, value)

    async def read(site):
        loops.add(asyncio.get_running_loop())
        return site.read()

    with pytest.raises(AssertionError), writes_to(pair, None, write=write, read=read) as writes:
        with fault("one entry is lost", begin=lambda: pair.east.data.pop(min(pair.east.data))):
            pass

    assert (writes.lost, len(loops)) == (1, 1)
