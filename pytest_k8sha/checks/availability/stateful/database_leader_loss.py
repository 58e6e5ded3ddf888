"""Kills, freezes, drains or partitions the primary of each database during writes. Measures the write outage, looks for
a second primary, and verifies the acknowledged writes."""

from __future__ import annotations

from collections import Counter
from collections.abc import Sequence
from contextlib import ExitStack, suppress
from pathlib import Path
from typing import TYPE_CHECKING

from pytest_k8sha.checks.availability.control_sets import RECOVERY
from pytest_k8sha.core import clock
from pytest_k8sha.core.catalogue.declaration import Cause, check
from pytest_k8sha.core.catalogue.tags import FaultTrial
from pytest_k8sha.core.errors import K8shaError, WaitTimeout
from pytest_k8sha.core.finding import Subject
from pytest_k8sha.experiments.databases import failover_trial, faults
from pytest_k8sha.experiments.databases.concurrent_writes import ConcurrentWrites
from pytest_k8sha.experiments.databases.database import database_ref
from pytest_k8sha.experiments.databases.failover_trial import RESPONSE_TIMEOUT, Case
from pytest_k8sha.experiments.databases.failover_verdict import judge_case
from pytest_k8sha.experiments.databases.pod_database import PodDatabase
from pytest_k8sha.experiments.faults.engines.containers import container_killer_of
from pytest_k8sha.experiments.faults.network.filters import partitioner_of

if TYPE_CHECKING:
    from pytest_k8sha.api.cluster import Cluster
    from pytest_k8sha.core.verdicts.judge import Judge
    from pytest_k8sha.experiments.databases.operators import Database
    from pytest_k8sha.experiments.probes.traffic_thresholds import Thresholds, TrialThreshold


_FENCING = "Replicate synchronously, or make a primary stop accepting writes before another one can be promoted."


