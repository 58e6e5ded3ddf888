"""The identity of a database of Crunchy's operator, with which its backup is compared."""

from __future__ import annotations

from typing import TYPE_CHECKING

from pytest_k8sha.core.errors import Inconclusive
from pytest_k8sha.extension import name_of, value_at
from pytest_k8sha.models.backups.objects import ClusterObjects

if TYPE_CHECKING:
    from pytest_k8sha.core.model import ObjectRef
    from pytest_k8sha.extension import ConnectedCluster

GROUP = "postgres-operator.crunchydata.com"
KIND = "PostgresCluster"


def system_id_of(cluster: ConnectedCluster, ref: ObjectRef) -> str:
    """Returns PostgreSQL's system identifier. Raises `Inconclusive` if it is unknown, or like `ClusterObjects.list`."""
    for database in ClusterObjects(cluster).list(GROUP, KIND):
        is_source = (database["metadata"]["namespace"], name_of(database)) == (
            ref.namespace,
            ref.name,
        )
        identifier = str(value_at(database, "status.patroni.systemIdentifier"))
        if is_source and identifier.isdecimal():
            return identifier

    raise Inconclusive(f"{cluster.name} has no {ref} that reports a system identifier")
