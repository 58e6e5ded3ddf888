"""The part of a dependency map that a report for some teams or namespaces may show."""

from __future__ import annotations

from dataclasses import replace
from typing import TYPE_CHECKING

from pytest_k8sha.clusters.dependencies.graph import DependencyMap, parts_of
from pytest_k8sha.reports.team_scope import HIDDEN, Scope

if TYPE_CHECKING:
    from pytest_k8sha.clusters.dependencies.edges import Edge


def narrowed(dependencies: DependencyMap, scope: Scope) -> DependencyMap:
    """Keeps the calls from the selected namespaces, and hides the Services of other teams."""

    def masked(edge: Edge) -> Edge:
        namespace = parts_of(edge.target)[1]
        is_shown = not namespace or namespace in scope.own_namespaces or scope.is_shared(namespace)
        return edge if is_shown else replace(edge, target=HIDDEN, port=0, detail="")

    return dependencies.only(masked(e) for e in dependencies.edges if parts_of(e.caller)[1] in scope.own_namespaces)
