"""The write ledger records each write before it is sent, and later shows which writes were lost."""

from __future__ import annotations

import json
import os
import resource
import threading
from collections import Counter
from contextlib import closing, contextmanager
from dataclasses import dataclass
from hashlib import sha256
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from itertools import pairwise
from pathlib import Path

import pytest
from hypothesis import given
from hypothesis import strategies as st

from pytest_k8sha.core.errors import EnvironmentFailure, Inconclusive, UsageError
from pytest_k8sha.core.model import Verdict
from pytest_k8sha.experiments.probes.interval import Interval
from pytest_k8sha.experiments.probes.thresholds import verdict
from pytest_k8sha.experiments.writes.data_loss.ledger import Ledger
from pytest_k8sha.experiments.writes.data_loss.loss import Reading
from pytest_k8sha.experiments.writes.data_loss.stores import HttpStore
from pytest_k8sha.experiments.writes.data_loss.writer import LedgerWriter
from pytest_k8sha.experiments.writes.data_loss.writes import Attempt, Record, WriteOutcome
from tests.beside import served, soon


def payload_of(number):
    return str(number).encode()


def records(*numbers):
    return tuple(Record(number, payload_of(number)) for number in numbers)


def ledger_of(outcomes, latencies=None):
    """Returns a ledger in which write n is sent at second n, and by default takes half a second."""
    latencies = latencies or [0.5] * len(outcomes)
    attempts = []
    for number, (outcome, latency) in enumerate(zip(outcomes, latencies, strict=True), 1):
        payload = payload_of(number)
        digest = sha256(payload).hexdigest()
        attempts.append(
            Attempt(number, digest, "", float(number), outcome, number + latency, payload)
        )
    return Ledger(Path("generated"), "w", attempts, boot="")


def acknowledged_writes(count, latencies=None):
    return ledger_of([WriteOutcome.OK] * count, latencies)


@dataclass
class History:
    """Generated writes, as sets of sequence numbers, and the content of the store after them."""

    outcomes: list[WriteOutcome]
    stored: set[int]
    duplicated: set[int]
    corrupted: set[int]
    never_sent: list[int]
    unnumbered: int

    def with_outcome(self, wanted):
        return {number for number, outcome in enumerate(self.outcomes, 1) if outcome is wanted}

    def compare(self):
        content = [Record(number, b"?") for number in self.never_sent]
        content += [Record(None, b"?")] * self.unnumbered
        for number in [*self.stored, *self.duplicated]:
            payload = b"changed" if number in self.corrupted else payload_of(number)
            content.append(Record(number, payload))
        return ledger_of(self.outcomes).compare(content)


@st.composite
def histories(draw, *, acknowledged=True):
    def subset(numbers):
        return {number for number in sorted(numbers) if draw(st.booleans())}

    if acknowledged:
        outcomes = draw(st.lists(st.sampled_from(WriteOutcome), max_size=11))
        outcomes.insert(draw(st.integers(0, len(outcomes))), WriteOutcome.OK)
    else:
        unacknowledged = st.sampled_from([WriteOutcome.FAIL, WriteOutcome.INFO])
        outcomes = draw(st.lists(unacknowledged, min_size=1, max_size=12))

    sent = set(range(1, len(outcomes) + 1))
    stored = sent - subset(sent)
    return History(
        outcomes,
        stored,
        duplicated=subset(stored),
        corrupted=subset(stored),
        never_sent=draw(st.lists(st.integers(100, 110), max_size=3)),
        unnumbered=draw(st.integers(0, 2)),
    )


