"""Journals the replacement of a control plane's data before it begins, so that `k8sha recover` can undo it."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from contextlib import contextmanager
from pathlib import Path
from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from pytest_k8sha.clusters.providers.base import Storage, Tools
    from pytest_k8sha.core.safety.journal import Journal


class JournalledStorage:
    """A `pytest_k8sha.clusters.providers.base.Storage` whose `replace` is journalled as a fault."""

    def __init__(self, cluster: str, storage: Storage, journal: Journal) -> None:
        self._cluster = cluster
        self._storage = storage
        self._journal = journal
        self.access = storage.access
        self.tools: Tools = storage.tools
        self.membership = storage.membership
        self.alone = storage.alone

    @property
    def scratch(self) -> Path:
        return self._storage.scratch

    @contextmanager
    def replace(self, data: Mapping[int, Path]) -> Iterator[None]:
        number = self._journal.intent(
            "fault", cluster=self._cluster, on="the data of etcd", member=0
        )
        with self._storage.replace(data):
            yield
        self._journal.gone([number])
