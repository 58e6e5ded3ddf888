"""The experiment for a store with a quorum: its servers are stopped one after the other during writes and reads.

One lost server must stop nothing. A second may stop the requests that no longer have their quorum. No acknowledged
object may ever be lost.
"""

from __future__ import annotations

import secrets
from collections.abc import Callable, Collection, Sequence
from contextlib import ExitStack
from dataclasses import dataclass
from hashlib import sha256
from typing import TYPE_CHECKING, Protocol

from pytest_k8sha.clusters import helper_pods
from pytest_k8sha.core import clock
from pytest_k8sha.core.errors import Inconclusive, K8shaError
from pytest_k8sha.core.finding import Subject
from pytest_k8sha.core.kubernetes.objects import name_of
from pytest_k8sha.experiments.faults.stopped_containers import stopped
from pytest_k8sha.experiments.probes import thresholds
from pytest_k8sha.experiments.probes.outage import Fault
from pytest_k8sha.experiments.probes.polling import Poller
from pytest_k8sha.experiments.probes.sample import RequestOutcome, Sample
from pytest_k8sha.experiments.probes.source import Source
from pytest_k8sha.experiments.traffic.driver import TrafficDriver
from pytest_k8sha.experiments.writes.data_loss.writer import LedgerWriter, Writer

if TYPE_CHECKING:
    from pytest_k8sha.clusters.cluster import ConnectedCluster
    from pytest_k8sha.core.kubernetes.objects import Object
    from pytest_k8sha.core.verdicts.judge import Judge
    from pytest_k8sha.experiments.writes.data_loss.ledger import Ledger
    from pytest_k8sha.experiments.writes.data_loss.writes import Record

RATE = 2.0
"""Writes per second, and at most as many reads."""

REQUEST_TIMEOUT = 5.0
"""Seconds for one request, including the retries of the client."""

RESTART_TIMEOUT = 300.0
PHASES = ("one server lost", "two servers lost")


@dataclass(frozen=True)
class Remedies:
    """The remedies for a missing ``quorum``, for requests that fail despite it (``routing``), and for lost objects."""

    quorum: str
    routing: str
    durability: str


class QuorumStore(Writer, Protocol):
    """An empty store that the experiment may fill. Its ``str`` is the subject of the findings."""

    def get(self, seq: int) -> Sequence[Record]:
        """Reads one object as a client would; empty if that fails. Raises `K8shaError` if no request was sent."""

    def download(self, numbers: Sequence[int]) -> tuple[list[Record], str]:
        """Reads from a running server directly. Returns the objects, and an error unless all others do not exist."""

    def margin(self, lost: Collection[str], operation: str) -> tuple[bool, str]:
        """Returns whether ``reads`` or ``writes`` have their quorum without these pods, and the figures."""

    def require_client(self) -> None:
        """Raises `K8shaError` if no request can be sent, so that failed requests say nothing about the servers."""


class LedgerReader(Poller):
    """Reads a random acknowledged write up to ``rate`` times per second, and compares its hash.

    ``read`` returns the records of one sequence number. If it raises `K8shaError`, the request could not be sent, and
    the sample counts as missed.
    """

    def __init__(
        self, ledger: Ledger, read: Callable[[int], Sequence[Record]], rate: float
    ) -> None:
        super().__init__("ledger-reader")
        self._ledger = ledger
        self._read = read
        self._period = 1 / rate
        self.samples: list[Sample] = []

    def look(self) -> float:
        """Reads one write, and returns the seconds until the next read is due."""
        sent = clock.now()
        acknowledged = self._ledger.acknowledged()
        if acknowledged:
            attempt = secrets.choice(acknowledged)
            try:
                hashes = [sha256(record.payload).hexdigest() for record in self._read(attempt.seq)]
                mismatch = RequestOutcome.WRONG if hashes else RequestOutcome.ERROR
                outcome = RequestOutcome.OK if hashes == [attempt.payload_hash] else mismatch
            except K8shaError:
                outcome = RequestOutcome.MISSED
            self.samples.append(Sample(len(self.samples), sent, sent, clock.now(), outcome))

        return max(0.0, sent + self._period - clock.now())


