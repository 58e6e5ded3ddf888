"""Injects a fault into the primary of each database during writes, and records what its clients see.

Each database is a `Case`. `run` injects the fault and holds it until writes resume or the time is up.
`failover_verdict` then judges what the case has recorded.
"""

from __future__ import annotations

from collections.abc import Sequence
from contextlib import ExitStack
from dataclasses import dataclass, field, replace
from operator import not_
from typing import TYPE_CHECKING

from pytest_k8sha.core import clock
from pytest_k8sha.core.errors import Inconclusive, K8shaError, NotEvaluated, WaitTimeout
from pytest_k8sha.core.kubernetes.pod_status import is_serving
from pytest_k8sha.core.wait import eventually, parallel_map, wait_at_most
from pytest_k8sha.experiments.databases import faults
from pytest_k8sha.experiments.databases.clients import RATE
from pytest_k8sha.experiments.databases.concurrent_writes import (
    SETTLE_TIMEOUT,
    ConcurrentWrites,
    Overlap,
)
from pytest_k8sha.experiments.databases.database import SplitBrain
from pytest_k8sha.experiments.databases.pod_database import PodDatabase
from pytest_k8sha.experiments.databases.services import await_write_services
from pytest_k8sha.experiments.faults.engine import Observation
from pytest_k8sha.experiments.faults.experiment import Blocked, Experiment
from pytest_k8sha.experiments.faults.lock import ClusterLock
from pytest_k8sha.experiments.probes.interval import Interval
from pytest_k8sha.experiments.probes.source import Source
from pytest_k8sha.experiments.traffic.driver import TrafficDriver
from pytest_k8sha.experiments.writes.data_loss.stores import TIMEOUT

if TYPE_CHECKING:
    from pytest_k8sha.clusters.cluster import ConnectedCluster
    from pytest_k8sha.experiments.databases.engine import Replication
    from pytest_k8sha.experiments.databases.operators import Database
    from pytest_k8sha.experiments.probes.traffic_thresholds import TrialThreshold
    from pytest_k8sha.experiments.writes.data_loss.split_brain import AcknowledgedWrite

REJOIN_TIMEOUT = 180.0
"""The minimum seconds that a failed member gets to rejoin, and to be a synchronous replica again if there was one. It
may have to copy all data, however short the failover objective is."""

LOCK_MARGIN = REJOIN_TIMEOUT + 270.0
"""Seconds that the check may take in addition to the time allowed for the failovers."""

RESPONSE_TIMEOUT = 60.0
"""Seconds for the first writes to be accepted, and for the failed member to respond again. Long enough to open two
database sessions in a row."""

REPLICA_TIMEOUT = 45.0
"""Seconds for the replicas to receive a write before a fault. One may still be catching up after the previous fault."""

MANAGER_TIMEOUT = 20.0
"""Seconds before a fault for what promotes a replica to be able to do so."""

OVERLAP_WATCH = 5.0
"""Seconds that a partition lasts after another member has taken over, to see whether the old primary still writes."""

ENDPOINT_GRACE = 30.0
"""Seconds that a fault lasts beyond the objective while an endpoint accepts no write. They cover the client's own
timeouts."""

MAX_PARTITION = 600.0
"""The longest that a partition is held to outlast a database's own failure detection."""


@dataclass(frozen=True)
class FailoverRemedies:
    """The remedies for a write ``outage`` that lasts too long, for ``data_loss`` or split brain, and for a ``proxy``
    that does not follow a failover."""

    outage: str = "run two members or more, and let an operator promote one automatically"
    data_loss: str = "replicate each write before it is acknowledged"
    proxy: str = (
        "let the proxy check every few seconds which member is the primary, and close its connections to the others; "
        "in HAProxy, add `inter 2s fall 2 on-marked-down shutdown-sessions` to each server that has such a check"
    )


_POSTGRES_REMEDIES = FailoverRemedies(
    outage="run two members or more, and let Patroni or an operator promote one automatically",
    data_loss="run three members, so that writes continue while one is down; when both replicas are streaming, set "
    "synchronous_standby_names to 'ANY 1 (*)', or the equivalent of the operator, and synchronous_commit to on",
    proxy="in PgBouncer, connect to the Service for writes, and set server_login_retry = 1, server_connect_timeout = 3 "
    "and server_lifetime = 10, so that it leaves a primary that was demoted (under Zalando's operator: in the template "
    f"of your own spec.connectionPooler.dockerImage); otherwise {FailoverRemedies.proxy}",
)


