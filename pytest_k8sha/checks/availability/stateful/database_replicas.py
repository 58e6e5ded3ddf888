"""Checks the replicas and Services of databases: replication after a restart, read-only mode, and endpoints."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing
from typing import TYPE_CHECKING

from pytest_k8sha.checks.availability.stateful.database_replication import (
    CONTROLS,
    MAX_REPLICATION_LAG,
    delayed_replicas,
)
from pytest_k8sha.core import clock
from pytest_k8sha.core.catalogue.declaration import Cause, check
from pytest_k8sha.core.errors import Inconclusive, K8shaError, WaitTimeout
from pytest_k8sha.core.finding import Subject
from pytest_k8sha.core.model import nonce
from pytest_k8sha.experiments.databases.failover_trial import LOCK_MARGIN, REJOIN_TIMEOUT
from pytest_k8sha.experiments.databases.operators import Database, await_primary, primary_of
from pytest_k8sha.experiments.databases.pod_database import PodDatabase
from pytest_k8sha.experiments.databases.services import services_of
from pytest_k8sha.experiments.faults.engines.pods import PodsEngine
from pytest_k8sha.experiments.faults.experiment import Experiment, NotRecovered
from pytest_k8sha.experiments.faults.faults import pod_fault_spec
from pytest_k8sha.experiments.faults.lock import ClusterLock
from pytest_k8sha.experiments.writes.data_loss.stores import SqlRefused

if TYPE_CHECKING:
    from pytest_k8sha.api.cluster import Cluster
    from pytest_k8sha.core.verdicts.judge import Judge

CATCH_UP_TIMEOUT = 45.0
"""Seconds for a restarted replica to receive a new write after its pod is ready."""

ATTACH_TIMEOUT = 90.0
"""Seconds for an operator to make a replica of a server that has started as a primary."""


@check(
    "AVL-DBS-005",
    "A replica of a database replicates again after its pod is restarted",
    severity="high",
    impact="disrupt",
    why="Replication that was started by hand, or only at the first start, ends with the next restart of the pod.",
    remedy="Configure replication so that it starts with the server, and keep enough log for a replica to catch up.",
    controls=CONTROLS,
    requires=["nodes:real"],
    causes=[
        Cause(
            "database-replica-not-restarted",
            "maintenance",
            "{object} {stops|stop} replicating when a replica restarts",
        )
    ],
)
def check_restarted_replica(cluster: Cluster, databases: list[Database], judge: Judge) -> None:
    """The check deletes a replica's pod. A pod that starts as a primary must be a replica within 90 s."""
    with (
        ClusterLock(cluster, "replicas", LOCK_MARGIN) as lock,
        ThreadPoolExecutor(len(databases) or 1) as pool,
    ):

        def restart(database: Database) -> None:
            _restart_replica(cluster, database, judge, lock)

        list(pool.map(restart, databases))  # reading the results raises the threads' errors


def _restart_replica(cluster: Cluster, database: Database, judge: Judge, lock: ClusterLock) -> None:
    """Deletes the pod of one replica, and checks that every replica receives a new write afterwards."""
    try:
        members = set(database.members())
        delayed = delayed_replicas(database)
        replicas = sorted(members - {primary_of(database), *delayed})
        if not replicas:
            judge.skipped(
                database, "its replicas are delayed on purpose" if delayed else "it has no replica"
            )
            return

        replica = replicas[-1]
        lagging = database.lagging(MAX_REPLICATION_LAG)
        if lagging:
            raise Inconclusive(
                f"{', '.join(lagging)} did not replicate before the restart; see AVL-DBS-001"
            )

        namespaces = [database.namespace]
        spec = pod_fault_spec(
            "restart-replica", "delete", namespaces, [replica], recover_within=REJOIN_TIMEOUT
        )
        started = clock.now()
        try:
            Experiment(cluster, spec, PodsEngine(cluster), within=lock).run()
        except NotRecovered:
            lagging = {replica: f"its pod was not ready within {REJOIN_TIMEOUT:g} s"}
        else:
            lagging = _lagging_after_restart(database, replica, len(members))
    except K8shaError as error:
        judge.inconclusive(database, str(error))
        return

    problems = "; ".join(f"{member}: {problem}" for member, problem in lagging.items())
    outcome = problems or f"it had a new write after {clock.now() - started:.0f} s"
    observation = f"{replica} was restarted; {outcome}"
    judge.that(
        not lagging,
        database,
        seen=observation,
        code="replication-not-restarted",
        namespace=database.namespace,
    )


def _lagging_after_restart(database: Database, replica: str, members: int) -> dict[str, str]:
    """Returns the problem of each member that does not replicate. ``members`` is their number before the restart."""
    try:
        await_primary(database, ATTACH_TIMEOUT)
    except WaitTimeout:
        if replica not in (primaries := database.primaries()):
            raise
        if len(primaries) > 1:
            return {
                replica: f"it is still a second primary {ATTACH_TIMEOUT:g} s after its pod was ready"
            }

    if len(database.members()) < members:
        raise Inconclusive(
            f"{replica} was restarted, and no new pod is known as a member in its place"
        )

    return dict(database.lagging(CATCH_UP_TIMEOUT))


