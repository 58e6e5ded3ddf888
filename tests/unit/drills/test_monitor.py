"""RTO and RPO of a drill, from samples with a known outage."""

from __future__ import annotations

from dataclasses import dataclass, field
from types import SimpleNamespace
from typing import TYPE_CHECKING

import pytest

from pytest_k8sha.core import clock
from pytest_k8sha.core.model import Verdict
from pytest_k8sha.drills import spec
from pytest_k8sha.drills.clients import Writes
from pytest_k8sha.drills.monitor import Monitor
from pytest_k8sha.experiments.faults.abort import Abort
from pytest_k8sha.experiments.probes.objective import Clause
from pytest_k8sha.experiments.probes.outage import Fault
from pytest_k8sha.experiments.probes.sample import RequestOutcome, Sample
from pytest_k8sha.experiments.probes.source import Source
from pytest_k8sha.experiments.writes.data_loss import writes
from pytest_k8sha.experiments.writes.data_loss.ledger import Ledger
from pytest_k8sha.experiments.writes.data_loss.writer import LedgerWriter

if TYPE_CHECKING:
    from collections.abc import Callable
    from pathlib import Path

RTO, RPO = Clause("rto", "<=", 30, ""), Clause("rpo", "<=", 0, "")


def source(
    is_down: Callable[[float], bool], outcome: RequestOutcome = RequestOutcome.ERROR
) -> Source:
    """Of 100 seconds with five samples each."""
    samples = [
        Sample(k, k / 5, k / 5, k / 5 + 0.01, outcome if is_down(k / 5) else RequestOutcome.OK)
        for k in range(1, 500)
    ]
    return Source("probe", samples.copy, rate=5, timeout=1)


def monitor(
    is_down: Callable[[float], bool], *faults: float, outcome: RequestOutcome = RequestOutcome.ERROR
) -> Monitor:
    measured = Monitor(5)
    measured.add(source(is_down, outcome))
    for at in faults:
        measured.mark(Fault("fault", at, at))
    return measured


@pytest.mark.parametrize(
    ("measured", "seconds", "verdict"),
    [
        pytest.param(monitor(lambda t: 10 <= t < 30, 10), 20, Verdict.PASSED, id="in time"),
        pytest.param(
            monitor(lambda t: 10 <= t < 50, 10, 30),
            40,
            Verdict.FAILED,
            id="a switch restarts no clock",
        ),
        pytest.param(
            monitor(lambda t: 10 <= t < 15 or 60 <= t < 70, 10, 60),
            10,
            Verdict.PASSED,
            id="failback",
        ),
        pytest.param(
            monitor(lambda t: 10 <= t < 50 and t % 3 == 0, 10, 32),
            48.1 - 10,
            Verdict.FAILED,
            id="flaps",
        ),
        pytest.param(monitor(lambda t: t >= 90, 90), 1000, Verdict.INCONCLUSIVE, id="not back yet"),
        pytest.param(
            monitor(lambda t: 9 < t < 60, 10, outcome=RequestOutcome.MISSED),
            40,
            Verdict.INCONCLUSIVE,
            id="blind",
        ),
    ],
)
def test_recovery_time(measured: Monitor, seconds: float, verdict: Verdict) -> None:
    """The interval holds the true recovery time."""
    measurement = measured.measure(RTO)
    assert measurement.value
    assert (seconds in measurement.value, measurement.verdict) == (True, verdict)


def test_a_switch_restarts_no_clock_while_another_source_is_down() -> None:
    """The writes fail until the switch, which then breaks the requests. The service was down all that time."""
    measured = monitor(lambda t: 30 <= t < 50)
    measured.add(source(lambda t: 10 <= t < 30))
    for at in (10, 30):
        measured.mark(Fault("fault", at, at))

    result = measured.measure(RTO)

    assert result.value
    assert (40 in result.value, result.verdict) == (True, Verdict.FAILED)


@pytest.mark.parametrize(
    ("hangs_from", "seconds"), [(17, 20), (24.8, 5)], ids=["since before it", "because of it"]
)
def test_requests_that_hang_at_a_switch(hangs_from: float, seconds: float) -> None:
    """They count toward the fault before the switch, unless the switch itself has broken them."""
    samples = source(lambda t: hangs_from <= t < 30).samples()
    hanging = [s._replace(done=s.sent + 10) if s.failed else s for s in samples]
    measured = Monitor(5)
    measured.add(Source("probe", hanging.copy, rate=5, timeout=10))
    for at in (10, 25):
        measured.mark(Fault("fault", at, at))

    result = measured.measure(RTO)

    assert result.value
    assert result.value.hi >= seconds
    assert result.value.lo <= seconds


