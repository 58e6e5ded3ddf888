"""Finds the database that a replica follows. Its declaration names a host or an archive, but never a cluster."""

from __future__ import annotations

import re
from collections.abc import Iterable
from typing import TYPE_CHECKING, NamedTuple

if TYPE_CHECKING:
    from pytest_k8sha.checks.failover.replicas.model import DeclaredDatabase


class SourceEvidence(NamedTuple):
    """What speaks for a database as the source of a replica, with the strongest sign first."""

    has_same_id: bool
    is_named: bool
    has_same_namespace: bool
    is_cluster_named: bool
    is_named_in_own_cluster: bool
    has_same_name: bool

    @property
    def is_possible(self) -> bool:
        return self.has_same_id or self.is_named or self.has_same_namespace or self.has_same_name

    @property
    def is_certain(self) -> bool:
        # A name alone is not enough, since many databases are called "postgres".
        has_name = self.is_named or self.has_same_name
        return self.has_same_id or (has_name and self.has_same_namespace)


def evidence(replica: DeclaredDatabase, candidate: DeclaredDatabase) -> SourceEvidence:
    def mentions(name: str) -> bool:
        pattern = rf"(?<![\w-]){re.escape(name)}(?![\w-])"
        return bool(name and re.search(pattern, replica.source))

    has_same_system = bool(replica.system_id) and replica.system_id == candidate.system_id
    is_named = any(map(mentions, (candidate.name, *candidate.aliases)))
    return SourceEvidence(
        has_same_id=has_same_system or mentions(candidate.obj["metadata"].get("uid", "")),
        is_named=is_named,
        has_same_namespace=candidate.namespace == replica.namespace
        or mentions(candidate.namespace),
        is_named_in_own_cluster=is_named and candidate.cluster == replica.cluster,
        has_same_name=candidate.name == replica.name,
        is_cluster_named=is_named
        and mentions(candidate.cluster)
        and candidate.cluster != candidate.namespace,
    )


def likeliest(
    replica: DeclaredDatabase, databases: Iterable[DeclaredDatabase]
) -> list[DeclaredDatabase]:
    """Returns the databases that are most likely the source: none, one, or several that nothing tells apart."""
    ranked: dict[SourceEvidence, list[DeclaredDatabase]] = {}
    for candidate in databases:
        system_ids = {replica.system_id, candidate.system_id} - {""}
        if candidate.is_replica or candidate.family != replica.family or len(system_ids) > 1:
            continue

        signs = evidence(replica, candidate)
        if signs.is_possible:
            ranked.setdefault(signs, []).append(candidate)
    return ranked[max(ranked)] if ranked else []
