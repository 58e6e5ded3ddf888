"""The drivers of traffic and of writes in one object, for the checks of other packages (`pytest_k8sha.extension`)."""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from contextlib import closing, contextmanager
from dataclasses import dataclass
from typing import TYPE_CHECKING

from pytest_k8sha.core.errors import WaitTimeout
from pytest_k8sha.experiments.probes.interval import Interval, worst
from pytest_k8sha.experiments.probes.outage import Outage, span
from pytest_k8sha.experiments.traffic.driver import TrafficDriver
from pytest_k8sha.experiments.writes.data_loss.writer import LedgerWriter, Writer

if TYPE_CHECKING:
    from pytest_k8sha.experiments.probes.availability import Probe
    from pytest_k8sha.experiments.writes.data_loss.ledger import Ledger
    from pytest_k8sha.experiments.writes.data_loss.loss import Loss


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


class Measurement(TrafficDriver):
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
        super().__init__(probes)
        self.writers: list[LedgerWriter] = []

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

    def halt(self) -> None:
        """Stops all probes and writers at once, without waiting for requests in flight. Later errors do not count."""
        super().halt()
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
            [writer.compare(inject=injection) for writer in self.writers],
        )
