"""A ledger table in a database of the release."""

from __future__ import annotations

from contextlib import closing
from typing import TYPE_CHECKING

from pytest_k8sha.charts.real_pods.claims import require_own_volume
from pytest_k8sha.charts.real_pods.observations import Reason
from pytest_k8sha.core.errors import NotEvaluated
from pytest_k8sha.core.kubernetes.object_keys import Key
from pytest_k8sha.core.kubernetes.storage import claim_names
from pytest_k8sha.experiments.databases import operators
from pytest_k8sha.experiments.databases.database import await_primary, database_ref, table_name
from pytest_k8sha.experiments.databases.pod_database import PodDatabase
from pytest_k8sha.experiments.databases.write_store import DatabaseStore
from pytest_k8sha.experiments.writes.data_loss.writes import Record, StoreUnavailable, WriteOutcome
from pytest_k8sha.systems.helm.releases.objects import CLAIM

if TYPE_CHECKING:
    from pytest_k8sha.api.cluster import Cluster
    from pytest_k8sha.experiments.databases.database import Database

_ELECTION = 60.0
"""Seconds for a database whose pods were replaced to have a primary again."""
_LOSS = Reason(
    "a record that the database had acknowledged is gone",
    "data-lost:records",
    "Keep the data directory in the same place of the same claim in both versions, and make sure that no hook or "
    "init container resets the database.",
)


def stores(cluster: Cluster, namespace: str) -> list[ReleaseDatabase]:
    found = operators.discover(cluster, [namespace])
    names = {str(database) for database in found}
    return [ReleaseDatabase(cluster, database, names - {str(database)}) for database in found]


class ReleaseDatabase:
    """Follows a database through the steps. Each method raises `NotEvaluated` if it is not meant to keep data, or is
    gone."""

    def __init__(self, cluster: Cluster, database: Database, others: set[str]) -> None:
        self.key = Key("", database_ref(database).kind, database.namespace, database.name)
        self._cluster = cluster
        self._name = str(database)
        self._others = others
        self._table = table_name()

    def write(self, seq: int, payload: bytes) -> WriteOutcome:
        database = self._find()
        self._require_persistence(database)

        # A failure excludes the database from the later steps, so this waits longer than `DatabaseStore.write`.
        with closing(database.session(await_primary(database))) as session:
            if seq == 1:
                session.create(self._table)
            session.write(self._table, seq, payload)
        return WriteOutcome.OK

    def read(self) -> list[Record]:
        database = self._find()
        primary = await_primary(database, _ELECTION)
        store = DatabaseStore(database, self._table)
        try:
            return store.read()
        except StoreUnavailable:
            # This tells a missing table from a server that cannot be asked. It never empties an existing table.
            with closing(database.session(primary)) as session:
                session.create(self._table)
            return store.read()

    def explain_loss(self) -> Reason:
        return _LOSS

    def _find(self) -> PodDatabase:
        """Discovers the database again, because a step can replace its controller, or rename it."""
        found = operators.discover(self._cluster, [self.key.namespace])
        of_engine = [each for each in found if database_ref(each).kind == self.key.kind]
        same = [each for each in of_engine if str(each) == self._name]
        candidates = same or [each for each in of_engine if str(each) not in self._others]
        if len(candidates) != 1:
            raise NotEvaluated("the release no longer runs this database")

        database = candidates[0]
        if not isinstance(database, PodDatabase):
            raise NotEvaluated("its plugin has no tables that outlive its pods")
        return database

    def _require_persistence(self, database: PodDatabase) -> None:
        names = {name for pod in database.pods() for name in claim_names(pod["spec"])}
        if not names:
            raise NotEvaluated("it has no claim, so a new pod starts empty")
        if database.exemption():
            raise NotEvaluated("it is a cache that saves nothing")

        claims = self._cluster.resource("v1", CLAIM)
        for name in names:
            require_own_volume(self._cluster, claims.get(name, self.key.namespace))
