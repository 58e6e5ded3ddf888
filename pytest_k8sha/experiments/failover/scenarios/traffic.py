"""The traffic of a scenario: users who read and write continuously (open loop), and direct clients of each member that
bypass the mechanism. Each acknowledgement is recorded with the member that sent it."""

from __future__ import annotations

from collections.abc import Callable, Iterator, Mapping
from contextlib import ExitStack, contextmanager, suppress
from dataclasses import dataclass, field
from pathlib import Path
from typing import TYPE_CHECKING, Any, Self

from pytest_k8sha.clusters.cleanup import undo
from pytest_k8sha.clusters.cleanup.undo_names import BOOK
from pytest_k8sha.core import clock
from pytest_k8sha.core.errors import EnvironmentFailure, Inconclusive, K8shaError
from pytest_k8sha.core.model import nonce
from pytest_k8sha.core.network import http_request
from pytest_k8sha.core.wait import eventually
from pytest_k8sha.experiments.probes.availability import Probe, availability
from pytest_k8sha.experiments.probes.measurement import Measurement
from pytest_k8sha.experiments.probes.target import Target
from pytest_k8sha.experiments.writes.data_loss.ledger import Ledger
from pytest_k8sha.experiments.writes.data_loss.split_brain import AcknowledgedWrite, taken
from pytest_k8sha.experiments.writes.data_loss.stores import HttpStore

if TYPE_CHECKING:
    from pytest_k8sha.clusters.cluster import ConnectedCluster
    from pytest_k8sha.experiments.failover.plan import Service
    from pytest_k8sha.experiments.probes.interval import Interval
    from pytest_k8sha.experiments.probes.outage import Fault, Outage
    from pytest_k8sha.experiments.writes.data_loss.loss import Loss
    from pytest_k8sha.experiments.writes.data_loss.writer import LedgerWriter
    from pytest_k8sha.experiments.writes.data_loss.writes import Record

RATE = 10.0
"""Reads, and writes, per second."""

DIRECT_RATE = 5.0
"""Writes per second of the clients that bypass the mechanism."""

MIN_RESPONSES = 10
"""The number of acknowledged writes after which users count as served."""

TIMEOUT = 1.0
THREADS = 24
"""Writes that may be in flight. More than can hang while no member responds, so that none is missed."""
_START_TIMEOUT = 60.0
_RETRY_TIMEOUT = 10.0


class Store(HttpStore):
    """Records from a response header which member handled each write, and the last read."""

    def __init__(self, url: str, header: str, timeout: float = TIMEOUT) -> None:
        super().__init__(url, timeout=timeout)
        self._header = header.lower()
        self.members: dict[int, str] = {}
        self.reader = ""

    def answered(self, seq: int, reply: http_request.Reply) -> None:
        self.members[seq] = reply.headers.get(self._header, "")

    def shown(self, reply: http_request.Reply) -> None:
        self.reader = reply.headers.get(self._header, "")


@dataclass
class Writes:
    """The numbered writes of one group of clients: the ledger that records them, and the URL that stores them."""

    ledger: Ledger
    store: Store
    url: str
    writer: LedgerWriter

    def acks(self) -> list[AcknowledgedWrite]:
        """Returns the acknowledged writes. Raises `Inconclusive` if a response did not name its member."""
        acks = taken(
            list(self.ledger.attempts.values()), lambda seq: self.store.members.get(seq, "")
        )
        if not all(ack.member for ack in acks):
            remedy = "send its name in the header that service.header names, or set service.ledger: false"
            raise Inconclusive(
                f"{self.url} does not report which member acknowledged a write", remedy=remedy
            )
        return acks

    def answered(self, after: float, before: float) -> int:
        """Counts the writes sent after ``after`` that got any response, even a refusal, before ``before``."""
        answered = [a for a in list(self.ledger.attempts.values()) if a.seq in self.store.members]
        return sum(
            after < a.invoked and a.settled is not None and a.settled < before for a in answered
        )

    def known(self, until: float) -> Ledger:
        """Returns the ledger as of ``until``. Writes that completed later have an unknown outcome."""
        return self.ledger.with_outcomes_of(
            {write.k for write in self.ledger.samples() if write.done <= until}
        )

    def outage(self, faults: list[Fault]) -> Outage:
        return self.writer.outage(faults)


