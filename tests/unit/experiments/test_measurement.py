"""A measurement starts and stops probes and ledgers, marks faults on all of them, and reports outages and losses."""

from __future__ import annotations

from contextlib import contextmanager
from types import SimpleNamespace
from typing import TYPE_CHECKING, Any, Self

import pytest

from pytest_k8sha.core import clock
from pytest_k8sha.core.errors import Inconclusive, WaitTimeout
from pytest_k8sha.core.wait import eventually
from pytest_k8sha.experiments.measurement import Measurement, MeasurementResult
from pytest_k8sha.experiments.probes.availability import Probe
from pytest_k8sha.experiments.probes.interval import Interval, worst
from pytest_k8sha.experiments.probes.outage import Fault, Outage
from pytest_k8sha.experiments.probes.sample import RequestOutcome, Sample
from pytest_k8sha.experiments.writes.data_loss.ledger import Ledger
from pytest_k8sha.experiments.writes.data_loss.writes import Attempt, Record, WriteOutcome

if TYPE_CHECKING:
    from collections.abc import Iterator
    from pathlib import Path


class FakeProbe(Probe):
    def __init__(
        self, name: str, log: list[str], *, starts: bool = True, recovers: bool = True
    ) -> None:
        self.name, self.log, self.starts, self.recovers = name, log, starts, recovers
        self.faults: list[Fault] = []

    def __enter__(self) -> Self:
        if not self.starts:
            raise Inconclusive("the target was never up")
        self.log.append(f"start {self.name}")
        return self

    def __exit__(self, *_: object) -> None:
        self.log.append(f"stop {self.name}")

    def halt(self) -> None:
        self.log.append(f"halt {self.name}")

    def await_recovery(self, timeout: float) -> None:
        self.log.append(f"wait {self.name} {timeout:g}")
        if not self.recovers:
            raise WaitTimeout(self.name, waited=timeout, attempts=1, last="refused")


def probe(name: str, log: list[str] | None = None, **behaviour: bool) -> Any:
    return FakeProbe(name, [] if log is None else log, **behaviour)


class MemoryStore:
    def __init__(self) -> None:
        self.records: dict[int, bytes] = {}

    def write(self, seq: int, payload: bytes) -> WriteOutcome:
        self.records[seq] = payload
        return WriteOutcome.OK

    def read(self) -> list[Record]:
        return [Record(seq, payload) for seq, payload in self.records.items()]


def test_probes_stop_in_reverse_order_and_borrowed_ones_keep_running() -> None:
    log: list[str] = []
    with Measurement([probe("borrowed", log)]) as measurement:
        measurement.add_probe(probe("a", log))
        with pytest.raises(Inconclusive):
            measurement.add_probe(probe("down", log, starts=False))
        measurement.add_probe(probe("b", log))
        measurement.halt()
    assert log == ["start a", "start b", "halt borrowed", "halt a", "halt b", "stop b", "stop a"]


def test_an_experiment_is_marked_from_its_injection_until_it_is_undone() -> None:
    first, second, undone = probe("a"), probe("b"), []

    @contextmanager
    def experiment() -> Iterator[Any]:
        yield SimpleNamespace(report=SimpleNamespace(injected=(1.0, 2.0)))
        undone.append(clock.now())

    with Measurement([first, second]).during("kill", experiment()):
        assert first.faults == second.faults == [Fault("kill", 1.0, 2.0)]
    assert first.faults[0].undone >= undone[0]


def test_a_block_that_fails_before_the_injection_still_ends_its_fault() -> None:
    measurement = Measurement()
    with pytest.raises(Inconclusive), measurement.fault("switch"):
        raise Inconclusive("refused")
    [fault] = measurement.faults
    assert fault.end is not None
    assert fault.undone is None


def test_a_probe_that_stays_down_does_not_end_the_wait_for_the_others() -> None:
    log: list[str] = []
    timeouts = Measurement([probe("down", log, recovers=False), probe("up", log)]).await_recovery(7)
    assert log == ["wait down 7", "wait up 7"]
    assert [error.last for error in timeouts] == ["refused"]


def test_the_result_has_the_lost_writes(tmp_path: Path) -> None:
    store = MemoryStore()
    with Measurement() as measurement:
        writer = measurement.add_ledger(
            Ledger.open(tmp_path / "ledger"), store, rate=200, threads=1
        )
        eventually(lambda: len(writer.ledger.acknowledged()) >= 3, interval=0.01)
        fault = measurement.mark(Fault("restore", clock.now(), clock.now()))
    last = max(store.records)
    del store.records[last]
    result = measurement.result()
    assert [loss.lost for loss in result.losses] == [[last]]
    assert [(outage.failed, outage.faults) for outage in result.writes] == [(0, (fault,))]


def test_a_store_that_acknowledged_nothing_is_inconclusive(tmp_path: Path) -> None:
    store: Any = SimpleNamespace(write=lambda *_: WriteOutcome.FAIL, read=list)
    with Measurement() as measurement:
        measurement.add_ledger(Ledger.open(tmp_path / "ledger"), store, rate=200)
    with pytest.raises(Inconclusive, match="no write"):
        measurement.result()


def test_the_recovery_is_that_of_the_slowest_client() -> None:
    def outage(failing: int) -> Outage:
        outcomes = [RequestOutcome.ERROR] * failing + [RequestOutcome.OK] * 9
        return Outage(
            [Sample(k, k, k, k + 0.5, o) for k, o in enumerate(outcomes)], [Fault("kill", 0.0, 0.0)]
        )

    assert MeasurementResult([outage(2)], [outage(5)], []).recovery == Interval(4.0, 5.5)
    assert MeasurementResult([Outage([])], [], []).recovery is None
    assert worst([Interval(1, 9), Interval(2, 3)]) == Interval(2, 9)


def test_a_ledger_as_samples_and_as_known_before_a_read(tmp_path: Path) -> None:
    attempts = [
        Attempt(1, "", "", 1.0, WriteOutcome.OK, 1.5),
        Attempt(2, "", "", 2.0, WriteOutcome.FAIL, 2.5),
    ]
    ledger = Ledger(tmp_path, "writer", [*attempts, Attempt(3, "", "", 3.0)], boot="")
    assert [(sample.k, sample.ok) for sample in ledger.samples()] == [(1, True), (2, False)]
    outcomes = [attempt.outcome for attempt in ledger.with_outcomes_of({2}).attempts.values()]
    assert outcomes == [WriteOutcome.INFO, WriteOutcome.FAIL, WriteOutcome.INFO]
    assert ledger.acknowledged() == attempts[:1]
