"""Checks that a database which replicates from another cluster has the passwords of its source."""

from __future__ import annotations

from collections.abc import Mapping
from typing import TYPE_CHECKING

from pytest_k8sha.checks.failover.fleet import readable_clusters
from pytest_k8sha.core.catalogue import permissions
from pytest_k8sha.core.catalogue.declaration import Cause, check
from pytest_k8sha.core.errors import SystemAbsent

if TYPE_CHECKING:
    from pytest_k8sha.core.verdicts.judge import Judge
    from pytest_k8sha.models.fleet.overview import Overview


@check(
    "FLT-DRF-002",
    "A database that replicates from another cluster has the same credentials there",
    severity="high",
    impact="observe",
    why="A replica gets its users from its source, but its Secrets are generated in its own cluster. The difference "
    "may show only when it is promoted.",
    remedy="Copy the passwords from the primary's Secrets to the standby's, and keep them in sync.",
    controls=["SOC2:CC8.1", "ISO-27001:A.8.9", "NIST-800-53r5:CM-6", "DORA:9"],
    clusters=2,
    causes=[
        Cause(
            "replica-credentials-differ",
            "loss",
            "{object} {has|have} other credentials in the standby than in the primary",
        )
    ],
    reads=[*permissions.WORKLOADS, "configmaps"],
    tags=["standby-credentials"],
)
def check_credentials(
    fleet_overview: Overview,
    declared_primaries: Mapping[str, str],
    namespaces: list[str],
    judge: Judge,
) -> None:
    """The check gets only the Secrets of a replica, its source and their clients, and shows no value or
    digest. It names each Secret that the login may not get; the role for the failover suite alone
    may get none. It does not log in to the database.

    - Replicas are the standby clusters of Zalando's operator, the replica clusters of CloudNativePG,
      and PostgreSQL, MySQL, MariaDB and Redis servers that name a source outside their cluster, as
      in `POSTGRES_MASTER_HOST`, `pg_basebackup -h` or `replicaof`.
    - The source is found by its system identifier, the replica's host or archive, and their names.
      `--standby` decides between several. Clusters whose names or labels are those of different
      environments, such as staging, are compared only if one is declared as a standby.
    - A difference is a suggestion if the source is uncertain. It is also one for a database that
      declares no replication, but is in a declared standby or has 0 replicas.
    - A workload in the same namespace is a client if a variable such as `DB_PASSWORD` or
      `DATABASE_URL` has one of the database's passwords in the primary.
    - Certificates, the databases of other operators and those outside the clusters are not compared.
    """
    from pytest_k8sha.checks.failover.replicas.survey import ReplicaSurvey

    names = [status.name for status in readable_clusters(judge, fleet_overview)]
    clusters = {name: cluster for name, cluster in fleet_overview.clusters.items() if name in names}
    judge.add(ReplicaSurvey(clusters, declared_primaries, namespaces).findings())
    if not judge.findings:
        raise SystemAbsent("no database was found that replicates from another cluster")
