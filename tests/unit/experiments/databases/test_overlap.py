"""Two primaries at once are found from acknowledgements alone, and an ordinary failover is not mistaken for that."""

from __future__ import annotations

from pathlib import Path
from types import SimpleNamespace

import pytest

from pytest_k8sha.core import clock
from pytest_k8sha.experiments.databases import faults
from pytest_k8sha.experiments.databases.concurrent_writes import ConcurrentWrites, MemberWrites
from pytest_k8sha.experiments.databases.database import SplitBrain
from pytest_k8sha.experiments.databases.failover_trial import Case, partition_is_over
from pytest_k8sha.experiments.probes.interval import Interval
from pytest_k8sha.experiments.writes.data_loss.writes import Attempt, WriteOutcome

OUTCOMES = {"+": WriteOutcome.OK, "-": WriteOutcome.FAIL, "?": WriteOutcome.INFO}


def writes(a, b, terms=("", "")):
    """Each character is the write of one second: acknowledged (+), refused (-) or without a result (?)."""

    def member(name, history, term):
        attempts = {
            n: Attempt(n, "", "", n, OUTCOMES[sign], n + 0.5) for n, sign in enumerate(history)
        }
        return MemberWrites(
            name,
            name,
            SimpleNamespace(term=lambda _: term),
            SimpleNamespace(ledger=SimpleNamespace(attempts=attempts)),
        )

    return ConcurrentWrites(
        None, Path(), leader="a", members=[member("a", a, terms[0]), member("b", b, terms[1])]
    )


@pytest.mark.parametrize(
    ("a", "b"),
    [("++??----", "----++++"), ("++-----++", "---+++---"), ("++??++", "------")],
    ids=["failover", "failover and back", "restart"],
)
def test_one_primary_at_a_time_is_no_overlap(a, b):
    assert writes(a, b).overlap() is None


@pytest.mark.parametrize("terms", [("", ""), ("1", "2")])
def test_the_overlap_lasts_until_the_last_write_of_the_old_primary(terms):
    overlap = writes("++++++--", "--++++++", terms).overlap()
    assert (overlap.old, overlap.new, overlap.duration) == ("a", "b", Interval(2.5, 3.5))


@pytest.mark.parametrize("a", ["++????+-", "++----+-"], ids=["frozen", "restarted"])
def test_an_old_primary_that_comes_back_and_accepts_a_write_overlaps(a):
    assert writes(a, "---+++++").overlap() is not None


def test_primaries_overlap_only_if_both_sides_of_a_partition_write():
    partition = Interval(1.9, 7.0)
    assert writes("++?????+", "++??++++").overlap_of_sides(partition) is None
    assert writes("++??++++", "++??++++").overlap_of_sides(partition).duration == Interval(1.5, 2.5)


@pytest.mark.parametrize(
    ("a", "ended", "steady"), [("++++++", -100, True), ("++++++", 0, None), ("++----", -100, None)]
)
def test_the_trial_stops_waiting_only_for_a_lasting_split_brain_that_it_reports(a, ended, steady):
    def split():
        raise SplitBrain("a and b")

    case = Case(
        SimpleNamespace(is_synchronous=split),
        writes(a, "--++++"),
        faults.FROM_REPLICAS,
        guarded=True,
    )
    case.effective = Interval(clock.now() - 200, clock.now() + ended)
    assert case.steady().holds is steady


@pytest.mark.parametrize(
    ("a", "b", "multi_primary", "ends"),
    [
        ("+?--", "--++", False, 8),
        ("+???", "--++", False, 40),
        ("++++", "++++", True, 40),
        ("++++", "----", False, 40),
        ("+???", "----", False, 60),
    ],
    ids=[
        "old primary steps down",
        "old primary hangs",
        "multi-primary",
        "primary keeps writing",
        "no primary",
    ],
)
def test_a_partition_lasts_until_its_result_is_known(a, b, multi_primary, ends):
    """The database detects a failure after 20 s, and writes must resume within 60 s."""

    def is_over(now):
        history = writes(*(signs.ljust(now, signs[-1])[:now] for signs in (a, b)))
        history.multi_primary = multi_primary
        case = Case(
            None,
            history,
            faults.FROM_BOTH,
            guarded=False,
            replication=SimpleNamespace(detection=20),
        )
        return partition_is_over(case, SimpleNamespace(within=60), 0, now)

    assert next(filter(is_over, range(1, 100))) == ends
