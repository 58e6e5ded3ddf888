"""Applies the result of a fault search to another cluster that runs the same application.

A search deploys the application in a namespace with a random name, so its calls are matched by the names of the
caller and the Service.
"""

from __future__ import annotations

from collections.abc import Collection, Iterable
from dataclasses import replace
from pathlib import Path
from typing import TYPE_CHECKING

from pytest_k8sha.clusters.dependencies.graph import parts_of
from pytest_k8sha.core.errors import UsageError
from pytest_k8sha.core.safety import hash_chain
from pytest_k8sha.results.dependencies.text import strongest_need
from pytest_k8sha.results.merge import merge_files
from pytest_k8sha.results.ownership.owners import Owners

if TYPE_CHECKING:
    from pytest_k8sha.clusters.dependencies.edges import Edge

_REMEDY = "run a test with the marker k8sha_search and with --k8sha-out DIR, and name that folder"


def read(paths: Iterable[Path]) -> list[Edge]:
    """Returns the observed calls in these records or folders. Raises `UsageError` if one has no usable search."""
    edges = []
    for path in paths:
        model = merge_files(hash_chain.files(path))
        if not model.verified:
            raise UsageError(
                "the record of the search was changed", value=str(path), remedy=_REMEDY
            )

        observed = []
        for dependencies in model.dependencies.values():
            observed += [edge for edge in dependencies.edges if edge.source == "observed"]
        if not any(edge.need for edge in observed):
            raise UsageError(
                "the record has no result of a fault search", value=str(path), remedy=_REMEDY
            )

        edges += observed
    return edges


def matching(
    searched: Iterable[Edge], declared: Iterable[Edge], objects: Collection[str]
) -> list[Edge]:
    """Returns the searched calls as edges of a cluster that has these declared edges, workloads and Services."""
    namespaces = {parts_of(name)[1] for name in objects}
    declared_calls = {(edge.caller, edge.target) for edge in declared}

    matches: dict[Edge, list[Edge]] = {}
    for edge in searched:
        for candidate in _candidates(edge, namespaces):
            has_both_ends = candidate.caller in objects and candidate.target in objects
            if has_both_ends or (candidate.caller, candidate.target) in declared_calls:
                matches.setdefault(replace(candidate, need=""), []).append(candidate)

    # The records may have several runs of one test.
    return sorted(replace(edge, need=strongest_need(runs)) for edge, runs in matches.items())


def _candidates(edge: Edge, namespaces: Iterable[str]) -> list[Edge]:
    """Returns a call from a test's namespace once for each of these. Any other call keeps its namespace."""
    _, tested, _ = parts_of(edge.caller)
    if not Owners().is_temporary(tested):
        return [edge]

    candidates = []
    for namespace in namespaces:
        caller = _moved(edge.caller, tested, namespace)
        target = _moved(edge.target, tested, namespace)
        candidates.append(replace(edge, caller=caller, target=target))
    return candidates


def _moved(node: str, source: str, destination: str) -> str:
    kind, namespace, name = parts_of(node)
    return f"{kind} {destination}/{name}" if namespace == source else node
