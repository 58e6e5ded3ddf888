"""A read that consumes a queue finds lost, duplicate and reordered messages. The queue is in memory."""

from __future__ import annotations

import threading
from collections import deque
from contextlib import nullcontext

import pytest

from pytest_k8sha.core.errors import UsageError
from pytest_k8sha.experiments.writes.arguments import WritesSpec, WriteStores
from pytest_k8sha.experiments.writes.data_loss.writes import (
    Attempt,
    Record,
    StoreUnavailable,
    WriteOutcome,
)
from pytest_k8sha.experiments.writes.functions import Entries
from pytest_k8sha.experiments.writes.queues import Consumer, QueueStore, out_of_order
from pytest_k8sha.experiments.writes.store import TimedStore


class Queue(deque):
    def publish(self, _, key, value):
        self.append((key, value))

    def take_all(self, _):
        return [self.popleft() for _ in range(len(self))]

    def take_one(self, _):
        return [self.popleft()] if self else []

    async def take_async(self, _):
        while self:
            yield self.popleft()

    def take_all_but_last(self, _):
        return [*(self.popleft() for _ in range(len(self) - 1)), self[0]]

    def peek(self, _):
        return list(self.copy())

    def lose_one(self):
        del self[2]

    def duplicate_one(self):
        self.append(self[2])

    def delay_one(self):
        self.append(self.popleft())


def run(pair, read="take_all", damage="copy", **options):
    queue = Queue()
    options = {"standby": False, "consumes": True, "timeout": 3.0} | options
    with pair.writes(queue.publish, getattr(queue, read), **options) as writes:
        pair.restart()
        getattr(queue, damage)()
    return writes


@pytest.mark.parametrize("read", ["take_all", "take_one", "take_async"])
def test_an_intact_queue_passes(pair, read):
    writes = run(pair, read)

    assert writes.acknowledged >= 10
    assert pair.verdicts() == {"lost_writes": "passed"}


@pytest.mark.parametrize(
    ("damage", "allow", "failed"),
    [
        ("lose_one", ["duplicates", "reordering"], "lost_writes"),
        ("duplicate_one", ["reordering"], "corrupt_writes"),
        ("duplicate_one", ["duplicates"], None),
        ("delay_one", ["duplicates"], "reordered_writes"),
        ("delay_one", ["reordering"], None),
    ],
)
def test_an_anomaly_fails_unless_it_is_allowed(pair, damage, allow, failed):
    with pytest.raises(AssertionError) if failed else nullcontext():
        run(pair, damage=damage, allow=allow)

    assert {"lost_writes": "passed"} | ({failed: "failed"} if failed else {}) == pair.verdicts()


def test_messages_that_were_consumed_before_the_fault_do_not_limit_the_rpo(pair):
    with pytest.raises(AssertionError):
        run(pair, damage="clear", objective="rpo <= 10ms")

    assert pair.judge.timelines[0]["figures"]["rpo"][1] is None


@pytest.mark.parametrize(
    ("read", "consumes"),
    [("take_all", False), ("take_one", False), ("take_all_but_last", False), ("peek", True)],
)
def test_a_read_that_does_not_do_what_the_test_says_is_refused_before_the_fault(
    pair, read, consumes
):
    with pytest.raises(UsageError, match="consumes=True"):
        run(pair, read, consumes=consumes, timeout=1.0)

    assert not pair.judge.timelines[0]["faults"]


def queue_store(queue, read):
    return QueueStore(None, queue.publish, read, Entries(), Consumer(30))


def test_the_late_result_of_a_read_counts():
    queue = Queue()
    released = threading.Event()

    def read(cluster):
        messages = queue.take_all(cluster)
        released.wait(30)
        return messages

    store = TimedStore("east", queue_store(queue, read), 30)
    store.write(1, b"first")
    with pytest.raises(StoreUnavailable):
        store.read(0.05)
    store.write(2, b"second")
    released.set()

    assert store.read() == [Record(1, b"first"), Record(2, b"second")]


def test_the_messages_before_the_error_of_a_generator_count():
    queue = Queue()

    def read(_):
        if queue:
            yield queue.popleft()
            raise ConnectionError

    store = queue_store(queue, read)
    store.write(1, b"first")
    with pytest.raises(StoreUnavailable):
        store.read()

    assert store.read() == [Record(1, b"first")]


@pytest.mark.parametrize(
    ("first", "late"),
    [((WriteOutcome.OK, 1.5), [1]), ((WriteOutcome.OK, 2.5), []), ((WriteOutcome.INFO, 1.5), [])],
    ids=["one after the other", "concurrent", "not acknowledged"],
)
def test_only_a_write_that_was_acknowledged_first_must_come_first(first, late):
    attempts = {1: Attempt(1, "", "", 1.0, *first), 2: Attempt(2, "", "", 2.0, WriteOutcome.OK, 3)}

    assert out_of_order([Record(2, b""), Record(1, b"")], attempts) == late


@pytest.mark.parametrize(
    ("write", "options"),
    [
        (print, {"allow": ["loss"]}),
        (print, {"allow": "duplicates"}),
        (print, {"allow": True}),
        ("statefulset/db", {"consumes": True}),
    ],
)
def test_invalid_arguments_are_refused(write, options):
    read = print if callable(write) else None

    with pytest.raises(UsageError, match=next(iter(options))):
        WriteStores(None, WritesSpec(write, read, "", None, 60, **options), list, list)