@dataclass
class Traffic:
    """Runs traffic for the duration of a ``with`` block. ``beside`` holds the direct URL of each member that has one.

    The written records are read back at the end and always deleted; they are in the journal of ``cluster``. Entering
    waits until users are served, and raises `WaitTimeout` or `Inconclusive` if they are not.
    """

    service: Service
    beside: Mapping[str, str]
    folder: Path
    cluster: ConnectedCluster
    book: str = field(default_factory=lambda: nonce("trial"))
    """The name under which the service stores the users' records."""
    _stack: ExitStack = field(default_factory=ExitStack)
    _records: dict[str, list[Record]] = field(default_factory=dict)
    _unread: K8shaError | None = None
    by_status: bool = False
    """Responses do not name their member, so the status of the mechanism is used."""

    @property
    def rate(self) -> float:
        return self.service.rate or RATE

    @property
    def timeout(self) -> float:
        return self.service.timeout

    def __enter__(self) -> Self:
        self.measurement = Measurement()
        with self.measurement as measurement:
            measurement.enter_context(self._ledgers())
            self.users = self._writes(self.service.url, self.book, self.rate)
            first = eventually(
                self._first_acknowledged,
                what="a write is acknowledged",
                timeout=_START_TIMEOUT,
                interval=0.02,
            )
            header = f"header:{self.service.header}"
            target = Target(f"{self._ledger_url(self.book)}/{first}", instance=header, fresh=True)
            journal = self.cluster.guard.journal
            probe = availability(
                target, rate=self.rate, timeout=self.timeout, settle=_START_TIMEOUT, journal=journal
            )
            self.probe: Probe = measurement.add_probe(probe)
            self.neighbours = {
                name: self._writes(url, f"{self.book}-{name}", min(DIRECT_RATE, self.rate / 2))
                for name, url in self.beside.items()
            }
            began = clock.now()
            goal = "users are served"
            self.until(
                lambda: sum(a.invoked > began for a in self.acks()) >= MIN_RESPONSES,
                _START_TIMEOUT,
                goal,
            )
            self._stack = measurement.pop_all()
        return self

    def __exit__(self, *details: Any) -> None:  # noqa: PYI036 - passed on to a typed method
        self._stack.__exit__(*details)

    @contextmanager
    def _ledgers(self) -> Iterator[None]:
        """Registers the records of all clients in the journal. After the block, reads them back and deletes them."""
        ledger_ids = (self.book, *(f"{self.book}-{name}" for name in self.beside))
        ledger_urls = [self._ledger_url(ledger_id) for ledger_id in ledger_ids]
        entries = [
            undo.begin(self.cluster, f"the records {url}", undo_spec={"of": BOOK, "url": url})
            for url in ledger_urls
        ]
        try:
            yield
            try:
                self._records = {
                    name: self._read(writes) for name, writes in self.sorts.items() if writes.acks()
                }
            except K8shaError as problem:
                self._unread = problem
        finally:
            for url, entry in zip(ledger_urls, entries, strict=True):
                with suppress(K8shaError):  # the end of the run retries, and reports a failure
                    forget(url, _RETRY_TIMEOUT)
                    undo.end(self.cluster, entry)

    def _writes(self, url: str, ledger_id: str, rate: float) -> Writes:
        ledger_url = f"{url.rstrip('/')}/{ledger_id}"
        ledger = Ledger.open(self.folder / f"{ledger_id}.ledger")
        store = Store(ledger_url, self.service.header, self.timeout)
        # Enough threads for all writes that can be waiting for their timeout at once, within limits.
        threads = max(THREADS, min(int(1.2 * rate * self.timeout), 10 * THREADS))
        writer = self.measurement.add_ledger(ledger, store, rate=rate, threads=threads)
        return Writes(ledger, store, ledger_url, writer)

    def _first_acknowledged(self) -> int:
        return next((attempt.seq for attempt in self.users.ledger.acknowledged()), 0)

    def until(self, condition: Callable[[], object], timeout: float, what: str) -> None:
        """Waits until ``condition`` holds. Raises `WaitTimeout`."""

        def holds() -> object:
            self._poll()
            return condition()

        eventually(holds, what=what, timeout=timeout, interval=min(0.2, 1 / self.rate), growth=1.0)

    def _poll(self) -> None:
        """Called before each evaluation of a condition."""

    def acks(self) -> list[AcknowledgedWrite]:
        """Returns the acknowledged writes of all clients, including those that bypass the mechanism."""
        return [ack for writes in self.sorts.values() for ack in writes.acks()]

    def answers(self) -> list[AcknowledgedWrite]:
        """Returns the user requests that show which member serves: the acknowledged writes."""
        return self.users.acks()

    def write_outage(self) -> Outage:
        return self.users.outage(self.probe.faults)

    def taken_over(self, first: str, fault: Fault) -> bool:
        """Whether another member serves users steadily. While ``first`` still serves, the fault may take effect later,
        for example when a lease expires."""
        return any(
            a.member != first and a.invoked > fault.start for a in self.answers()
        ) and self.served(fault)

    @property
    def sorts(self) -> dict[str, Writes]:
        """The writes of each group of clients, by its name."""
        return {
            "users": self.users,
            **{f"clients beside {name}": writes for name, writes in self.neighbours.items()},
        }

    def served(self, fault: Fault) -> bool:
        """Whether both reads and writes have recovered from a fault."""
        reads = self.probe.outage()
        writes = self.write_outage()
        return reads.recovery_of(fault).bounded and writes.recovery_of(fault).bounded

    def losses(self, inject: Interval) -> dict[str, Loss]:
        """Returns the lost writes of each group of clients. Call it after the traffic has ended.

        Raises the same as `loss`.
        """
        if self._unread is not None:
            raise self._unread
        now = clock.now()
        return {
            name: self.sorts[name].known(now).compare(read, inject=inject)
            for name, read in self._records.items()
        }

    def loss(self, writes: Writes, inject: Interval) -> Loss:
        """Returns the loss among the writes acknowledged so far, reading them through the users' URL.

        Raises `WaitTimeout` if they cannot be read.
        """
        now = clock.now()
        # The records are read first: users keep writing, and every record must be in the ledger.
        read = self._read(writes)
        return writes.known(now).compare(read, inject=inject)

    def _read(self, writes: Writes) -> list[Record]:
        """Reads the records from the member that takes the writes: if reads are shared, another one may still have what
        the writer lost. If the writer serves no read for a while, accepts another member's response."""
        store = Store(self._ledger_url(writes.url.rpartition("/")[2]), self.service.header)
        shared: clock.Deadline | None = None

        def read_from_writer() -> list[Record] | None:
            nonlocal shared
            try:
                answer = store.read()
            except Inconclusive:  # users are not served yet
                return None

            shared = shared or clock.Deadline(_RETRY_TIMEOUT)
            writer = max(self.users.acks(), key=lambda ack: ack.settled).member
            if store.reader == writer or shared.passed:
                return answer
            return None

        goal = "the writes are read"
        timeout = _START_TIMEOUT + _RETRY_TIMEOUT
        read = eventually(
            read_from_writer,
            what=goal,
            timeout=timeout,
            growth=1.0,
            accept=lambda got: got is not None,
        )
        return read or []

    def _ledger_url(self, ledger_id: str) -> str:
        return f"{self.service.url.rstrip('/')}/{ledger_id}"


def forget(url: str, timeout: float) -> None:
    """Deletes a ledger from the service, retrying until it responds. A ledger that is already gone is not an error.

    Raises `WaitTimeout`, and `EnvironmentFailure` if the service refuses.
    """

    def deleted() -> bool:
        try:
            reply = http_request.ask("DELETE", url, timeout=_START_TIMEOUT)
        except OSError:
            return False

        if 300 <= reply.status < 500 and reply.status != 404:
            raise EnvironmentFailure(f"DELETE {url} returned {reply.status}: {reply.text[:200]}")
        return reply.status < 500

    eventually(deleted, what=f"{url} is removed", timeout=timeout)