class TestComparison:
    @given(histories())
    def test_an_acknowledged_write_is_intact_corrupt_or_lost(self, history):
        acknowledged = history.with_outcome(WriteOutcome.OK)

        loss = history.compare()

        assert loss.acknowledged == len(acknowledged)
        assert set(loss.ok) == (acknowledged & history.stored) - history.corrupted
        assert set(loss.corrupt) == history.corrupted
        assert set(loss.lost) == acknowledged - history.stored

    @given(histories())
    def test_a_stored_write_without_acknowledgement_is_recovered_or_contradicted(self, history):
        intact = history.stored - history.corrupted

        loss = history.compare()

        assert set(loss.recovered) == history.with_outcome(WriteOutcome.INFO) & intact
        assert set(loss.contradicted) == history.with_outcome(WriteOutcome.FAIL) & history.stored

    @given(histories())
    def test_surplus_records_are_reported(self, history):
        repeated = {number for number, count in Counter(history.never_sent).items() if count > 1}

        loss = history.compare()

        assert set(loss.duplicate) == history.duplicated | repeated
        assert set(loss.unexpected) == set(history.never_sent)
        assert loss.strangers == history.unnumbered

    @given(histories())
    def test_a_store_is_clean_only_without_any_anomaly(self, history):
        lost = history.with_outcome(WriteOutcome.OK) - history.stored
        contradicted = history.with_outcome(WriteOutcome.FAIL) & history.stored
        surplus = history.duplicated or history.never_sent or history.unnumbered

        loss = history.compare()

        assert loss.clean == (not (lost or contradicted or history.corrupted or surplus))
        assert (loss.bound is None) == bool(lost or history.corrupted)

    @given(histories(acknowledged=False))
    def test_is_inconclusive_without_an_acknowledged_write(self, history):
        with pytest.raises(Inconclusive):
            history.compare()

    def test_a_write_missing_from_a_read_after_its_acknowledgement_is_stale(self):
        readings = [Reading(2.6, records(1)), Reading(3.2, records(1, 2))]

        loss = acknowledged_writes(3).compare(records(1, 2, 3), readings)

        assert loss.stale == [2]
        assert not loss.clean

    def test_the_loss_rate_is_bounded_by_the_rule_of_three(self):
        loss = acknowledged_writes(30).compare(records(*range(1, 31)))

        assert loss.bound == pytest.approx(0.1)
        assert "at most 0.1" in str(loss)


class TestRpo:
    @given(
        writes=st.lists(st.tuples(st.floats(0, 1), st.floats(0.001, 3)), min_size=2, max_size=15),
        restore_point=st.floats(0.5, 17),
        fault_duration=st.floats(0, 1),
    )
    def test_the_bounds_contain_the_true_rpo_of_a_rollback(
        self, writes, restore_point, fault_duration
    ):
        """Writes may overlap. Each is committed after some fraction of its latency."""
        ledger = acknowledged_writes(len(writes), [latency for _, latency in writes])
        fault = Interval(20.0, 20.0 + fault_duration)
        survivors = []
        for number, (fraction, latency) in enumerate(writes, 1):
            if number + fraction * latency <= restore_point:
                survivors.append(number)

        loss = ledger.compare(records(*survivors))
        rpo = loss.rpo(fault)

        assert not loss.holes
        if len(survivors) == len(writes):
            assert rpo.lo == 0
            assert rpo.hi >= fault.hi - max(attempt.settled for attempt in ledger.attempts.values())
        else:
            assert rpo.lo <= fault.lo - restore_point + 1e-9
            assert rpo.hi >= fault.hi - restore_point - 1e-9

    def test_has_no_upper_bound_if_every_write_is_lost(self):
        loss = acknowledged_writes(3).compare([])

        assert loss.rpo(Interval(20, 21)).hi == float("inf")

    def test_counts_from_a_hole_although_later_writes_survive(self):
        loss = acknowledged_writes(5).compare(records(1, 3, 4, 5))

        assert loss.lost == [2]
        assert loss.holes == [2]
        assert loss.altered
        assert loss.rpo(Interval(10, 10)) == Interval(10 - 2.5, 10 - 1)

    def test_writes_after_the_fault_do_not_turn_a_rollback_into_holes(self):
        fault = Interval(4.8, 4.9)

        loss = acknowledged_writes(6).compare(records(1, 2, 5, 6), inject=fault)

        assert loss.holes == []
        assert loss.rpo(fault) == Interval(4.8 - 3.5, 4.9 - 2)

    def test_without_a_fault_any_later_survivor_makes_a_hole(self):
        assert acknowledged_writes(6).compare(records(1, 2, 5, 6)).holes == [3, 4]

    def test_includes_lost_writes_that_were_acknowledged_after_the_fault(self):
        loss = acknowledged_writes(5).compare(records(1, 2, 3))

        rpo = loss.rpo(Interval(3.6, 3.7))

        assert rpo == Interval(5.5 - 4.5, 5.5 - 3)
        assert verdict(rpo, 0.5) is Verdict.FAILED

    @given(st.tuples(st.floats(0, 1e6), st.floats(0, 1e6)), st.floats(0, 1e6))
    def test_a_verdict_needs_both_bounds_on_one_side_of_the_objective(self, bounds, objective):
        lo, hi = sorted(bounds)

        result = verdict(Interval(lo, hi), objective)

        assert (result is Verdict.PASSED) == (hi <= objective)
        assert (result is Verdict.FAILED) == (lo > objective)


class MemoryStore:
    def __init__(self):
        self.payloads = {}

    def write(self, seq, payload):
        self.payloads[seq] = payload
        return WriteOutcome.OK

    def read(self):
        return [Record(seq, payload) for seq, payload in self.payloads.items()]


