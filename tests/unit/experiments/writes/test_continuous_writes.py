"""Continuous writes find what a fault loses, and no mistake in a test gives a pass. The stores are in memory."""

from __future__ import annotations

import json
import threading
from contextlib import closing, nullcontext, suppress
from types import SimpleNamespace
from typing import Any

import pytest

from pytest_k8sha.clusters.kube.streaming.execute import ExecResult
from pytest_k8sha.core import clock
from pytest_k8sha.core.assertions import blocks
from pytest_k8sha.core.errors import ClusterLost, Inconclusive, UsageError
from pytest_k8sha.core.wait import eventually
from pytest_k8sha.experiments.databases.write_store import temporary_store
from pytest_k8sha.experiments.probes.fault_events import announced
from pytest_k8sha.experiments.probes.outage import Fault
from pytest_k8sha.experiments.writes import continuous, replication, verdict
from pytest_k8sha.experiments.writes.data_loss.ledger import Ledger
from pytest_k8sha.experiments.writes.data_loss.writer import LedgerWriter
from pytest_k8sha.experiments.writes.data_loss.writes import StoreUnavailable, WriteOutcome
from pytest_k8sha.experiments.writes.functions import Entries, FunctionStore, require_function
from pytest_k8sha.experiments.writes.result import Writes
from pytest_k8sha.experiments.writes.store import TimedStore
from tests.unit.experiments.databases.fakes import World, primary, replica
from tests.unit.experiments.writes.sites import Pair, Site


def store_with(write: Any = Site.write, read: Any = Site.read) -> FunctionStore:
    return FunctionStore(Site("east"), write, read, Entries())


def test_synchronous_replication_passes(pair: Pair) -> None:
    writes = pair.fail_over(pair.writes())

    assert writes.acknowledged >= 10
    assert (writes.lost, writes.rpo) == (0, 0)
    assert pair.verdicts() == {"lost_writes": "passed"}


def test_the_backlog_of_a_returning_primary_hides_no_loss(pair: Pair) -> None:
    pair.east.lag = 3
    pair.freeze = None  # its write would be one of the three
    writes = pair.writes()

    with pytest.raises(AssertionError):
        pair.fail_over(writes)

    assert writes.lost == 3
    assert set(writes.lost_keys) <= set(pair.west.data)
    assert pair.verdicts() == {"lost_writes": "failed"}


