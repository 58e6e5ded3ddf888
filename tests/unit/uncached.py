"""The ``snapshot`` of a stand-in for a cluster."""

from __future__ import annotations

from types import SimpleNamespace
from typing import Any

from pytest_k8sha.clusters.kube.listing.list_cache import Snapshot
from pytest_k8sha.clusters.kube.transport.retries import Retries


def uncached(cluster: Any) -> Any:
    """Gives the stand-in a snapshot as in a run that writes, which asks its ``resource`` each time."""
    client: Any = SimpleNamespace(resource=lambda *kind: cluster.resource(*kind), retries=Retries())
    cluster.snapshot = Snapshot(client)
    return cluster