def test_successes_for_less_than_the_stable_period_give_no_recovery_time() -> None:
    result = monitor(lambda t: 90 <= t < 97, 90).measure(RTO)

    assert result.value
    assert (result.value.bounded, result.verdict) == (False, Verdict.INCONCLUSIVE)


def database_writes(seconds_at: Callable[[float], float]) -> Writes:
    """Of 100 seconds with five slots each, by one thread. ``seconds_at`` says how long a write takes."""
    samples = []
    free_at = 0.0
    for k in range(1, 500):
        due = k / 5
        if free_at - due >= 0.2:
            samples.append(Sample(k, due, 0.0, 0.0, RequestOutcome.MISSED))
        else:
            sent = max(due, free_at)
            free_at = sent + seconds_at(sent)
            samples.append(Sample(k, due, sent, free_at, RequestOutcome.OK))

    writer = SimpleNamespace(samples=samples.copy, store=None, compare=None)
    return Writes("the database", writer, spec.Ledger(database=True))


@pytest.mark.parametrize(
    ("seconds_at", "verdict"),
    [
        pytest.param(lambda _: 1.3, Verdict.PASSED, id="each is slow"),
        pytest.param(lambda t: 1.5 if 70 < t < 71 else 0.01, Verdict.PASSED, id="one is slow"),
        pytest.param(lambda t: 40 if 11 < t < 12 else 0.01, Verdict.INCONCLUSIVE, id="one hangs"),
        pytest.param(lambda _: 2.5, Verdict.INCONCLUSIVE, id="each exceeds the timeout"),
    ],
)
def test_only_a_write_that_exceeds_the_timeout_may_hide_an_outage(
    seconds_at: Callable[[float], float], verdict: Verdict
) -> None:
    measured = Monitor(5)
    measured.add(database_writes(seconds_at))
    measured.mark(Fault("fault", 10, 10))

    assert measured.measure(RTO).verdict is verdict


def test_removing_the_fault_is_no_recovery() -> None:
    """A service that came back because the drill ended the fault has not met its RTO."""
    measured = monitor(lambda t: 10 <= t < 15, 10, 15)
    measured.unrecovered = True
    assert measured.measure(RTO).verdict is Verdict.INCONCLUSIVE


def test_partial_outage_is_not_up() -> None:
    """A few successes between failures are no recovery, and neither are old ones."""
    assert monitor(lambda t: t < 90).is_steady(10)
    assert not monitor(lambda t: t % 4 == 0).is_steady(10)
    assert not monitor(lambda _: False).is_steady(100)


def test_silent_probe_aborts(monkeypatch: pytest.MonkeyPatch) -> None:
    """An abort condition without fresh data ends the drill."""
    measured, abort = monitor(lambda _: False), Abort.parse("downtime > 5s")
    monkeypatch.setattr(clock, "now", lambda: 100.0)
    assert not measured.abort_reason(abort)
    monkeypatch.setattr(clock, "now", lambda: 200.0)
    assert "no data" in measured.abort_reason(abort)


@dataclass
class Store:
    records: list[writes.Record] = field(default_factory=list)

    def write(self, seq: int, payload: bytes) -> writes.WriteOutcome:
        self.records.append(writes.Record(seq, payload))
        return writes.WriteOutcome.OK

    def read(self) -> list[writes.Record]:
        return self.records


@pytest.mark.parametrize(
    ("lost", "verdict"), [(None, Verdict.PASSED), (0, Verdict.FAILED), (2, Verdict.FAILED)]
)
def test_one_lost_write_misses_an_rpo_of_zero(
    tmp_path: Path, lost: int | None, verdict: Verdict
) -> None:
    """Also when it was acknowledged after the fault, and a later comparison finds nothing new."""
    ledger, store, fault = Ledger.open(tmp_path / "ledger"), Store(), Fault("fault", clock.now())
    for _ in range(3):
        with ledger.write() as attempt:
            attempt.outcome = store.write(attempt.seq, attempt.payload)
    ledger.close()
    if lost is not None:
        del store.records[lost]
    measured = Monitor(5)
    measured.writes = Writes("the store", LedgerWriter(ledger, store), spec.Ledger())
    measured.compare_writes(fault)
    assert "0 lost" in measured.compare_writes(fault)
    assert measured.measure(RPO).verdict is verdict
