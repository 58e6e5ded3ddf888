"""Checks the replication of databases, without injecting a fault."""

from __future__ import annotations

from collections.abc import Collection, Iterable
from typing import TYPE_CHECKING

from pytest_k8sha.core.catalogue.declaration import Cause, check
from pytest_k8sha.core.errors import K8shaError, NotEvaluated, WaitTimeout
from pytest_k8sha.core.wait import eventually
from pytest_k8sha.experiments.databases import discovery, operators
from pytest_k8sha.experiments.databases.pod_database import PodDatabase

if TYPE_CHECKING:
    from pytest_k8sha.api.cluster import Cluster
    from pytest_k8sha.core.verdicts.judge import Judge
    from pytest_k8sha.experiments.databases.named import NamedDatabase
    from pytest_k8sha.experiments.databases.operators import Database

CONTROLS = ("SOC2:A1.2", "ISO-27001:A.8.14", "NIST-800-53r5:CP-2", "NIST-800-53r5:SI-13", "DORA:7")

MAX_REPLICATION_LAG = 10.0
"""Seconds within which a replica must receive a write. A failover either loses the lag or waits for it."""


def found(
    cluster: Cluster,
    namespaces: Collection[str] = (),
    plugins: Iterable[operators.DatabaseOperator] = (),
    entries: Iterable[NamedDatabase] = (),
) -> list[Database]:
    """Returns the databases of the plan's ``entries``, and those that discovery and ``plugins`` find. Raises
    `NotEvaluated` if there is none, with what was searched for."""
    plugins = list(plugins)
    databases = operators.discover(cluster, namespaces, entries, plugins)
    if not databases:
        where = (
            f"in {', '.join(sorted(namespaces))}" if namespaces else f"on cluster {cluster.name}"
        )
        selectors = [
            f"{operator.engine}: pods with {operator.selector}"
            for operator in operators.registered(plugins)
        ]
        problem = f"no database was found {where}; looked for {'; '.join([*selectors, *discovery.describe()])}"
        raise NotEvaluated(problem, remedy="name it under `databases` in the restore plan")
    return databases


@check(
    "AVL-DBS-001",
    "Every database has a replica, and each replica receives the leader's writes in time",
    severity="critical",
    impact="disrupt",
    why="A replica that stopped replicating looks healthy until it takes over with old data.",
    remedy="Run two or more members, and monitor replication by the data that arrives, not by the configuration.",
    controls=CONTROLS,
    requires=["nodes:real"],
    causes=[Cause("database-not-replicated")],
    tags=["assumed-by-rehearsals", "database-replica", "replication"],
)
def check_replication(databases: list[Database], judge: Judge) -> None:
    """k8sha lists the processes of each container whose image, command or port suggests a database,
    and asks the server for its role. Servers belong to one database if they have the same
    controller or replicate from each other. Each shard is a database of its own. Sentinels,
    arbiters, witnesses of repmgr (`REPMGR_NODE_TYPE=witness`) and the monitor of pg_auto_failover
    hold no data, and are not members.

    Statements run with the client in the server's container, so credentials never leave it. The
    variables of the official and Bitnami images and of common operators are read, also in their
    `_FILE` form. For Redis and Valkey, so is `requirepass` in the configuration file that the
    container's command names, or else in a `*.conf` file of the usual folders or of a volume. If no
    login works, the checks are inconclusive and name the pod. With MongoDB's own operator the last
    resort is the key file, which logs in as `__system`.

    The database must have one primary, and each replica must have a new write within 10 s. A
    replica that is configured to apply writes late only has to be connected, and does not count as
    a replica. A single Redis without persistence counts as a cache and is skipped, unless the
    restore plan names it.

    The test data is in tables of the database `postgres` for PostgreSQL, in schemas for MySQL, in
    collections for MongoDB, and in keys for Redis.

    In `cluster.check_databases`, no fault is injected if this check finds no database with a
    primary and its replicas.
    """
    for database in databases:
        try:
            if isinstance(database, PodDatabase) and (reason := database.exemption()):
                judge.skipped(database, reason)
                continue
            split_brain = _describe_split_brain(database)
            problems = {} if split_brain else database.lagging(MAX_REPLICATION_LAG)
            delayed = delayed_replicas(database)
            # All members except the leader and the delayed replicas.
            replicas = 0 if split_brain else len(database.members()) - 1 - len(delayed)
        except K8shaError as error:
            judge.inconclusive(database, str(error))
            continue

        if split_brain:
            judge.failed(
                database,
                seen=split_brain,
                rule="one member accepts writes, and the others replicate from it",
                remedy="stop one of them, and save the data that only it has; servers do not replicate just because "
                "they are pods of the same StatefulSet",
                code="split-brain",
            )
            continue

        lagging = [f"{member}: {problem or 'it lags'}" for member, problem in problems.items()]
        alone = "every replica is delayed" if delayed else "its leader is its only member"
        notes = [f"{replicas} replicas received the leader's write" if replicas else alone]
        notes += [f"{member} is delayed on purpose, and reports no problem" for member in delayed]
        judge.that(
            replicas > 0 and not lagging,
            database,
            seen="; ".join(lagging or notes),
            rule=f"there is a replica, and each has the leader's writes within {MAX_REPLICATION_LAG:g} s",
            remedy="run two members or more; the log of a replica shows why it does not replicate: a lost slot, a "
            "full disk, or paused replay",
            code="replication-lag" if replicas else "no-replica",
        )


def delayed_replicas(database: Database) -> list[str]:
    """Returns the replicas that are configured to apply writes late, so that no test write can be seen on them."""
    if not isinstance(database, PodDatabase):
        return []
    return sorted(database.delayed)


def _describe_split_brain(database: Database) -> str:
    """Names the members that stay leaders for longer than a failover takes. Empty if there is one leader."""

    def leader() -> str:
        try:
            return operators.primary_of(database)
        except operators.SplitBrain as error:
            raise AssertionError(str(error)) from error  # may be a failover in progress

    try:
        eventually(
            leader, what=f"{database} has one leader", timeout=MAX_REPLICATION_LAG, interval=0.5
        )
    except WaitTimeout as error:
        return error.last
    return ""