@check(
    "AVL-DBS-002",
    "When the primary of a database is killed, writes resume in time, and no acknowledged write is lost",
    severity="critical",
    impact="disrupt",
    why="Nodes fail without warning, and data that a customer was told is saved must still be there.",
    remedy="Keep data on claims, run a replica, and let a monitored operator promote it.",
    controls=RECOVERY,
    requires=["nodes:real"],
    causes=[Cause("database-failover-fails")],
    tags=["real-loss", "database-replica"],
    trial=FaultTrial("pod", "databases"),
)
def check_killed_leader(
    cluster: Cluster,
    databases: list[Database],
    thresholds: Thresholds,
    private_folder: Path,
    judge: Judge,
) -> None:
    """The check kills all processes of the primary's container. The following also applies to the
    other faults of a primary, AVL-DBS-003 and AVL-DBS-008 to AVL-DBS-011.

    No fault is injected unless the database has one primary, and each replica receives a write
    within 45 s. A database without automatic failover is reported at once, and only the kill is
    injected. That applies if the server has no failover of its own, no operator owns it, and no pod
    or ConfigMap of its namespace mentions a failover tool.

    During the fault, a client writes through each of these endpoints, and reads its table after
    each write:

    - A Service for writes. With multi-primary replication, that is a Service that leads to several
      members.
    - A pool or proxy in the database's namespace. That is a Service whose pods run PgBouncer,
      PgCat, Pgpool, Odyssey, ProxySQL, MaxScale, MySQL Router or HAProxy, and name the database or
      one of its Services in their labels, variables, arguments or ConfigMaps. Its port is the
      database's, or 5000, 6432, 6033 or 6446.
    - The Sentinels that monitor the primary. The client asks them again after each error.

    The fault lasts until every client writes again, or until 30 s after both the time limit and the
    failover. An endpoint that accepts no write before the fault is listed as skipped. If the
    restore plan names it under `endpoints`, the result is inconclusive.

    The clients run in a replica's container, with its credentials. If PostgreSQL rejects those over
    the network, as it does under most operators, the experiment creates a role that is granted only
    its own table, expires after two hours, and is dropped with the table. A pool must route the
    database `postgres`. If their own replica is promoted, the network must let a pod reach itself
    through a Service.

    Every member gets four writes a second, each with its own ledger. A partitioned primary gets
    them too, as it would from the clients on its side. A failover is *safe* if:

    - the longest write outage is within the time limit of the `leader` experiment, also through
      each endpoint;
    - no member acknowledged a write after another had taken over. With multi-primary replication,
      only one side of a partition may acknowledge writes;
    - every acknowledged write is still there, or the loss is within the database's `rpo` in the
      restore plan;
    - the Services for writes lead only to the new primary within 30 s, both during a partition and
      after the fault;
    - no read has an anomaly that the set-up rules out.

    The terminal shows the measured outages, and the report lists all figures under *Tables*.

    A client keeps its connection until it is closed or a request takes more than 5 s. It therefore
    fails with `connected-to-replica` behind a plain Service of Patroni, if the primary loses the
    API server.

    Another client reads all test tables from the original primary, with the default consistency,
    for as long as that server calls itself the primary. The check counts these anomalies:

    - `stale-read`: a read lacks what another client had already written or read, as on a primary
      that was replaced.
    - `value-vanished`: a value was read, and is gone after the failover. Galera, Group Replication,
      and MongoDB with the default read concern `majority` promise to prevent it.
    - `own-write-missing`: a client does not read what it has written. Synchronous PostgreSQL
      promises to prevent it, unless the client uses a proxy, which may send reads to replicas.
    - `impossible-read`: a read has a value that was refused, or two reads disagree on the order of
      the writes.

    An anomaly fails the check if the set-up promises to prevent it, or the plan lists it under
    `prevents`. The project's tests compare these verdicts with those of the linearizability checker
    Porcupine.

    The experiments have these limits:

    - Writes use the server's default durability, so an application's own write concern or
      `synchronous_commit` is not tested.
    - MongoDB and Redis Cluster get no client that follows the primary, so only the outage of their
      members is measured. Pools in front of a sharded database are not discovered.
    - Of the proxies, only PgBouncer and HAProxy are tested. The timeouts and retries of your own
      driver may differ.
    - Logical replication and standby clusters of PostgreSQL are not supported.
    - A kill leaves the node's page cache intact, so it does not show what a power loss would lose.
    - The project's tests use images built from packages, not the official or Bitnami images.
    """
    lose(cluster, judge, databases, thresholds["leader"], private_folder, action=faults.KILL)


@check(
    "AVL-DBS-003",
    "When the primary of a database hangs, another member takes over in time, and the old primary acknowledges no "
    "more writes",
    severity="critical",
    impact="disrupt",
    why="After a frozen host, a full disk or a paused machine the old primary does not know that it was replaced. The "
    "writes that it acknowledges then are discarded.",
    remedy="Fence the old primary before a replica is promoted, or replicate synchronously. Synchronous replication "
    "needs two standbys first: with one, writes stop while it is down.",
    controls=RECOVERY,
    requires=["nodes:real", "faults:containers"],
    causes=[Cause("database-failover-fails")],
    tags=["assumed-by-rehearsals", "database-replica"],
)
def check_frozen_leader(
    cluster: Cluster,
    databases: list[Database],
    thresholds: Thresholds,
    private_folder: Path,
    judge: Judge,
) -> None:
    """The check freezes the processes of the primary's container until another member has taken over.
    A liveness probe may restart a frozen primary before it is resumed.
    """
    lose(cluster, judge, databases, thresholds["leader"], private_folder, action=faults.FREEZE)


@check(
    "AVL-DBS-008",
    "When the node of a database's primary is drained, writes resume in time, and no acknowledged write is lost",
    severity="high",
    impact="disrupt",
    why="Every upgrade drains each node, and with it the primary.",
    remedy="Spread the members over nodes, allow one eviction at a time, and switch over before the primary stops.",
    controls=RECOVERY,
    requires=["nodes:real"],
    causes=[Cause("database-failover-fails")],
    tags=["database-replica"],
)
def check_drained_primary(
    cluster: Cluster,
    databases: list[Database],
    thresholds: Thresholds,
    private_folder: Path,
    judge: Judge,
) -> None:
    """The check cordons the primary's node, and evicts the database's pods from it."""
    lose(cluster, judge, databases, thresholds["leader"], private_folder, action=faults.DRAIN)


