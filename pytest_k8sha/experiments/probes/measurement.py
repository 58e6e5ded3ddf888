"""Runs probes and write ledgers around a fault.

with Measurement() as measurement:
    measurement.add_probe(availability(url))
    measurement.add_ledger(Ledger.open(path), store, rate=10)
    with measurement.during("the primary is killed", experiment.running()):
        measurement.await_recovery(60)
result = measurement.result()
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from contextlib import AbstractContextManager, ExitStack, closing, contextmanager
from dataclasses import dataclass
from typing import TYPE_CHECKING

from pytest_k8sha.core import clock
from pytest_k8sha.core.errors import K8shaError, WaitTimeout
from pytest_k8sha.core.wait import eventually
from pytest_k8sha.experiments.probes.availability import Mark, Probe
from pytest_k8sha.experiments.probes.interval import Interval, worst
from pytest_k8sha.experiments.probes.outage import Fault, Outage, span
from pytest_k8sha.experiments.writes.data_loss.writer import LedgerWriter, Writer

if TYPE_CHECKING:
    from pytest_k8sha.experiments.faults.experiment import Experiment
    from pytest_k8sha.experiments.writes.data_loss.ledger import Ledger
    from pytest_k8sha.experiments.writes.data_loss.loss import Loss
    from pytest_k8sha.experiments.writes.data_loss.writes import Record

MIN_RECOVERY_WAIT = 10.0
"""The minimum seconds that `Measurement.await_steady` waits for each probe. A target that stays down must not use up
the time of the others, which may just have lost requests."""

MAX_RECOVERY_ROUNDS = 4
"""The maximum number of passes over all probes until they are steady at the same time."""

READ_TIMEOUT = 30.0
"""Seconds to retry reading a store that may still be recovering."""


@dataclass(frozen=True)
class MeasurementResult:
    """The outage of each probe, and the outage and lost writes of each ledger, in the order of their addition."""

    requests: list[Outage]
    writes: list[Outage]
    losses: list[Loss]

    @property
    def recovery(self) -> Interval | None:
        """The longest recovery time of all probes and ledgers, in seconds; None if no fault was marked."""
        recoveries = [
            outage.recovery
            for outage in (*self.requests, *self.writes)
            if outage.recovery is not None
        ]
        return worst(recoveries) if recoveries else None


class Measurement(ExitStack):
    """The probes and write ledgers that observe the same faults.

    A measurement is an ``ExitStack``: everything that was added stops at the end of the ``with`` block, in reverse
    order. ``probes`` are already running, and their owner stops them.

    For example::

        with Measurement() as measurement:
            measurement.add_probe(availability("http://127.0.0.1:8080/"))
            with measurement.fault("the server is restarted"):
                restart_server()
            measurement.await_recovery(60)
        [outage] = measurement.result().requests
    """

    def __init__(self, probes: Iterable[Probe] = ()) -> None:
        super().__init__()
        self.probes = list(probes)
        self.writers: list[LedgerWriter] = []
        self.faults: list[Fault] = []

    def add_probe(self, probe: AbstractContextManager[Probe]) -> Probe:
        """Starts a probe and returns it. Raises as entering a `Probe` does; the probe is then not added."""
        self.probes.append(self.enter_context(probe))
        return self.probes[-1]

    def add_ledger(
        self, ledger: Ledger, store: Writer, *, rate: float, threads: int = 8
    ) -> LedgerWriter:
        """Writes to ``store`` until the measurement ends (see `writing`)."""
        return self.enter_context(self.writing(ledger, store, rate=rate, threads=threads))

    @contextmanager
    def writing(
        self, ledger: Ledger, store: Writer, *, rate: float, threads: int = 8
    ) -> Iterator[LedgerWriter]:
        """Sends ``rate`` writes per second to ``store`` during the block, and then closes the ledger.

        Raises `Inconclusive` at the end if the writer failed or a write did not finish.
        """
        with closing(ledger), LedgerWriter(ledger, store, rate=rate, threads=threads) as writer:
            self.writers.append(writer)
            yield writer

    def await_baseline(self) -> None:
        """Measures each probe's errors before the first fault (see `Probe.await_baseline`)."""
        for probe in self.probes:
            probe.await_baseline()

    def mark(self, fault: Fault) -> Fault:
        """Adds a fault to the timeline of every probe, and returns it. Later changes to its times apply to all."""
        self.faults.append(fault)
        for probe in self.probes:
            probe.faults.append(fault)
        return fault

    @contextmanager
    def fault(self, name: str) -> Iterator[Mark]:
        """Marks the block as a fault on every probe (see `Probe.fault`)."""
        with Mark(self.mark(Fault(name, clock.now()))) as mark:
            yield mark

    @contextmanager
    def during(
        self, name: str, experiment: AbstractContextManager[Experiment]
    ) -> Iterator[Experiment]:
        """Runs an experiment during the block, and marks when it was injected and when it was undone.

        ``experiment`` is the result of `Experiment.running` or `Experiment.judged`.
        """
        with self.fault(name) as mark, experiment as running:
            mark.injected(*running.report.injected)
            yield running

    def await_recovery(self, timeout: float) -> list[WaitTimeout]:
        """Waits up to ``timeout`` seconds for each probe in turn to recover from its last fault.

        Returns the timeouts instead of raising them, because the samples show an outage that never ended.
        """
        timeouts = []
        for probe in self.probes:
            try:
                probe.await_recovery(timeout)
            except WaitTimeout as error:
                timeouts.append(error)
        return timeouts

    def await_steady(self, timeout: float) -> None:
        """Waits up to ``timeout`` seconds until all probes have recovered at the same time. Starts over if one loses a
        request meanwhile."""
        pending = self.probes
        for _ in range(MAX_RECOVERY_ROUNDS):
            deadline = clock.Deadline(timeout)
            steady = []
            for probe in pending:
                try:
                    probe.await_recovery(max(deadline.left, min(timeout, MIN_RECOVERY_WAIT)))
                except K8shaError:
                    continue  # it is down, as its samples show
                steady.append(probe)

            # A probe that recovered early may have lost a request while the others were awaited.
            if all(
                probe.outage().recovery_of(probe.faults[-1]).bounded
                for probe in steady
                if probe.faults
            ):
                return
            pending = steady

    def halt(self) -> None:
        """Stops all probes and writers at once, without waiting for requests in flight. Later errors do not count."""
        for probe in self.probes:
            probe.halt()
        for writer in self.writers:
            writer.halt()

    def result(self) -> MeasurementResult:
        """Analyzes the samples, and compares each ledger with its store. Call it after the writes have stopped.

        Raises `K8shaError` if a store cannot be read, and `Inconclusive` if it acknowledged no write.
        """
        injection = span(self.faults[0]) if self.faults else None
        return MeasurementResult(
            [probe.outage() for probe in self.probes],
            [writer.outage(self.faults) for writer in self.writers],
            [
                writer.ledger.compare(read_back(writer.store), inject=injection)
                for writer in self.writers
            ],
        )


def read_back(store: Writer) -> list[Record]:
    """Returns the records of a store. Raises `WaitTimeout` if it cannot be read within `READ_TIMEOUT`."""
    return eventually(
        store.read, what="the ledger's store is read", accept=lambda _: True, timeout=READ_TIMEOUT
    )
