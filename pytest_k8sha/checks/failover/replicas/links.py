"""Finds the databases of a standby that replicate those of its primary, whatever their names."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import suppress
from dataclasses import dataclass
from typing import TYPE_CHECKING

from pytest_k8sha.checks.failover.replicas import sources
from pytest_k8sha.checks.failover.replicas.model import REPLICA_READERS
from pytest_k8sha.core.errors import NotEvaluated, RequestError
from pytest_k8sha.models.backups.objects import ClusterObjects

if TYPE_CHECKING:
    from pytest_k8sha.api.cluster import Cluster
    from pytest_k8sha.checks.failover.replicas.model import DeclaredDatabase


@dataclass(frozen=True)
class ReplicaLink:
    """A database of the primary, and one of the standby that follows it, or may do so."""

    source: DeclaredDatabase
    replica: DeclaredDatabase
    is_certain: bool


def between(primary: Cluster, standby: Cluster) -> Iterator[ReplicaLink]:
    """Yields a link for each replica of the standby that has one likely source, which is in the primary."""
    own = list(_databases(standby))
    replicas = [database for database in own if database.is_replica]
    databases = [*_databases(primary), *own] if replicas else []

    for replica in replicas:
        candidates = sources.likeliest(replica, databases)
        if len(candidates) == 1 and candidates[0].cluster == primary.name:
            source = candidates[0]
            yield ReplicaLink(source, replica, sources.evidence(replica, source).is_certain)


def _databases(cluster: Cluster) -> Iterator[DeclaredDatabase]:
    objects = ClusterObjects(cluster)
    for reader in REPLICA_READERS:
        # A database that cannot be read gets no link, so it is still reported as missing.
        with suppress(RequestError, NotEvaluated):
            yield from reader.read(objects)
