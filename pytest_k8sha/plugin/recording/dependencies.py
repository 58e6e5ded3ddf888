"""Adds dependency maps to the record. Any process of a run leaves them in its folder, for `Results` to collect."""

from __future__ import annotations

from collections.abc import Collection, Iterable
from dataclasses import replace
from typing import TYPE_CHECKING

from pytest_k8sha.clusters.dependencies import declared
from pytest_k8sha.clusters.dependencies.graph import DependencyMap
from pytest_k8sha.core import clock
from pytest_k8sha.core.model import nonce

if TYPE_CHECKING:
    from pytest_k8sha.clusters.cluster import ConnectedCluster
    from pytest_k8sha.clusters.dependencies.edges import Edge
    from pytest_k8sha.plugin.session import Session


def record_edges(
    session: Session,
    cluster: ConnectedCluster,
    edges: Iterable[Edge],
    namespaces: Collection[str] = (),
) -> None:
    """Adds edges of any source to the cluster's map in the record. Call it while their Services exist: it looks up the
    workloads behind them. An edge that is added again with a ``need`` replaces the earlier one.

    What the workloads of ``namespaces`` declare is added too, including the addresses that name no Service.
    """
    configured = DependencyMap()
    if namespaces:
        configured = declared.declared_map(cluster.snapshot, namespaces)

    edges = [*configured.edges, *edges]
    if not edges and not configured.unresolved:
        return

    redacted = [replace(edge, detail=session.redact(edge.detail)) for edge in edges]
    dependencies = declared.with_backends(cluster.snapshot, redacted)
    save_map(session, cluster, dependencies.with_unresolved(configured.unresolved), is_whole=False)


def save_map(
    session: Session, cluster: ConnectedCluster, dependencies: DependencyMap, *, is_whole: bool
) -> None:
    line = {"cluster": cluster.name, "whole": is_whole, **dependencies.as_dict()}
    session.save(f"dependencies-{clock.wall():%Y%m%d%H%M%S%f}-{nonce('map')}.json", line)
