"""Adds dependency maps to the record. Any process of a run leaves them in the run's folder, and the one that writes
the record collects them."""

from __future__ import annotations

import json
from collections.abc import Collection, Iterable, Iterator
from dataclasses import replace
from typing import TYPE_CHECKING, Any

from pytest_k8sha.clusters.dependencies import declared
from pytest_k8sha.clusters.dependencies.graph import DependencyMap
from pytest_k8sha.core import clock
from pytest_k8sha.core.errors import K8shaError
from pytest_k8sha.core.model import nonce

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
    if edges := [replace(edge, detail=session.redact(edge.detail)) for edge in edges]:
        _save(session, cluster, declared.with_backends(cluster.snapshot, edges), is_whole=False)


def record_declared(session: Session, cluster: Cluster) -> None:
    """Adds all declared edges of a cluster to the record. Never raises `K8shaError`."""
    try:
        dependencies = declared.declared_map(cluster.snapshot, session.options.namespaces)
    except K8shaError:
        dependencies = DependencyMap(gaps={"the objects": "a request failed"})
    _save(session, cluster, dependencies, is_whole=not session.options.filtered)


def _save(session: Session, cluster: Cluster, dependencies: DependencyMap, *, is_whole: bool) -> None:
    line = {"cluster": cluster.name, "whole": is_whole, **dependencies.as_dict()}
    session.save(f"dependencies-{clock.wall():%Y%m%d%H%M%S%f}-{nonce('map')}.json", line)


def lines(session: Session) -> Iterator[dict[str, Any]]:
    """Yields each line for the record once, the oldest first. A filtered run keeps only the calls of its selection."""
    for path in sorted(session.folder.path.glob("dependencies-*.json")):
        line = json.loads(path.read_text())
        path.unlink()
        if session.checks and session.options.filtered:
            from pytest_k8sha.plugin.readiness import Readiness
            from pytest_k8sha.reports.dependencies.scope import narrowed
            from pytest_k8sha.reports.model import Selection
            from pytest_k8sha.reports.owners import Owners
            from pytest_k8sha.reports.team_scope import Scope

            owners = Owners.of(Readiness.load(session.folder, line["cluster"]).facts)
            scope = Scope(Selection.of(session.options.teams, session.options.namespaces), owners)
            line |= narrowed(DependencyMap.from_dict(line), scope).as_dict()
        yield line