@check(
    "AVL-DBS-009",
    "When a database's primary is partitioned from its replicas, there is never a second primary, no acknowledged "
    "write is lost, and writes resume in time",
    severity="critical",
    impact="disrupt",
    why="The replicas elect a new primary while clients still write to the old one. Those writes are discarded.",
    remedy=_FENCING,
    controls=RECOVERY,
    requires=["nodes:real"],
    causes=[Cause("database-failover-fails")],
    tags=["database-replica"],
)
def check_partition_from_replicas(
    cluster: Cluster,
    databases: list[Database],
    thresholds: Thresholds,
    private_folder: Path,
    judge: Judge,
) -> None:
    """The primary is partitioned from the other members, sentinels and arbiters. The database must
    fail over safely, or the primary must keep accepting writes alone.

    - A synchronous primary that stops writing while it is cut off loses nothing, but fails the
      outage limit if no other member takes over.
    - A partition in which no member takes over is inconclusive if a sentinel, witness or failover
      tool was not ready, or if the database is Redis or Valkey, whose replicas should have taken
      over.
    - The clients are on the replicas' side. If the primary stays, their outage is not evaluated.
    - A Galera cluster that has split into equal sides of two or more members fails with missing
      writes, not with two primaries.
    """
    lose(
        cluster, judge, databases, thresholds["leader"], private_folder, action=faults.FROM_REPLICAS
    )


@check(
    "AVL-DBS-010",
    "When a database's primary is partitioned from the API server, there is never a second primary, no acknowledged "
    "write is lost, and writes resume in time",
    severity="critical",
    impact="disrupt",
    why="A primary that holds its lock in Kubernetes loses the lock, and may not notice that a replica has taken it.",
    remedy=_FENCING,
    controls=RECOVERY,
    requires=["nodes:real"],
    causes=[Cause("database-failover-fails")],
    tags=["database-replica"],
)
def check_partition_from_api(
    cluster: Cluster,
    databases: list[Database],
    thresholds: Thresholds,
    private_folder: Path,
    judge: Judge,
) -> None:
    lose(cluster, judge, databases, thresholds["leader"], private_folder, action=faults.FROM_API)


@check(
    "AVL-DBS-011",
    "When a database's primary is partitioned from its replicas and the API server, there is never a second primary, "
    "no acknowledged write is lost, and writes resume in time",
    severity="critical",
    impact="disrupt",
    why="An isolated primary cannot be told to step down, and the clients on its side still write to it.",
    remedy=_FENCING,
    controls=RECOVERY,
    requires=["nodes:real"],
    causes=[Cause("database-failover-fails")],
    tags=["database-replica"],
)
def check_isolated_primary(
    cluster: Cluster,
    databases: list[Database],
    thresholds: Thresholds,
    private_folder: Path,
    judge: Judge,
) -> None:
    """If an operator manages the database, the experiment is repeated with the primary's node cut off
    from the API server, and the primary cut off from all pods of other nodes, including the
    operator.
    """
    lose(cluster, judge, databases, thresholds["leader"], private_folder, action=faults.FROM_BOTH)
    # An operator relies on the kubelet's reports, so it may fail over only when the node is partitioned too.
    operated = [
        database
        for database in databases
        if isinstance(database, PodDatabase) and database.has_operator()
    ]
    lose(cluster, judge, operated, thresholds["leader"], private_folder, action=faults.WITH_NODE)