@dataclass(eq=False)
class Case:
    """One database whose primary gets the fault ``action``. ``inject`` is the time of the fault on the monotonic clock,
    or None without a fault. ``guarded`` says whether replication was synchronous before it."""

    system: Database
    writing: ConcurrentWrites
    action: str
    guarded: bool
    inject: Interval | None = None
    resumed: AcknowledgedWrite | None = None
    """The write which shows that the database accepted writes again during the fault."""
    problem: str = ""
    """The error that ended the experiment, if any."""
    replication: Replication | None = None
    error: K8shaError | None = None
    """Why the fault was not injected."""
    effective: Interval | None = None
    """From when the fault's effect was measured until it was undone."""
    services: dict[str, str] = field(default_factory=dict)
    """What was wrong with each write Service during a partition, after another member had taken over."""
    failover_problem: str = ""
    """Why a failover may have been impossible when the fault was injected."""
    endpoints_down: list[str] = field(default_factory=list)
    """The endpoints that accepted no write until the fault was undone, although the database did."""

    def __str__(self) -> str:
        return str(self.system)

    @property
    def what(self) -> str:
        """The fault as a phrase, such as ``db-0 was killed``."""
        return f"{self.writing.leader} {faults.DESCRIPTIONS[self.action]}"

    @property
    def required(self) -> frozenset[str]:
        """The anomalies in reads that the plan rules out."""
        if not isinstance(self.system, PodDatabase):
            return frozenset()
        return self.system.prevents

    @property
    def _isolates_primary(self) -> bool:
        return self.action in faults.PARTITIONS - {faults.FROM_API}

    @property
    def clients_can_write(self) -> bool:
        """Whether a member that the clients can reach accepted writes during the fault. They run beside a replica, so a
        partition from the replicas separates them from the old primary."""
        return self.resumed is not None and not (
            self._isolates_primary and self.resumed.member == self.writing.leader
        )

    @property
    def service_remedy(self) -> str:
        if not self.replication:
            return ""
        return self.replication.service_remedy

    @property
    def remedies(self) -> FailoverRemedies:
        """The remedies that the server's settings suggest, or else those of its product, or else the general ones."""
        general = _POSTGRES_REMEDIES if str(self).startswith("PostgreSQL ") else FailoverRemedies()
        replication = self.replication
        if replication is None:
            return general

        outage = replication.outage_remedy or general.outage
        data_loss = replication.loss_remedy or general.data_loss
        return replace(general, outage=outage, data_loss=data_loss)

    def await_replicas(self) -> None:
        """Waits until the database is fit for a fault. Raises `K8shaError` unless it has one primary whose writes reach
        every replica: otherwise the fault could destroy the only copy, and would show nothing about a failover."""
        database = self.system
        lagging = database.lagging(REPLICA_TIMEOUT)
        if lagging:
            raise Inconclusive(
                f"no fault was injected: {', '.join(lagging)} did not replicate; see AVL-DBS-001"
            )

        if isinstance(database, PodDatabase):
            try:
                eventually(
                    database.failover_problem,
                    what=f"{database} can fail over",
                    timeout=MANAGER_TIMEOUT,
                    interval=1.0,
                    accept=not_,
                    describe=str,
                )
            except WaitTimeout as error:
                self.failover_problem = error.last

    def steady(self) -> Observation:
        """Whether writes are as durable as before the fault, and the database can fail over again. A member whose pod
        is ready may not have rejoined yet, or may replicate asynchronously at first."""
        try:
            could_fail_over = self.replication is not None and self.replication.failover
            if (
                could_fail_over
                and isinstance(self.system, PodDatabase)
                and self.system.replication().failover is False
            ):
                return Observation(
                    holds=False, seen=f"{self} cannot fail over, but could before the fault"
                )
            durable = not self.guarded or self.system.is_synchronous()
        except K8shaError as error:
            # A split brain that outlasts the fault does not end by itself. The verdict reports it.
            settled = (
                self.effective is not None and clock.now() - self.effective.hi > SETTLE_TIMEOUT
            )
            permanent = isinstance(error, SplitBrain) and settled and self.overlap() is not None
            return Observation(holds=permanent or None, seen=str(error))

        durability = "as before" if durable else "on only one member, but on two before the fault"
        return Observation(holds=durable, seen=f"{self} stores writes {durability}")

    def overlap(self) -> Overlap | None:
        """Returns how long there were two primaries that did not agree, or None if there never were."""
        if not self.writing.multi_primary:
            return self.writing.overlap()
        if self._isolates_primary and self.effective:
            return self.writing.overlap_of_sides(self.effective)
        return None

    def look(self) -> bool:
        """Whether the database accepts writes again during the fault.

        A frozen primary must also have been sent a write after the failover, because the check evaluates its response
        once it resumes.
        """
        frozen = self.action == faults.FREEZE
        if self.resumed is None and self.inject is not None:
            self.resumed = self.writing.resumed(
                self.inject.hi, elsewhere=frozen, began=self.inject.lo
            )
        return self.resumed is not None and (
            not frozen or self.writing.is_asked(self.resumed.settled)
        )


def run(cluster: ConnectedCluster, cases: Sequence[Case], threshold: TrialThreshold) -> None:
    """Injects the faults concurrently. Each is undone when its database accepts writes again, or at the timeout. Errors
    are stored in the cases, so that the other databases are still evaluated."""
    if not cases:
        return
    with ClusterLock(cluster, "leaders", LOCK_MARGIN + 3 * threshold.within) as lock:
        parallel_map(
            lambda case: _run_case(cluster, case, threshold, lock), cases, workers=len(cases)
        )