@check(
    "AVL-DBS-006",
    "The replicas of a database refuse writes",
    severity="high",
    impact="disrupt",
    why="A write that reaches a replica exists nowhere else, and may stop replication.",
    remedy="Make every replica read-only, also for administrators.",
    controls=CONTROLS,
    requires=["nodes:real"],
    causes=[
        Cause(
            "database-replica-writable", "loss", "{object} {has|have} a replica that accepts writes"
        )
    ],
    tags=["not-for-every-database"],
)
def check_read_only_replicas(databases: list[Database], judge: Judge) -> None:
    """The check tries to write to each replica, which must refuse.

    Nothing is written to a replica that reports that it would accept a write. The check then fails,
    and the failover experiments are inconclusive.
    """
    _judge_each_database(judge, databases, _judge_read_only)


def _judge_read_only(judge: Judge, database: PodDatabase) -> None:
    """Checks that each replica refuses a write.

    Sends no write to a replica that says it would accept one, because that would make it diverge.
    """
    statuses, errors = database.statuses()
    for member, error in errors.items():
        judge.inconclusive(Subject(f"{database}: {member}", database), error)

    replicas = {member: status for member, status in statuses.items() if not status.primary}
    if not statuses and not errors:
        raise Inconclusive("no pod runs its server")
    if not replicas:
        if not errors:
            judge.skipped(database, "every member is a primary")
        return

    table = nonce("k8sha").replace("-", "_")
    with database.temporary_tables([table]):
        for member, status in replicas.items():
            subject = Subject(f"{database}: {member}", database)
            problem = status.writable_replica
            if member in database.delayed and not problem:
                judge.skipped(
                    subject, "it is delayed on purpose, so it does not have the test table yet"
                )
                continue

            try:
                if not problem and not _refuses_write(database, member, table):
                    problem = "it acknowledged a write"
            except K8shaError as error:
                judge.inconclusive(subject, str(error))
            else:
                judge.that(
                    not problem,
                    subject,
                    seen=problem or "it refused a write",
                    code="replica-writable",
                )


def _refuses_write(database: PodDatabase, member: str, table: str) -> bool:
    """Returns whether the member refuses a write to the table, and the table stays empty.

    The reads before and after show that neither a missing table nor a lost connection caused the
    refusal.
    """
    with closing(database.session(member)) as session:
        session.read(table)
        try:
            session.write(table, 0, b"k8sha")
        except SqlRefused:
            return not session.read(table)
    return False


@check(
    "AVL-DBS-007",
    "A database's Service for writes leads to its primary, and its Service for reads leads to its replicas",
    severity="high",
    impact="disrupt",
    why="A Service that selects a role label which nothing sets has no endpoints, although every pod is ready.",
    remedy="Let the failover mechanism label each pod with its role, and select that label.",
    controls=CONTROLS,
    requires=["nodes:real"],
    causes=[
        Cause(
            "database-service-wrong-member",
            "broken",
            "{object} {has|have} a Service that does not lead to the right members",
        )
    ],
    tags=["not-for-every-database"],
)
def check_services(databases: list[Database], judge: Judge) -> None:
    """The check covers each Service for the database's port whose role is known in one of these ways:

    - It selects a role, such as `role: primary` or `isMaster: "true"`.
    - It has a role label, such as `spilo-role: master` of Zalando's operator.
    - It has no selector, and its Endpoints hold Patroni's leader lock, like `NAME-ha` of Crunchy's
      operator.
    - It has a suffix such as `-rw`, `-primary` or `-read`.

    An endpoint that is the cluster IP of another Service stands for that Service's endpoints. A
    Service may lead to several shards, and is checked for each. In a sharded database a label that
    only names a StatefulSet, such as OpsTree's `role: leader`, does not count as a role.
    """
    _judge_each_database(judge, databases, _judge_services)


def _judge_services(judge: Judge, database: PodDatabase) -> None:
    """Checks that each Service with a known role leads to the members that have that role."""
    await_primary(database)
    statuses, errors = database.statuses()
    primaries = [member for member, status in statuses.items() if status.primary]
    services = services_of(database)
    if not services:
        judge.skipped(database, "no Service leads to its port")

    for service in services:
        subject = Subject(f"{database}: Service {service.name}", database)
        if not service.role:
            judge.skipped(
                subject,
                "its selector, labels and name do not say whether it is for writes or for reads",
            )
        elif unknown := set(service.endpoints) & set(errors):
            judge.inconclusive(subject, errors[min(unknown)])
        else:
            problem = service.problem(primaries, statuses)
            endpoints = ", ".join(service.endpoints) or "no replica"
            observation = problem or f"this {service.role} Service leads to {endpoints}"
            judge.that(not problem, subject, seen=observation, code="service-wrong-member")


def _judge_each_database(
    judge: Judge, databases: Sequence[Database], evaluate: Callable[[Judge, PodDatabase], None]
) -> None:
    for database in databases:
        if not isinstance(database, PodDatabase):
            judge.skipped(database, "its plugin does not report the status of each member")
            continue
        try:
            evaluate(judge.within(database.namespace), database)
        except K8shaError as error:
            judge.inconclusive(database, str(error))