def lose(
    cluster: Cluster,
    judge: Judge,
    systems: Sequence[Database],
    threshold: TrialThreshold,
    folder: Path,
    *,
    action: str,
) -> None:
    """Injects a fault of `pytest_k8sha.experiments.databases.faults` into the primary of each database, and
    evaluates each database separately. ``folder`` must be private.

    Faults in pods are injected concurrently. Faults in nodes, and those in shards that may vote for each other, are
    injected one after the other.
    """
    if action in faults.PARTITIONS:
        partitioner_of(cluster)  # raises `NotEvaluated` before anything is written
    elif action == faults.KILL:
        container_killer_of(cluster)

    databases = list(systems)
    for database in databases:
        if isinstance(database, PodDatabase) and database.in_plan:
            judge.require(Subject(database, database_ref(database)))

    for batch in _batches(databases, action):
        _run_batch(cluster, judge, batch, threshold, folder, action)


def _batches(databases: Sequence[Database], action: str) -> list[list[Database]]:
    """Groups the databases that can get the fault at the same time."""
    if action in {faults.DRAIN, faults.WITH_NODE}:
        return [[database] for database in databases]

    batches: dict[int, list[Database]] = {}
    shards: Counter[str] = Counter()
    for database in databases:
        turn = 0
        # The shards of one namespace may vote for each other, so each gets its own turn.
        if isinstance(database, PodDatabase) and database.shard:
            turn = shards[database.namespace]
            shards[database.namespace] += 1
        batches.setdefault(turn, []).append(database)
    return list(batches.values())


def _run_batch(
    cluster: Cluster,
    judge: Judge,
    databases: Sequence[Database],
    threshold: TrialThreshold,
    folder: Path,
    action: str,
) -> None:
    """Starts writes to each database, injects the fault into all their primaries, and judges each database.

    The writers stop before the databases are judged, and the test tables are dropped last.
    """
    with ExitStack() as cleanups:
        cases: list[Case] = []
        with ExitStack() as writers:
            for database in databases:
                writes = ConcurrentWrites(database, folder, as_application=True)
                cleanups.callback(_drop_tables, writes)
                try:
                    case = _prepare_case(judge, database, writes, action)
                    if case:
                        case.await_replicas()
                        writers.enter_context(writes)
                        cases.append(case)
                except K8shaError as error:
                    judge.inconclusive(database, str(error))

            for case in cases:
                try:
                    case.writing.await_control(RESPONSE_TIMEOUT)
                except WaitTimeout as error:
                    case.problem = str(error)

            failover_trial.run(cluster, [case for case in cases if not case.problem], threshold)
            fault_ended = clock.now()
            for case in cases:
                if case.inject is not None:
                    case.writing.await_answers(fault_ended, RESPONSE_TIMEOUT, case.endpoints_down)

        for case in cases:
            judge_case(judge, case, threshold)


def _prepare_case(
    judge: Judge, database: Database, writes: ConcurrentWrites, action: str
) -> Case | None:
    """Returns the experiment for one database, or None after reporting why it gets no fault.

    A cache gets no fault. A database without automatic failover gets only the kill, because the
    kubelet then restarts the primary.
    """
    if not isinstance(database, PodDatabase):
        return Case(database, writes, action, database.is_synchronous())

    exemption = database.exemption()
    if exemption:
        judge.skipped(database, exemption)
        return None

    replication = database.replication()
    case = Case(database, writes, action, replication.synchronous, replication=replication)
    if action == faults.KILL or (replication.failover is not False and len(database.members()) > 1):
        return case

    reason = (
        "nothing promotes a replica"
        if len(database.members()) > 1
        else "its primary is its only member"
    )
    judge.failed(
        database,
        seen=f"it has no automatic failover: {reason}, so writes stop until the primary is back; no fault was injected",
        rule="another member takes over when the primary is lost",
        remedy=f"{case.remedies.outage}; if something does already, set `failover: true` for this database under "
        "`databases` in the restore plan",
        code="no-failover",
        namespace=database.namespace,
    )
    return None


def _drop_tables(writes: ConcurrentWrites) -> None:
    # The journal entry remains, so this is retried at the end of the run.
    with suppress(K8shaError):
        writes.drop_tables()
