"""Decides which databases of a fleet are compared with which, and names those that are left out."""

from __future__ import annotations

from collections.abc import Collection, Iterator, Mapping
from functools import cache
from typing import TYPE_CHECKING

from pytest_k8sha.checks.failover import standbys
from pytest_k8sha.checks.failover.replicas import sources
from pytest_k8sha.checks.failover.replicas.model import REPLICA_READERS
from pytest_k8sha.checks.failover.replicas.passwords import PasswordComparison, SecretValues
from pytest_k8sha.core.errors import ApiError, RequestError
from pytest_k8sha.core.finding import Finding
from pytest_k8sha.core.kubernetes.objects import labels_of
from pytest_k8sha.core.model import ObjectRef
from pytest_k8sha.core.text import listed
from pytest_k8sha.models.backups.objects import ClusterObjects
from pytest_k8sha.models.workloads import inventory
from pytest_k8sha.models.workloads.inventory import is_judged

if TYPE_CHECKING:
    from pytest_k8sha.checks.failover.replicas.model import DeclaredDatabase
    from pytest_k8sha.clusters.cluster import ConnectedCluster


class ReplicaSurvey:
    """``primaries`` has the primary of each declared standby. Without ``namespaces``, all are judged."""

    def __init__(
        self,
        clusters: Mapping[str, ConnectedCluster],
        primaries: Mapping[str, str],
        namespaces: Collection[str] = (),
    ) -> None:
        self._clusters = clusters
        self._primaries = primaries
        self._namespaces = namespaces
        self._secrets = SecretValues(clusters)
        self._databases: list[DeclaredDatabase] = []
        self._pairs = cache(self._pair)
        self._environments = cache(self._read_environments)

    def findings(self) -> Iterator[Finding]:
        for cluster in self._clusters.values():
            yield from self._read(cluster)

        for database in self._databases:
            if not is_judged(database.namespace, self._namespaces):
                continue
            if database.is_replica:
                yield from self._of_replica(database)
            elif not database.source:
                yield from self._of_possible_copy(database)

    def _read(self, cluster: ConnectedCluster) -> Iterator[Finding]:
        """Adds the databases of a cluster, and yields a finding for those that cannot be read."""
        objects = ClusterObjects(cluster)
        found: list[DeclaredDatabase] = []
        for reader in REPLICA_READERS:
            try:
                found += reader.read(objects)
            except RequestError as error:
                is_forbidden = isinstance(error, ApiError) and error.status == 403
                create = Finding.skipped if is_forbidden else Finding.inconclusive
                subject = ObjectRef.for_name(f"databases of {reader.name} in {cluster.name}")
                yield create(subject, f"they were not compared: {error}")

        # An operator's object stands for its StatefulSet, which has the same name.
        managed = {(each.namespace, each.name) for each in found if not _is_workload(each)}
        for database in found:
            if not _is_workload(database) or (database.namespace, database.name) not in managed:
                self._databases.append(database)

    def _of_replica(self, replica: DeclaredDatabase) -> Iterator[Finding]:
        eligible = (each for each in self._databases if self._may_follow(replica, each))
        candidates = sources.likeliest(replica, eligible)
        primary = self._primaries.get(replica.cluster)
        candidates = [each for each in candidates if each.cluster == primary] or candidates

        if not candidates:
            reason = "its source was not found in a cluster of the same environment; add that, or use --standby"
        elif len(candidates) > 1:
            reason = (
                f"its source may be any of {listed(candidates)}; name its cluster with --standby"
            )
        elif candidates[0].cluster == replica.cluster:
            reason = "its source seems to be in its own cluster"
        else:
            is_certain = sources.evidence(replica, candidates[0]).is_certain
            doubt = "" if is_certain else "it may replicate another database"
            yield from self._compare(replica, candidates[0], doubt)
            return

        yield Finding.skipped(str(replica), reason, about=replica.obj)

    def _of_possible_copy(self, database: DeclaredDatabase) -> Iterator[Finding]:
        """Compares a database of a standby that may get its data by other means, such as replicated volumes."""
        for other in self._databases:
            is_counterpart = _identity(other) == _identity(database) and other is not database
            if is_counterpart and not other.is_replica and self._stands_by(database, other):
                doubt = "it declares no replication, and may have data of its own"
                yield from self._compare(database, other, doubt)

    def _stands_by(self, database: DeclaredDatabase, other: DeclaredDatabase) -> bool:
        if database.cluster in self._primaries:
            return self._primaries[database.cluster] == other.cluster
        if database.obj["spec"].get("replicas") != 0:
            return False

        pairs = self._pairs(other.cluster, database.cluster, is_declared=False)
        place = (database.namespace, database.name)
        return any((pair.standby.namespace, pair.standby.name) == place for pair in pairs)

    def _compare(
        self, replica: DeclaredDatabase, source: DeclaredDatabase, doubt: str
    ) -> Iterator[Finding]:
        comparison = PasswordComparison(self._secrets, replica, source, doubt)
        findings = list(comparison.of_accounts())
        if replica.is_replica and not findings:
            reason = "no Secret with its passwords was found"
            yield Finding.skipped(str(replica), reason, about=replica.obj)
        yield from findings

        servers = {(each.namespace, each.name) for each in self._databases if _is_workload(each)}
        for pair in self._pairs(source.cluster, replica.cluster, is_declared=True):
            client = pair.standby
            is_neighbour = client.namespace == replica.namespace == source.namespace
            if is_neighbour and (client.namespace, client.name) not in servers:
                yield from comparison.of_client(pair.primary.obj, client.obj)

    def _may_follow(self, replica: DeclaredDatabase, candidate: DeclaredDatabase) -> bool:
        if candidate.cluster in {replica.cluster, self._primaries.get(replica.cluster)}:
            return True
        return self._environments(replica) == self._environments(candidate)

    def _read_environments(self, database: DeclaredDatabase) -> set[str]:
        workloads = inventory.read(self._clusters[database.cluster])
        labels = labels_of(database.obj)
        return standbys.environments(database.cluster, workloads, database.namespace, labels)

    def _pair(
        self, primary: str, standby: str, *, is_declared: bool
    ) -> list[standbys.WorkloadPair]:
        of_primary = inventory.read(self._clusters[primary])
        of_standby = inventory.read(self._clusters[standby])
        return standbys.pair(
            primary, of_primary, standby, of_standby, is_declared=is_declared
        ).pairs


def _is_workload(database: DeclaredDatabase) -> bool:
    return database.obj["kind"] in {"StatefulSet", "Deployment"}


def _identity(database: DeclaredDatabase) -> tuple[str, str, str]:
    return database.family, database.namespace, database.name