def test_the_freeze_of_the_standby_is_no_pause_of_the_writes(
    pair: Pair, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(replication, "SHORTEST_FREEZE", 1.0)

    pair.fail_over(pair.writes())

    assert pair.verdicts() == {"lost_writes": "passed"}
    assert pair.judge.timelines[0]["figures"]["write_pause"][0] < 1


@pytest.mark.parametrize("can_freeze", [True, False])
def test_a_lagging_standby_that_happens_to_have_every_write_is_no_pass(
    pair: Pair, can_freeze: bool
) -> None:
    pair.east.lag = 20
    pair.freeze = pair.west.frozen if can_freeze else None

    def catch_up_and_promote() -> None:
        pair.west.data.update(pair.east.data)
        pair.west.is_writable = True

    with pytest.raises(Inconclusive), pair.writes() as writes, pair.east.lost():
        catch_up_and_promote()

    assert writes.lost == 0
    assert pair.verdicts() == {"lost_writes": "inconclusive"}


@pytest.mark.parametrize(
    ("objective", "is_reported", "expected"),
    [(None, False, "inconclusive"), (None, True, "passed"), ("rpo <= 1s", False, "passed")],
    ids=["no-evidence", "database", "remedy"],
)
def test_a_standby_that_cannot_be_frozen_needs_other_evidence(
    pair: Pair, monkeypatch: pytest.MonkeyPatch, objective: str, is_reported: bool, expected: str
) -> None:
    pair.freeze = None
    monkeypatch.setattr(replication, "_member_count", lambda _: int(is_reported))

    with suppress(Inconclusive):
        pair.fail_over(pair.writes(objective=objective))

    assert list(pair.verdicts().values()) == [expected]


def test_a_loss_within_the_rpo_passes_and_is_reported(pair: Pair) -> None:
    pair.east.lag = 2

    writes = pair.fail_over(pair.writes(objective="rpo <= 1s"))

    assert 0 < writes.rpo <= 1
    assert pair.judge.timelines[0]["writes"]["lost"] == 2
    assert pair.verdicts() == {"rpo": "passed"}


def test_a_standby_that_gets_nothing_misses_the_rpo(pair: Pair) -> None:
    pair.east.replica = None

    with pytest.raises(AssertionError):
        pair.fail_over(pair.writes(objective="rpo <= 200ms"))

    [timeline] = json.loads(json.dumps(pair.judge.timelines, allow_nan=False))
    assert timeline["figures"]["rpo"][1] is None


def test_the_loss_can_be_read_during_the_fault(pair: Pair) -> None:
    with pair.writes() as writes, pair.east.lost():
        key = next(iter(pair.west.data))
        value = pair.west.data.pop(key)
        assert writes.lost_keys == [key]

        pair.west.data[key] = value
        pair.west.is_writable = True


def test_a_corrupt_write_fails(pair: Pair) -> None:
    def read(site: Site) -> dict[str, str]:
        return site.read() if site is pair.east else dict.fromkeys(site.read(), "")

    with pytest.raises(AssertionError):
        pair.fail_over(pair.writes(read=read))

    assert pair.verdicts()["corrupt_writes"] == "failed"


def test_a_duplicate_write_fails(pair: Pair) -> None:
    with pytest.raises(AssertionError):
        pair.fail_over(pair.writes(read=lambda site: [*site.read().items()] * 2))

    assert pair.verdicts()["corrupt_writes"] == "failed"


def test_a_standby_that_accepts_no_write_fails(pair: Pair) -> None:
    with pytest.raises(AssertionError), pair.writes(), pair.east.lost():
        pass

    assert pair.east.is_up
    assert pair.judge.timelines[0]["broken"]
    assert pair.judge.timelines[0]["acknowledged_spans"]


def test_no_acknowledged_write_is_inconclusive(pair: Pair) -> None:
    with pytest.raises(Inconclusive):
        pair.fail_over(pair.writes(write=lambda *_: False))


def test_a_write_function_that_stores_nothing_is_inconclusive(pair: Pair) -> None:
    with pytest.raises(Inconclusive):
        pair.fail_over(pair.writes(write=lambda *_: None))


@pytest.mark.parametrize("standby", [True, False])
def test_no_fault_is_inconclusive(pair: Pair, standby: bool) -> None:
    pair.is_reached = False

    with pytest.raises(Inconclusive), pair.writes(standby=standby):
        pair.west.is_writable = True


def test_a_fault_in_another_cluster_is_inconclusive(pair: Pair) -> None:
    with pytest.raises(Inconclusive), pair.writes(), pair.west.lost():
        pass


def test_writes_inside_the_fault_are_inconclusive(pair: Pair) -> None:
    with pytest.raises(Inconclusive), pair.east.lost(), pair.writes():
        pair.west.is_writable = True


def test_a_fault_whose_error_is_swallowed_is_inconclusive(pair: Pair) -> None:
    with pytest.raises(Inconclusive), pair.writes(), suppress(OSError), pair.east.lost():
        raise OSError


def test_a_pause_before_the_fault_is_inconclusive(pair: Pair) -> None:
    def fail_over_late() -> None:
        with announced("east", "late") as event:
            pair.east.is_up = False
            pair.west.is_writable = True
            event.injected(clock.now() + 5, clock.now() + 5)
            event.before_undo()

    with pytest.raises(Inconclusive), pair.writes(objective="rpo <= 200ms"):
        fail_over_late()

    assert pair.verdicts() == {"rpo": "inconclusive"}


@pytest.mark.parametrize(
    ("acknowledged", "pause"),
    [([10.8, 10.9, 11.0], 0.1), ([10.0, 10.9, 11.0], 0.9), ([12.0, 12.9], 0.1), ([7.9, 8.0], 2.0)],
)
def test_irregular_writes_count_as_a_pause_during_a_slow_injection(
    acknowledged: list[float], pause: float
) -> None:
    fault = Fault("slow", start=10.0, end=13.0)

    assert verdict.pause_before(fault, acknowledged) == pytest.approx(pause)


def test_a_lost_cluster_needs_a_standby(pair: Pair) -> None:
    with pytest.raises(UsageError):
        pair.fail_over(pair.writes(standby=False))


def test_a_fault_after_the_failover_is_refused(pair: Pair) -> None:
    with pair.writes():
        with pair.east.lost():
            pair.west.is_writable = True

        with pytest.raises(UsageError), pair.west.lost():
            pass


def test_reading_the_lost_primary_is_inconclusive(pair: Pair) -> None:
    with pytest.raises(Inconclusive):
        pair.fail_over(pair.writes(read=lambda _: pair.east.read()))


def test_reading_the_storage_of_the_primary_is_inconclusive(pair: Pair) -> None:
    with pytest.raises(Inconclusive):
        pair.fail_over(pair.writes(read=lambda _: pair.east.data.copy()))


def test_writing_to_the_lost_primary_is_not_blamed_on_the_standby(pair: Pair) -> None:
    def write(_: Site, key: str, value: str) -> None:
        if not pair.east.is_up:
            raise ClusterLost("east", method="GET", path="/")
        pair.east.write(key, value)

    with pytest.raises(Inconclusive):
        pair.fail_over(pair.writes(write))


def test_reading_both_clusters_is_inconclusive(pair: Pair) -> None:
    with pytest.raises(Inconclusive):
        pair.fail_over(pair.writes(read=lambda _: pair.east.data | pair.west.data))


def test_functions_that_ignore_their_cluster_are_inconclusive(pair: Pair) -> None:
    other = Site("other")
    writes = pair.writes(lambda _, key, value: other.write(key, value), lambda _: other.read())

    with pytest.raises(Inconclusive):
        pair.fail_over(writes)


def test_a_programming_error_under_the_fault_is_raised(pair: Pair) -> None:
    has_failed = threading.Event()

    def write(site: Site, key: str, value: str) -> None:
        if not site.is_up:
            has_failed.set()
            raise NameError
        site.write(key, value)

    with pytest.raises(NameError), pair.writes(write, standby=False), pair.east.lost(whole=False):
        assert has_failed.wait(30)


def test_without_a_standby_the_same_cluster_is_read(pair: Pair) -> None:
    with pytest.raises(AssertionError), pair.writes(standby=False), pair.east.lost(whole=False):
        pair.east.data.clear()

    assert pair.judge.timelines[0]["writes"]["read_from"] == "east"


def test_a_replaced_pod_counts_as_a_fault(pair: Pair) -> None:
    with pair.writes(standby=False):
        pass

    assert pair.verdicts() == {"lost_writes": "passed"}


def test_a_fault_that_misses_the_store_is_inconclusive(pair: Pair) -> None:
    pair.is_reached = False

    with pytest.raises(Inconclusive), pair.writes(standby=False):
        pair.restart()


@pytest.mark.parametrize(
    ("leaders", "is_graceful", "expected"),
    [
        (["db-1"], False, "failed"),
        (["db-1", "db-0"], False, "failed"),
        (["db-1"], True, "passed"),
        (["db-0"], False, "passed"),
    ],
    ids=["failover", "failover and back", "switchover", "restart"],
)
def test_an_asynchronous_database_fails_only_a_failover(
    pair: Pair,
    monkeypatch: pytest.MonkeyPatch,
    leaders: list[str],
    is_graceful: bool,
    expected: str,
) -> None:
    world = World(monkeypatch)
    world.pod("db-0", primary())
    world.pod("db-1", replica())

    with temporary_store(world.discover()[0]) as store:
        setup = continuous.WritesSetup(TimedStore("east", store, 5.0), None, pair, lambda: None)
        writes = Writes(nullcontext(setup), pair.judge, objective=None, rate=200, timeout=5.0)
        with suppress(AssertionError), writes:
            for leader in leaders:
                with announced("east", "fault") as event:
                    for name, member in world.servers.items():
                        member.status = (primary() if name == leader else replica()).status
                    event.is_graceful = is_graceful
                    event.injected()
                    event.before_undo()

    assert pair.verdicts() == {"lost_writes": expected}


def test_each_member_can_be_compared(pair: Pair) -> None:
    members = {"full": pair.west, "empty": Site("empty")}
    with pair.writes(standby=False) as writes:
        pair.restart()

    writes.check_member("full", lambda _, name: members[name].read())
    with pytest.raises(AssertionError):
        writes.check_member("empty", lambda _, name: members[name].read())


def test_writes_that_never_start_fail_the_test(pair: Pair) -> None:
    pair.writes()

    with pytest.raises(UsageError):
        blocks.require_entered()


@pytest.mark.parametrize(
    "objective",
    [
        "",
        "rpo <= 5",
        "rpo >= 5s",
        "rpo < 0s",
        "rpo <= 1s, rpo <= 2s",
        "rpo <= 1s, downtime <= 5",
        "downtime <= 0s",
        "p99 < 20s",
    ],
)
def test_an_invalid_objective_is_refused(pair: Pair, objective: str) -> None:
    with pytest.raises(UsageError):
        pair.writes(objective=objective)


def test_the_data_of_an_earlier_run_are_ignored() -> None:
    earlier = Entries().add(1, b"payload")
    entries = Entries()
    entries.add(1, b"payload")

    assert entries.records([earlier]) == []


def test_keys_and_values_may_be_bytes() -> None:
    entries = Entries()
    key, value = entries.add(1, b"payload")

    [record] = entries.records([(key.encode(), value.encode())])

    assert (record.seq, record.payload) == (1, b"payload")


@pytest.mark.parametrize(
    "result",
    [
        False,
        ExecResult(1, "", "refused"),
        SimpleNamespace(returncode=2),
        SimpleNamespace(status=503),
        SimpleNamespace(status_code=302),
    ],
)
def test_a_returned_failure_is_no_acknowledgement(result: object) -> None:
    with pytest.raises(StoreUnavailable):
        store_with(write=lambda *_: result).write(1, b"payload")


def test_a_call_that_hangs_is_given_up() -> None:
    released = threading.Event()

    store = TimedStore("east", store_with(read=lambda _: released.wait()), timeout=0.01)

    with pytest.raises(StoreUnavailable):
        store.read()

    released.set()


@pytest.mark.parametrize("data", [None, "text", ["ab"], [{"key": 1, "value": 2}], [(1, 2, 3)]])
def test_read_must_return_a_mapping_or_pairs(data: object) -> None:
    with pytest.raises(UsageError):
        store_with(read=lambda _: data).read()


@pytest.mark.parametrize("read", [None, {}, lambda: None])
def test_an_unusable_function_is_refused(read: object) -> None:
    with pytest.raises(UsageError):
        require_function(read, "read", "cluster")


def test_a_slow_write_delays_the_next_one(tmp_path) -> None:
    in_flight = threading.Lock()
    were_alone = []

    def write(seq: int, payload: bytes) -> WriteOutcome:
        were_alone.append(not in_flight.locked())
        with in_flight:
            clock.pause(0.02)
        return WriteOutcome.OK

    store = SimpleNamespace(write=write)
    with (
        closing(Ledger.open(tmp_path / "ledger.jsonl")) as ledger,
        LedgerWriter(ledger, store, rate=500, overlap_after=30),
    ):
        eventually(lambda: len(were_alone) >= 5)

    assert all(were_alone)
