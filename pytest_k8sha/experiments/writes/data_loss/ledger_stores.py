"""The extension point for storage systems that a drill's ledger can write to."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass
from typing import TYPE_CHECKING

from pytest_k8sha.core.errors import UsageError
from pytest_k8sha.core.registry import ExtensionPoint

if TYPE_CHECKING:
    from contextlib import AbstractContextManager

    from pytest_k8sha.clusters.cluster import ConnectedCluster
    from pytest_k8sha.experiments.writes.data_loss.writer import Writer


@dataclass(frozen=True)
class LedgerStore:
    """A system that ``ledger: {store: NAME}`` can name.

    ``open`` gets the cluster, the namespace and the timeout of a write in seconds. It provides an empty store, whose
    ``str`` names it in reports, and removes it afterwards.
    """

    name: str
    open: Callable[[ConnectedCluster, str, float], AbstractContextManager[Writer]]


LEDGER_STORES: ExtensionPoint[LedgerStore] = ExtensionPoint(
    "StorageSystem.ledger_stores", LedgerStore
)


def store_by_name(name: str) -> LedgerStore:
    """Returns a registered store. Raises `UsageError` if there is none of that name."""
    stores = {store.name: store for store in LEDGER_STORES}
    if name not in stores:
        raise UsageError(
            "no installed system provides this store", value=name, allowed=sorted(stores)
        )
    return stores[name]