def _run_case(
    cluster: ConnectedCluster, case: Case, threshold: TrialThreshold, lock: ClusterLock
) -> None:
    recover_within = max(REJOIN_TIMEOUT, 2 * threshold.within)

    def steady() -> Observation:
        return Observation.all_of([_members_ready(cluster, case), case.steady()])

    try:
        with ExitStack() as fault:
            injected: list[Interval] = []
            experiments = faults.experiments(
                cluster, case.system, case.writing.leader, case.action, recover_within
            )
            for spec, engine in experiments:
                # Only the outermost experiment waits for the database, which cannot be steady during its fault.
                experiment = Experiment(
                    cluster, spec, engine, steady=None if injected else steady, within=lock
                )
                fault.enter_context(experiment.running())
                injected.append(Interval(*experiment.report.injected))

            case.inject = injected[0]
            verified = clock.now()
            if case.action == faults.DRAIN:
                case.inject = Interval(injected[0].lo, verified)  # the evictions follow the cordon

            try:
                _hold(case, threshold, verified)
                _await_recovery(case, verified + threshold.within + ENDPOINT_GRACE)
            finally:
                case.effective = Interval(verified, clock.now())
    except K8shaError as error:
        case.problem = str(error)
        case.error = error if isinstance(error, (Blocked, NotEvaluated)) else None


def _members_ready(cluster: ConnectedCluster, case: Case) -> Observation:
    """Returns whether all members are ready again, which only a drain needs to ask.

    After a drain, the node is steady long before the evicted members are.
    """
    if case.action != faults.DRAIN:
        return Observation(holds=True, seen="")
    pods = {
        pod["metadata"]["name"]: pod
        for pod in cluster.resource("v1", "Pod").list(case.system.namespace)
    }
    ready = sum(name in pods and is_serving(pods[name]) for name in case.system.members())
    return Observation(
        ready >= len(case.writing.members),
        f"{ready} of {len(case.writing.members)} members are ready",
    )


def _hold(case: Case, threshold: TrialThreshold, verified: float) -> None:
    """Waits, with the fault in place, until its result is known. ``verified`` is when its effect was first seen."""
    if case.action not in faults.PARTITIONS:
        wait_at_most(
            case.look,
            goal=f"{case} accepts writes",
            timeout=threshold.within,
            interval=0.2,
            growth=1.0,
        )
        return

    while not partition_is_over(case, threshold, verified, clock.now()):
        clock.pause(0.2)

    database = case.system
    resumed = case.resumed
    replaced = (
        resumed is not None
        and resumed.member != case.writing.leader
        and not case.writing.multi_primary
    )
    if resumed and replaced and isinstance(database, PodDatabase):
        case.services = await_write_services(database, lambda: [resumed.member])


def _await_recovery(case: Case, deadline: float) -> None:
    """Keeps the fault until the writes to the new primary and through each endpoint have recovered, and records the
    endpoints that still fail at the deadline.

    Undoing the fault would repair an endpoint that still waits for the old primary.
    """
    resumed = case.resumed
    if resumed is None or not case.clients_can_write:
        return

    writes = case.writing
    primary = next(member for member in writes.members if member.name == resumed.member)
    driver = TrafficDriver(
        Source(each.name, each.writer.samples, rate=RATE, timeout=TIMEOUT)
        for each in (primary, *map(writes.writes_of, writes.clients))
    )
    timeout = max(deadline - clock.now(), ENDPOINT_GRACE)
    unsteady = {source.name for source in driver.await_steady(timeout, since=resumed.invoked)}

    # On a busy machine, writes can succeed and still be too slow to be steady.
    recently = clock.now() - 2 * TIMEOUT
    case.endpoints_down = [
        client.endpoint.name
        for client in writes.clients
        if client.endpoint.name in unsteady and not client.has_written_since(recently)
    ]


def partition_is_over(case: Case, threshold: TrialThreshold, since: float, now: float) -> bool:
    """Whether a partition that took effect at ``since`` has shown its result. Sets ``case.resumed``.

    It is over soon after another member has taken over and the old primary has responded. Otherwise it lasts longer
    than the database needs to detect a failure: a second primary may still appear, or a hanging one may resume. With
    multi-primary replication the other members write anyway, so that is no takeover.
    """
    detection = case.replication.detection if case.replication else None
    watch_seconds = (
        threshold.within
        if detection is None
        else min(1.5 * detection + 2 * OVERLAP_WATCH, MAX_PARTITION)
    )
    writes = [write for write in case.writing.taken() if write.invoked > since]
    takeover = next((write for write in writes if write.member != case.writing.leader), None)
    recent_write = writes[-1] if writes and now - writes[-1].settled < OVERLAP_WATCH else None
    case.resumed = takeover or recent_write
    if takeover is None:
        return now - since >= (
            watch_seconds if recent_write else max(watch_seconds, threshold.within)
        )

    decided = not case.writing.multi_primary and case.writing.has_responded(takeover.settled)
    return now - takeover.settled >= OVERLAP_WATCH and (decided or now - since >= watch_seconds)