@pytest.fixture
def ledger(tmp_path):
    with closing(Ledger.open(tmp_path / "ledger.jsonl", "east")) as ledger:
        yield ledger


def write(ledger, store, count=1):
    for _ in range(count):
        with ledger.write() as attempt:
            attempt.outcome = store.write(attempt.seq, attempt.payload)


def last_entry(path):
    return json.loads(path.read_text().splitlines()[-1])


def saved_outcomes(path):
    with closing(Ledger.open(path, "east")) as reopened:
        return {attempt.seq: attempt.outcome for attempt in reopened.attempts.values()}


@contextmanager
def file_size_limit(size):
    soft, hard = resource.getrlimit(resource.RLIMIT_FSIZE)
    resource.setrlimit(resource.RLIMIT_FSIZE, (size, hard))
    try:
        yield
    finally:
        resource.setrlimit(resource.RLIMIT_FSIZE, (soft, hard))


class TestLedgerFile:
    @pytest.mark.parametrize("earlier_writes", [0, 1, 2])
    def test_an_attempt_is_synced_to_disk_before_it_is_sent(
        self, ledger, monkeypatch, earlier_writes
    ):
        write(ledger, MemoryStore(), earlier_writes)
        synced = []
        monkeypatch.setattr(os, "fsync", lambda _: synced.append(last_entry(ledger.path)))

        with ledger.write("x" * 10) as attempt:
            entry = last_entry(ledger.path)
            last_synced = synced[-1]

        assert last_synced == entry
        assert entry["op"] == "invoke"
        assert entry["seq"] == earlier_writes + 1
        assert entry["hash"] == sha256(attempt.payload).hexdigest()

    def test_each_payload_contains_the_hash_of_the_previous_one(self, ledger):
        store = MemoryStore()

        write(ledger, store, 3)

        assert ledger.compare(store.read()).clean
        for previous, payload in pairwise(store.payloads.values()):
            assert json.loads(payload)["prev"] == sha256(previous).hexdigest()

    @pytest.fixture
    def truncated_file(self, ledger):
        """The writer was killed while it recorded the outcome of its second write."""
        write(ledger, MemoryStore(), 2)
        ledger.close()

        *complete, last = ledger.path.read_text().splitlines()
        ledger.path.write_text("\n".join([*complete, last[:9]]))
        return ledger.path

    def test_a_truncated_outcome_is_unknown(self, truncated_file):
        assert saved_outcomes(truncated_file) == {1: WriteOutcome.OK, 2: WriteOutcome.INFO}

    def test_a_truncated_ledger_can_be_continued(self, truncated_file):
        with closing(Ledger.open(truncated_file, "east")) as reopened:
            write(reopened, MemoryStore())

        assert reopened.attempts[3].previous == reopened.attempts[2].payload_hash
        assert list(saved_outcomes(truncated_file)) == [1, 2, 3]

    def test_an_exception_propagates_and_makes_the_outcome_unknown(self, ledger):
        def interrupted_write():
            with ledger.write() as attempt:
                attempt.outcome = WriteOutcome.OK
                raise KeyboardInterrupt

        with pytest.raises(KeyboardInterrupt):
            interrupted_write()

        assert ledger.attempts[1].outcome is WriteOutcome.INFO

    @pytest.mark.parametrize(
        ("content", "message"),
        [
            ('{"op":"ledger","writer":"west","boot":""}\n', "another writer"),
            (
                '{"op":"ledger","writer":"east","boot":"long ago"}\n',
                "before this machine last booted",
            ),
            ('{"kind":"run"}\n', "not a valid ledger line"),
            ('{"op":"ok","seq":7,"at":1}\n', "not a valid ledger line"),
            ("hello\n", "names no writer"),
        ],
        ids=["other writer", "earlier boot", "other format", "outcome without attempt", "not JSON"],
    )
    def test_a_foreign_file_is_rejected_and_left_unchanged(self, tmp_path, content, message):
        path = tmp_path / "ledger.jsonl"
        path.write_text(content)

        with pytest.raises(UsageError, match=message):
            Ledger.open(path, "east")

        assert path.read_text() == content

    def test_nothing_is_sent_if_the_ledger_cannot_be_written(self, ledger):
        store = MemoryStore()
        ledger.close()

        with pytest.raises(EnvironmentFailure, match="nothing may be sent"):
            write(ledger, store)

        assert store.payloads == {}

    def test_a_line_truncated_by_a_full_disk_does_not_corrupt_the_next(self, ledger):
        with file_size_limit(ledger.path.stat().st_size + 20):
            with pytest.raises(EnvironmentFailure, match="nothing may be sent"):
                write(ledger, MemoryStore())

        write(ledger, MemoryStore())
        ledger.close()

        assert list(saved_outcomes(ledger.path).values()) == [WriteOutcome.OK]