class ServerLossTrial:
    """Stops up to two servers of a store, starts them again, and judges its requests and objects in each phase.

    Requests must succeed again within ``limit`` seconds of each fault. The caller holds the
    `ClusterLock`.
    """

    def __init__(
        self, store: QuorumStore, ledger: Ledger, judge: Judge, limit: float, remedies: Remedies
    ) -> None:
        self._store = store
        self._ledger = ledger
        self._judge = judge
        self._limit = limit
        self._remedies = remedies
        self._reader = LedgerReader(ledger, store.get, RATE)
        self._writer = LedgerWriter(ledger, store, rate=RATE, threads=4)
        self._sources = {
            "writes": Source("writes", ledger.samples, rate=RATE, timeout=REQUEST_TIMEOUT),
            "reads": Source("reads", self._reader.samples.copy, rate=RATE, timeout=REQUEST_TIMEOUT),
        }

    def run(self, cluster: ConnectedCluster, victims: Sequence[tuple[Object, Object]]) -> None:
        """Runs the experiment. ``victims`` are one or two pods, each with the container of its server."""
        lost: list[Object] = []
        with self._writer, self._reader:
            if not self._await_success(Fault("the start", clock.now()), self._sources):
                raise Inconclusive(
                    "requests fail without a fault; check the Service and its NetworkPolicies"
                )

            with ExitStack() as faults:
                for pod, container in victims:
                    fault = faults.enter_context(stopped(cluster, pod, container["name"]))
                    lost.append(pod)
                    self._await_detection(container)
                    if not self._judge_loss(fault, [name_of(pod) for pod in lost]):
                        break

            if len(lost) == 1:
                reason = (
                    "one lost server already stops requests"
                    if len(victims) > 1
                    else "it has too few servers"
                )
                self._judge.skipped(Subject(f"{self._store}: {PHASES[1]}", self._store), reason)

            helper_pods.wait_for(
                cluster, lost, what="the servers are ready again", timeout=RESTART_TIMEOUT
            )
            self._judge_restart()

        for operation, source in self._sources.items():
            outage = source.outage().longest
            if outage.bounded:
                name = f"{self._store}: longest time without {operation}"
                self._judge.measure(name, outage.hi, "s", outage.lo, outage.hi, outage=True)

        self._judge_objects("after the restart")

    def _await_detection(self, container: Object) -> None:
        """Waits until requests that hang have timed out, and readiness probes have noticed the loss."""
        probe = container.get("readinessProbe") or {}
        detection = probe.get("periodSeconds", 0) * probe.get("failureThreshold", 0)
        clock.pause(min(self._limit, 2 * REQUEST_TIMEOUT + detection))

    def _judge_loss(self, fault: Fault, lost: list[str]) -> bool:
        """Checks writes, reads and objects without these pods. Returns whether all required requests succeed."""
        phase = PHASES[len(lost) - 1]
        margins = {operation: self._store.margin(lost, operation) for operation in self._sources}
        with_quorum = [operation for operation, (has_quorum, _) in margins.items() if has_quorum]
        self._await_success(fault, with_quorum)

        failed = False
        verb = "were" if len(lost) > 1 else "was"
        for operation, (has_quorum, figures) in margins.items():
            subject = Subject(f"{self._store}: {operation}, {phase}", self._store)
            if self._has_recovered(subject, fault, operation):
                continue

            observation = f"{operation} failed while {' and '.join(lost)} {verb} stopped; {figures}"
            if has_quorum:
                remedy = self._remedies.routing
                code = f"unavailable:{operation}"
            elif len(lost) == 1:  # The quorum must survive the loss of one server.
                remedy = self._remedies.quorum
                code = f"no-quorum:{operation}"
            else:
                self._judge.passed(subject, f"{observation}, so this is correct")
                continue

            self._judge.failed(subject, seen=observation, remedy=remedy, code=code)
            failed = True

        can_read, figures = margins["reads"]
        if can_read:
            self._judge_objects(phase)
        else:
            self._judge.skipped(Subject(f"{self._store}: objects, {phase}", self._store), figures)
        return not failed

    def _judge_restart(self) -> None:
        ready = Fault("the restart", clock.now(), clock.now())
        self._await_success(ready, self._sources)
        for operation in self._sources:
            subject = Subject(f"{self._store}: {operation}, after the restart", self._store)
            if not self._has_recovered(subject, ready, operation):
                observation = (
                    f"{operation} still failed {self._limit:g} s after all servers were ready again"
                )
                remedy = self._remedies.durability
                self._judge.failed(
                    subject, seen=observation, remedy=remedy, code=f"not-recovered:{operation}"
                )

    def _has_recovered(self, subject: str, fault: Fault, operation: str) -> bool:
        """Returns whether requests succeed again, and if so compares the time that this took with the limit."""
        recovery = self._sources[operation].outage().recovery_of(fault)
        if recovery.bounded:
            thresholds.within(self._judge, subject, recovery, self._limit, self._remedies.routing)
        else:
            self._store.require_client()
        return recovery.bounded

    def _await_success(self, fault: Fault, operations: Collection[str]) -> bool:
        """Waits until the operations succeed again after the fault. Returns whether they did."""
        traffic = TrafficDriver(self._sources[operation] for operation in operations)
        return not traffic.await_steady(self._limit + REQUEST_TIMEOUT, since=fault.start)

    def _judge_objects(self, phase: str) -> None:
        """Compares the hash of each acknowledged object."""
        numbers = [attempt.seq for attempt in self._ledger.acknowledged()]
        deadline = clock.Deadline(self._limit)
        records, error = self._store.download(numbers)
        while error and not deadline.passed:
            clock.pause(1.0)
            records, error = self._store.download(numbers)

        subject = Subject(f"{self._store}: objects, {phase}", self._store)
        remedy = self._remedies.durability
        if error:
            observation = f"acknowledged objects could not be read for {self._limit:g} s: {error}"
            self._judge.failed(subject, seen=observation, remedy=remedy, code="objects-unreadable")
            return

        loss = self._ledger.with_outcomes_of({*numbers}).compare(records)
        self._judge.measure(
            f"{subject}: lost or altered", len(loss.lost) + len(loss.corrupt), "objects"
        )
        code = "data-altered" if loss.corrupt else "objects-lost"
        self._judge.that(loss.clean, subject, seen=str(loss), remedy=remedy, code=code)
