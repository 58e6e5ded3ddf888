"""The driver of writes keeps its schedule, says why writes failed, and compares a store while it writes."""

from __future__ import annotations

import threading

import pytest

from pytest_k8sha.core import clock
from pytest_k8sha.core.errors import Inconclusive, K8shaError
from pytest_k8sha.core.wait import eventually
from pytest_k8sha.experiments.probes import machine_load
from pytest_k8sha.experiments.probes.sample import RequestOutcome
from pytest_k8sha.experiments.writes.data_loss.writer import writing
from pytest_k8sha.experiments.writes.data_loss.writes import Record, WriteOutcome


class Memory:
    def __init__(self):
        self.rows = {}
        self.error = None
        self.is_running = threading.Event()
        self.is_running.set()

    def write(self, seq, payload):
        self.is_running.wait(30)
        if self.error:
            raise self.error
        self.rows[seq] = payload
        return WriteOutcome.OK

    def read(self):
        return [Record(*row) for row in self.rows.copy().items()]


def test_writes_that_end_during_a_slow_read_are_not_lost(tmp_path):
    store = Memory()

    with writing(store, tmp_path, rate=200) as writer:
        writer.await_history()

        def slow_read():
            records = store.read()
            writer.await_history(since=clock.now())
            return records

        assert writer.compare(slow_read).clean


def test_a_loss_is_found_unless_it_is_ignored():
    store = Memory()
    with writing(store, rate=200) as writer:
        writer.await_history()
    del store.rows[3]

    assert writer.compare().lost == [3]
    assert writer.compare(ignore=[3]).clean


def test_the_writes_that_a_hang_has_skipped_are_missed_at_their_times(tmp_path):
    store = Memory()
    with writing(store, tmp_path, rate=100, threads=1) as writer:
        writer.await_history()
        store.is_running.clear()
        began = clock.now()
        clock.pause(0.3)
        store.is_running.set()
        writer.await_history(since=clock.now())

    samples = writer.samples()
    missed = [sample for sample in samples if sample.outcome is RequestOutcome.MISSED]
    assert [sample.k for sample in samples] == list(range(len(samples)))
    assert any(began < sample.scheduled < began + 0.3 for sample in missed)
    assert len(missed) == writer.missed


def test_a_store_that_accepts_nothing_is_inconclusive_with_its_error_and_the_load(
    tmp_path, monkeypatch
):
    monkeypatch.setattr(machine_load.os, "getloadavg", lambda: (4321, 0, 0))
    store = Memory()
    store.error = K8shaError("wrong password")

    with writing(store, tmp_path, rate=200) as writer:
        eventually(lambda: writer.last_failure)
        with pytest.raises(Inconclusive, match=r"wrong password.*4321"):
            writer.await_history(timeout=0.05)
