"""Compares what workloads declare with the calls that tests observed."""

from __future__ import annotations

from collections.abc import Iterator
from typing import TYPE_CHECKING

from pytest_k8sha.clusters.dependencies.graph import DependencyMap, parts_of
from pytest_k8sha.results.findings import stable
from pytest_k8sha.results.labels import listed

if TYPE_CHECKING:
    from pytest_k8sha.clusters.dependencies.edges import Edge

NAMED = 8
"""The maximum number of calls that a notice names."""


def unobserved(dependencies: DependencyMap) -> list[Edge]:
    """Returns an edge for each declared call that no test observed in a namespace under test."""
    namespaces = _observed_namespaces(dependencies)
    observed = {_call(edge) for edge in dependencies.edges if edge.source == "observed"}

    edges: dict[tuple[str, str], Edge] = {}
    for edge in dependencies.edges:
        _, namespace, _ = parts_of(edge.caller)
        # A route is not a workload, so its calls cannot be observed.
        if namespace in namespaces and edge.source != "route" and _call(edge) not in observed:
            edges.setdefault(_call(edge), edge)
    return list(edges.values())


def notices(dependencies: DependencyMap) -> Iterator[str]:
    """Yields what the workloads under test declare, and did not or cannot call."""
    calls = [f"{_name(edge.caller)} -> {_name(edge.target)}" for edge in unobserved(dependencies)]
    if calls:
        yield f"declared but never observed: {listed(calls, NAMED)}"

    # In other namespaces, AVL-SEL-002 reports these.
    namespaces = _observed_namespaces(dependencies)
    addresses = set()
    for address in dependencies.unresolved:
        _, namespace, caller = parts_of(address.caller)
        if namespace in namespaces:
            addresses.add(f"{caller} -> {address.target} ({address.detail})")
    if addresses:
        yield f"declared, but no such Service or port exists: {listed(sorted(addresses), NAMED)}"


def _observed_namespaces(dependencies: DependencyMap) -> set[str]:
    return {parts_of(edge.caller)[1] for edge in dependencies.edges if edge.source == "observed"}


def _call(edge: Edge) -> tuple[str, str]:
    """Identifies a call across tests, which each deploy the application in a namespace of their own."""
    return stable(edge.caller, foreign=True), stable(edge.target, foreign=True)


def _name(node: str) -> str:
    return parts_of(node)[2]
