"""Writes test data to the claims and databases of a release before a step, and reads it afterwards."""

from __future__ import annotations

from contextlib import closing
from typing import TYPE_CHECKING

from pytest_k8sha.charts.real_pods import claims, databases
from pytest_k8sha.charts.real_pods.observations import Data
from pytest_k8sha.core.errors import K8shaError, NotEvaluated
from pytest_k8sha.core.model import nonce
from pytest_k8sha.experiments.writes.data_loss.ledger import Ledger
from pytest_k8sha.experiments.writes.data_loss.writer import LedgerWriter

if TYPE_CHECKING:
    from pathlib import Path

    from pytest_k8sha.api.cluster import Cluster

Store = claims.ClaimStore | databases.ReleaseDatabase


class DataTracker:
    """Follows the stores of the old version. The data needs no cleanup: it is deleted with the namespace."""

    def __init__(self, cluster: Cluster, namespace: str, folder: Path) -> None:
        self._cluster = cluster
        self._namespace = namespace
        self._folder = folder
        self._stores: list[Store] | None = None
        self._ledgers: dict[Store, Ledger] = {}
        self._skipped: list[Data] = []

    def write(self) -> None:
        """Adds one record to each store."""
        # A rollback cannot keep a store that only the new version has, so none is added later.
        if self._stores is None:
            self._stores = [
                *claims.stores(self._cluster, self._namespace),
                *databases.stores(self._cluster, self._namespace),
            ]

        self._skipped = []
        for store in list(self._stores):
            try:
                self._write(store)
            except K8shaError as error:
                self._skipped.append(Data(store.key, why_skipped=error.problem))
                self._stores.remove(store)

    def read(self) -> list[Data]:
        """Compares each store with its ledger. Only those that are intact are followed further."""
        results = {store: self._read(store) for store in self._stores or ()}
        self._stores = [store for store, data in results.items() if data.has_survived]
        return [*results.values(), *self._skipped]

    def _write(self, store: Store) -> None:
        earlier = self._ledgers.get(store)
        path = earlier.path if earlier else self._folder / nonce("ledger")
        with closing(Ledger.open(path)) as ledger, ledger.write() as attempt:
            attempt.outcome = store.write(attempt.seq, attempt.payload)
        self._ledgers[store] = ledger

    def _read(self, store: Store) -> Data:
        try:
            loss = LedgerWriter(self._ledgers[store], store).compare()
            if loss.lost or loss.corrupt:
                return Data(store.key, loss=store.explain_loss())
        except NotEvaluated as error:
            return Data(store.key, why_skipped=error.problem)
        except K8shaError as error:
            return Data(store.key, why_unreadable=error.problem)
        return Data(store.key)