class TestBackgroundWriter:
    def test_a_hanging_write_does_not_block_later_writes(self, ledger):
        release = threading.Event()

        class HangingStore(MemoryStore):
            def write(self, seq, payload):
                if seq == 2:
                    release.wait(60)
                return super().write(seq, payload)

        store = HangingStore()

        with LedgerWriter(ledger, store, rate=200, threads=3) as writer:
            soon(lambda: len(store.payloads) > 10, "later writes are stored")
            was_hanging = 2 not in store.payloads
            release.set()
        writer.stop()  # a second stop is harmless

        loss = ledger.compare(store.read())
        assert was_hanging
        assert loss.clean
        assert loss.acknowledged == len(ledger.attempts)

    def test_an_error_of_the_store_makes_only_that_outcome_unknown(self, ledger):
        class FailingStore(MemoryStore):
            def write(self, seq, payload):
                if seq == 3:
                    raise Inconclusive("no response")
                return super().write(seq, payload)

        store = FailingStore()

        with LedgerWriter(ledger, store, rate=200, threads=3):
            soon(lambda: len(store.payloads) > 10, "later writes are stored")

        loss = ledger.compare(store.read())
        assert 3 not in store.payloads
        assert ledger.attempts[3].outcome is WriteOutcome.INFO
        assert loss.clean
        assert loss.acknowledged == len(ledger.attempts) - 1

    def test_an_error_of_the_ledger_makes_the_measurement_inconclusive(self, ledger):
        store = MemoryStore()

        def close_ledger_while_writing():
            with LedgerWriter(ledger, store, rate=200, threads=2) as writer:
                soon(lambda: store.payloads, "the first write")
                ledger.close()
                soon(
                    lambda: not any(thread.is_alive() for thread in writer._threads),
                    "the threads have ended",
                )

        with pytest.raises(Inconclusive, match="writer failed"):
            close_ledger_while_writing()


class StoreHandler(BaseHTTPRequestHandler):
    """Responds to a write with the server's ``write_status``, or drops the connection if that is None."""

    def do_PUT(self):
        number = self.path.rpartition("/")[2]
        payload = self.rfile.read(int(self.headers["Content-Length"])).decode()
        if self.server.write_status == 204:
            self.server.payloads[number] = payload
        if self.server.write_status is not None:
            self.respond(self.server.write_status)

    def do_GET(self):
        status = 200 if self.path == "/store" else 404
        self.respond(status, json.dumps(self.server.payloads).encode())

    def respond(self, status, body=b""):
        self.send_response(status)
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)

    def log_message(self, *args): ...


class StoreServer(ThreadingHTTPServer):
    def __init__(self):
        super().__init__(("127.0.0.1", 0), StoreHandler)
        self.url = f"http://127.0.0.1:{self.server_port}/store"
        self.write_status = 204
        self.payloads = {}


class TestHttpStore:
    @pytest.fixture
    def server(self):
        with served(StoreServer()) as server:
            yield server

    @pytest.fixture
    def stopped_store(self):
        with served(StoreServer()) as server:
            return HttpStore(server.url)

    @pytest.mark.parametrize(
        ("status", "outcome"),
        [(204, "ok"), (403, "fail"), (503, "info"), pytest.param(None, "info", id="dropped")],
    )
    def test_each_response_decides_the_outcome_of_its_write(self, server, ledger, status, outcome):
        store = HttpStore(server.url)

        for next_status in (204, status, 204):
            server.write_status = next_status
            write(ledger, store)

        assert [str(attempt.outcome) for attempt in ledger.attempts.values()] == [
            "ok",
            outcome,
            "ok",
        ]
        assert ledger.compare(store.read()).clean

    def test_a_read_with_an_error_status_is_inconclusive(self, server):
        with pytest.raises(Inconclusive, match="404"):
            HttpStore(f"{server.url}/elsewhere").read()

    def test_a_write_to_a_closed_port_fails(self, stopped_store):
        assert stopped_store.write(7, b"") is WriteOutcome.FAIL

    def test_a_read_from_a_closed_port_is_inconclusive(self, stopped_store):
        with pytest.raises(Inconclusive):
            stopped_store.read()

    def test_another_scheme_is_rejected(self):
        with pytest.raises(UsageError):
            HttpStore("ftp://store.invalid")
