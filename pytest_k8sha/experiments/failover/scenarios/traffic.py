"""The traffic of a scenario: users who read and write continuously (open loop), and which member serves them."""

from __future__ import annotations

from abc import ABC, abstractmethod
from collections.abc import Callable, Iterator, Mapping
from contextlib import contextmanager, suppress
from pathlib import Path
from typing import TYPE_CHECKING, Self

from pytest_k8sha.core import clock
from pytest_k8sha.core.errors import Inconclusive, K8shaError
from pytest_k8sha.core.wait import wait_at_most
from pytest_k8sha.experiments.failover.scenarios.service_writes import Book, service_writes
from pytest_k8sha.experiments.probes.availability import Probe, availability
from pytest_k8sha.experiments.probes.outage import Fault, Outage, span
from pytest_k8sha.experiments.probes.source import Source
from pytest_k8sha.experiments.probes.target import Target
from pytest_k8sha.experiments.traffic.driver import TrafficDriver

if TYPE_CHECKING:
    from pytest_k8sha.clusters.cluster import ConnectedCluster
    from pytest_k8sha.experiments.failover.plan import Service
    from pytest_k8sha.experiments.failover.scenarios.service_writes import ServiceWrites
    from pytest_k8sha.experiments.writes.data_loss.loss import Loss
    from pytest_k8sha.experiments.writes.data_loss.split_brain import AcknowledgedWrite

RATE = 10.0
"""Reads, and writes, per second."""

_START_TIMEOUT = 60.0


class Traffic(TrafficDriver, ABC):
    """Runs the users' requests during a ``with`` block. Entering waits until they are served, and raises `Inconclusive`
    if they are not. What it starts is in the journal of ``cluster``."""

    probe: Probe
    writes: ServiceWrites | None = None
    by_status = False
    """Responses do not name their member, so the status of the mechanism is used."""

    def __init__(self, service: Service, cluster: ConnectedCluster) -> None:
        super().__init__()
        self.service = service
        self.cluster = cluster
        self.rate = service.rate or RATE
        self.losses: dict[str, Loss] = {}
        """After the block: the lost writes of each client, or ``unread`` says why they are unknown."""
        self.unread = ""

    def __enter__(self) -> Self:
        try:
            self._start()
        except BaseException as error:
            self.__exit__(type(error), error, error.__traceback__)
            raise
        return self

    @abstractmethod
    def _start(self) -> None: ...

    @abstractmethod
    def answers(self) -> list[AcknowledgedWrite]:
        """Returns the user requests that show which member serves."""

    @abstractmethod
    def taken_over(self, first: str, fault: Fault) -> bool:
        """Whether another member serves users steadily. While ``first`` still serves, the fault may take effect later,
        for example when a lease expires."""

    def served(self, fault: Fault) -> bool:
        """Whether all requests of users have recovered from a fault."""
        return self.is_steady(span(fault).hi)

    def write_outage(self) -> Outage:
        return Outage([])

    def until(self, condition: Callable[[], object], timeout: float, goal: str) -> bool:
        """Returns whether ``condition`` holds within ``timeout`` seconds. If not, the samples show why."""

        def holds() -> bool:
            self._poll()
            return bool(condition())

        return wait_at_most(holds, goal=goal, timeout=timeout, growth=1.0)

    def _poll(self) -> None:
        """Called before each evaluation of a condition."""

    def _start_probe(self, target: Target) -> None:
        probe = availability(
            target,
            rate=self.rate,
            timeout=self.service.timeout,
            settle=_START_TIMEOUT,
            journal=self.cluster.guard.journal,
        )
        self.probe = self.add_probe(probe)


class LedgerTraffic(Traffic):
    """Users who write, and read one of their records. ``member_urls`` are for the clients that bypass the mechanism.

    The records are read back at the end of the block, and always deleted.
    """

    writes: ServiceWrites

    def __init__(
        self,
        service: Service,
        cluster: ConnectedCluster,
        member_urls: Mapping[str, str],
        folder: Path,
    ) -> None:
        super().__init__(service, cluster)
        self._member_urls = member_urls
        self._folder = folder
        self._books: list[Book] = []

    def _start(self) -> None:
        service = self.service
        self.enter_context(self._read_back_and_deleted())
        self.writes = self.enter_context(
            service_writes(
                service,
                self._member_urls,
                self._new_book,
                self._folder,
                rate=self.rate,
                timeout=service.timeout,
            )
        )

        users = self.writes.users
        users.writer.await_history(1, timeout=_START_TIMEOUT)
        record = f"{users.records_url}/{self.answers()[0].seq}"
        self._start_probe(Target(record, instance=f"header:{service.header}", fresh=True))
        self._user_writes = self.add(
            Source("writes", users.writer.samples, rate=self.rate, timeout=service.timeout)
        )
        users.writer.await_history(since=clock.now(), timeout=_START_TIMEOUT)

    def _new_book(self) -> Book:
        self._books.append(Book(self.service.url, self.cluster))
        return self._books[-1]

    @contextmanager
    def _read_back_and_deleted(self) -> Iterator[None]:
        try:
            yield
            if self.faults:
                self._read_back()
        finally:
            for book in self._books:
                with suppress(K8shaError):  # the end of the run retries, and reports a failure
                    book.delete()

    def _read_back(self) -> None:
        inject = span(self.faults[0])
        clients = {name: client for name, client in self.writes.clients.items() if client.acks()}
        try:
            self.losses = {name: self.writes.compare(c, inject) for name, c in clients.items()}
        except K8shaError as error:
            self.unread = str(error)

    def answers(self) -> list[AcknowledgedWrite]:
        """Returns the users' acknowledged writes. Raises `Inconclusive` if a response to any client named no member."""
        if not all(ack.member for ack in self.writes.acks()):
            remedy = "send its name in the header that service.header names, or set service.ledger: false"
            problem = (
                f"{Target(self.service.url).name} does not report which member acknowledged a write"
            )
            raise Inconclusive(problem, remedy=remedy)
        return self.writes.users.acks()

    def taken_over(self, first: str, fault: Fault) -> bool:
        has_moved = any(ack.member != first and ack.invoked > fault.start for ack in self.answers())
        return has_moved and self.served(fault)

    def write_outage(self) -> Outage:
        return self._user_writes.outage()
