"""What the recovery of a backup takes from the Cluster that wrote it."""

from __future__ import annotations

from dataclasses import dataclass
from typing import TYPE_CHECKING

from pytest_k8sha.core.kubernetes.conditions import is_condition_false
from pytest_k8sha.extension import Inconclusive, NotEvaluated, name_of, value_at
from pytest_k8sha.models.backups.objects import REDACTED, ClusterObjects, is_redacted
from pytest_k8sha.systems.cloudnativepg.archives import archive_of
from pytest_k8sha.systems.cloudnativepg.checks import ARCHIVING, GROUP

if TYPE_CHECKING:
    from pytest_k8sha.extension import ConnectedCluster, Object, ObjectRef
    from pytest_k8sha.systems.postgres.recovery.plan import BarmanPlan


@dataclass(frozen=True)
class SourceCluster:
    """A CloudNativePG Cluster. No Secret is read."""

    objects: ClusterObjects
    database: Object

    @classmethod
    def read(cls, cluster: ConnectedCluster, ref: ObjectRef) -> SourceCluster:
        """Raises `Inconclusive` if there is no such Cluster, and `RequestError` if it cannot be read."""
        objects = ClusterObjects(cluster)
        for database in objects.list(GROUP, "Cluster"):
            if (database["metadata"]["namespace"], name_of(database)) == (ref.namespace, ref.name):
                return cls(objects, database)

        raise Inconclusive(
            f"{cluster.name} has no CloudNativePG {ref}",
            remedy="correct `source` in the restore plan",
        )

    @property
    def archiving_fails(self) -> bool:
        return is_condition_false(self.database, ARCHIVING)

    @property
    def system_id(self) -> str:
        """PostgreSQL's system identifier. Empty if the operator does not report it."""
        identifier = str(value_at(self.database, "status.systemID") or "")
        return identifier if identifier.isdecimal() else ""

    def complete(self, given: BarmanPlan) -> BarmanPlan:
        """Returns the Cluster's store, with the values that the restore plan overrides."""
        archive = archive_of(self.objects, self.database)
        if archive is None or not archive.configuration:
            remedy = "set `barman.destinationPath` and `barman.serverName` in the restore plan"
            raise Inconclusive("the Cluster has no Barman object store", remedy=remedy)

        endpoint, path, server_name = archive.address
        values = {
            "endpoint_url": given.endpoint_url or endpoint,
            "destination_path": given.destination_path or path,
            "server_name": given.server_name or server_name,
        }
        if any(map(is_redacted, values.values())):
            raise NotEvaluated(f"the settings of the Cluster's store {REDACTED}")
        return given.model_copy(update=values)
