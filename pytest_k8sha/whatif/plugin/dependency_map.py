"""Adds to the record the calls that each cluster's objects declare, which say whom the loss of a workload affects."""

from __future__ import annotations

from collections.abc import Iterable
from pathlib import Path
from typing import TYPE_CHECKING

from pytest_k8sha.clusters.dependencies import declared
from pytest_k8sha.clusters.dependencies.graph import DependencyMap, parts_of
from pytest_k8sha.core.errors import K8shaError
from pytest_k8sha.core.text import plural
from pytest_k8sha.plugin.recording.dependencies import save_map
from pytest_k8sha.results.dependencies import searched
from pytest_k8sha.results.labels import listed
from pytest_k8sha.results.ownership.owners import Owners
from pytest_k8sha.results.ownership.selection import Selection
from pytest_k8sha.results.ownership.team_scope import Scope

if TYPE_CHECKING:
    from pytest_k8sha.api.cluster import Cluster
    from pytest_k8sha.plugin.readiness import Readiness
    from pytest_k8sha.plugin.session import Session
    from pytest_k8sha.whatif.selection import WhatIf


class DeclaredDependencies:
    """The hook of a run that asks for rehearsals."""

    def __init__(self, session: Session, whatif: WhatIf) -> None:
        self.session = session
        self._searches = whatif.dependencies

    def pytest_k8sha_cluster_ready(self, cluster: Cluster, ready: Readiness) -> None:
        """Adds the declared edges of a cluster, or of the selected teams, to the record. Never raises `K8shaError`.

        The calls of the searches that ``--k8sha-dependencies`` names are added too, with a note about them.
        """
        selection = Selection.of(self.session.options.teams, self.session.options.namespaces)
        try:
            dependencies = declared.declared_map(cluster.snapshot, selection.namespaces)
        except K8shaError:
            dependencies = DependencyMap(gaps={"the objects": "a request failed"})

        if self._searches:
            dependencies = _with_searches(cluster, dependencies, self._searches, selection)

        if selection:
            dependencies = Scope(selection, Owners.of(ready.facts)).narrow_map(dependencies)
        save_map(self.session, cluster, dependencies, is_whole=not selection)

        if self._searches:
            ready.notes.append(_search_note(cluster, dependencies))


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
