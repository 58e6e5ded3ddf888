"""Adds dependency maps to the record. Any process of a run leaves them in its folder, for `Results` to collect."""

from __future__ import annotations

from collections.abc import Collection, Iterable
from dataclasses import replace
from typing import TYPE_CHECKING, Any

from pytest_k8sha.clusters.dependencies import declared
from pytest_k8sha.clusters.dependencies.graph import DependencyMap
from pytest_k8sha.core import clock
from pytest_k8sha.core.errors import K8shaError
from pytest_k8sha.core.model import nonce
from pytest_k8sha.reports.owners import Owners
from pytest_k8sha.reports.selection import Selection
from pytest_k8sha.reports.team_scope import Scope

if TYPE_CHECKING:
    from pytest_k8sha.clusters.cluster import Cluster
    from pytest_k8sha.clusters.dependencies.edges import Edge
    from pytest_k8sha.plugin.session import Session


def declared_edges_of(cluster: Cluster, namespaces: Collection[str] = ()) -> list[Edge]:
    """Returns the declared calls of the workloads and routes in ``namespaces``, or in all."""
    return list(declared.declared_map(cluster.snapshot, namespaces).edges)


def record_edges(session: Session, cluster: Cluster, edges: Iterable[Edge]) -> None:
    """Adds edges of any source to the cluster's map in the record. Call it while their Services exist: it looks up the
    workloads behind them. An edge that is added again with a ``need`` replaces the earlier one."""
    edges = [replace(edge, detail=session.redact(edge.detail)) for edge in edges]
    if edges:
        _save(session, cluster, declared.with_backends(cluster.snapshot, edges), is_whole=False)


def record_declared(session: Session, cluster: Cluster, facts: dict[str, Any]) -> None:
    """Adds the declared edges of a cluster, or of the selected teams, to the record. Never raises `K8shaError`."""
    selection = Selection.of(session.options.teams, session.options.namespaces)
    try:
        dependencies = declared.declared_map(cluster.snapshot, selection.namespaces)
    except K8shaError:
        dependencies = DependencyMap(gaps={"the objects": "a request failed"})

    if selection:
        dependencies = Scope(selection, Owners.of(facts)).narrow_map(dependencies)
    _save(session, cluster, dependencies, is_whole=not selection)


def _save(
    session: Session, cluster: Cluster, dependencies: DependencyMap, *, is_whole: bool
) -> None:
    line = {"cluster": cluster.name, "whole": is_whole, **dependencies.as_dict()}
    session.save(f"dependencies-{clock.wall():%Y%m%d%H%M%S%f}-{nonce('map')}.json", line)
