"""Adds dependency maps to the record. Any process of a run leaves them in its folder, for `Results` to collect."""

from __future__ import annotations

from collections.abc import Collection, Iterable
from dataclasses import replace
from pathlib import Path
from typing import TYPE_CHECKING, Any

from pytest_k8sha.clusters.dependencies import declared
from pytest_k8sha.clusters.dependencies.graph import DependencyMap, parts_of
from pytest_k8sha.core import clock
from pytest_k8sha.core.errors import K8shaError
from pytest_k8sha.core.model import nonce
from pytest_k8sha.results.dependencies import searched
from pytest_k8sha.results.labels import listed, plural
from pytest_k8sha.results.ownership.owners import Owners
from pytest_k8sha.results.ownership.selection import Selection
from pytest_k8sha.results.ownership.team_scope import Scope

if TYPE_CHECKING:
    from pytest_k8sha.api.cluster import Cluster
    from pytest_k8sha.clusters.dependencies.edges import Edge
    from pytest_k8sha.plugin.session import Session


def declared_edges_of(cluster: Cluster, namespaces: Collection[str] = ()) -> list[Edge]:
    """Returns the declared calls of the workloads and routes in ``namespaces``, or in all."""
    return list(declared.declared_map(cluster.snapshot, namespaces).edges)


def record_edges(
    session: Session, cluster: Cluster, edges: Iterable[Edge], namespaces: Collection[str] = ()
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
    _save(session, cluster, dependencies.with_unresolved(configured.unresolved), is_whole=False)


def record_declared(session: Session, cluster: Cluster, facts: dict[str, Any]) -> list[str]:
    """Adds the declared edges of a cluster, or of the selected teams, to the record. Never raises `K8shaError`.

    The calls of the searches that ``--k8sha-dependencies`` names are added too. Returns the notes about them.
    """
    selection = Selection.of(session.options.teams, session.options.namespaces)
    try:
        dependencies = declared.declared_map(cluster.snapshot, selection.namespaces)
    except K8shaError:
        dependencies = DependencyMap(gaps={"the objects": "a request failed"})

    whatif = session.options.whatif
    searches = whatif.dependencies if whatif else ()
    if searches:
        dependencies = _with_searches(cluster, dependencies, searches, selection)

    if selection:
        dependencies = Scope(selection, Owners.of(facts)).narrow_map(dependencies)
    _save(session, cluster, dependencies, is_whole=not selection)
    return [_search_note(cluster, dependencies)] if searches else []


def _with_searches(
    cluster: Cluster, dependencies: DependencyMap, paths: Iterable[Path], selection: Selection
) -> DependencyMap:
    """Returns the map with those calls of fault searches whose caller and target the cluster has."""
    try:
        objects = declared.workloads_and_services(cluster.snapshot, selection.namespaces)
        edges = searched.matching(searched.read(paths), dependencies.edges, objects)
        return dependencies.merged(declared.with_backends(cluster.snapshot, edges))
    except K8shaError as error:
        return dependencies.merged(DependencyMap(gaps={"the searched calls": str(error)}))


def _search_note(cluster: Cluster, dependencies: DependencyMap) -> str:
    """Says where the searches apply, because a match by name can be wrong."""
    calls = {(edge.caller, edge.target) for edge in dependencies.edges if edge.need}
    if not calls:
        return (
            f"The fault search applies to no call on {cluster.name}. "
            "Its workloads and Services must have the same names as in the test."
        )

    namespaces = sorted({parts_of(caller)[1] for caller, _ in calls})
    return f"The fault search applies to {plural(len(calls), 'call')} on {cluster.name}, in {listed(namespaces, 10)}."


def _save(
    session: Session, cluster: Cluster, dependencies: DependencyMap, *, is_whole: bool
) -> None:
    line = {"cluster": cluster.name, "whole": is_whole, **dependencies.as_dict()}
    session.save(f"dependencies-{clock.wall():%Y%m%d%H%M%S%f}-{nonce('map')}.json", line)
