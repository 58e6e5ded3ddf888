"""Compares the dependencies of a business impact analysis (BIA) file with the dependency map.

The file has entries: services and critical resources. The map has calls between workloads and
Kubernetes Services. Each node of the map is matched to an entry by name, and a call to a node
without an entry is followed further, to the entries behind it.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from typing import TYPE_CHECKING

from pytest_k8sha.clusters.dependencies.graph import DependencyMap, parts_of
from pytest_k8sha.core.grouping import grouped
from pytest_k8sha.core.model import ObjectRef

if TYPE_CHECKING:
    from pytest_k8sha.clusters.dependencies.edges import Edge
    from pytest_k8sha.core.verdicts.judge import Judge
    from pytest_k8sha.models.impact_analysis.bia import Bia, Resource, Service


def compare(judge: Judge, bia: Bia, dependencies: DependencyMap) -> None:
    """Reports the calls that the file omits, and those whose target recovers later than the caller."""
    graph = _CallGraph(bia, dependencies)
    _report_gaps(judge, graph)
    for service in bia.services:
        _judge_service(judge, bia, graph, service)


def rpos[T](
    bia: Bia, dependencies: DependencyMap, names: Mapping[T, Sequence[str]]
) -> dict[T, float]:
    """Returns the RPO of each subject that has one. ``names`` are its objects, as ``Kind namespace/name``.

    That is the RPO of its own entry, or else the shortest of the services that need or call it.
    """
    graph = _CallGraph(bia, dependencies)
    inherited: dict[str, list[float]] = {}
    for service in bia.services:
        needed = [*service.dependencies]
        needed += [each.name for each in bia.critical_resources if service.name in each.services]
        for edge, _ in graph.calls_of(service):
            needed += dependencies.backends.get(edge.target, ())
        for name in needed:
            inherited.setdefault(name, []).append(service.rpo)

    result = {}
    for subject, nodes in names.items():
        entries = [entry for entry in map(graph.entry_of, nodes) if entry]
        limits = [entry.rpo for entry in entries if entry.rpo is not None]
        if not limits:
            for name in (*nodes, *(entry.name for entry in entries)):
                limits += inherited.get(name, ())
        if limits:
            result[subject] = min(limits)
    return result


class _CallGraph:
    """The calls of the dependency map, matched to the entries of a BIA file."""

    def __init__(self, bia: Bia, dependencies: DependencyMap) -> None:
        self.dependencies = dependencies
        self.entries: list[Service | Resource] = [*bia.services, *bia.critical_resources]

        self._entry_by_name: dict[str, Service | Resource] = {}
        for entry in self.entries:
            for name in entry.workloads or [entry.name]:
                self._entry_by_name[name] = entry

        edges = [edge for edge in dependencies.needed if edge.source != "route"]
        self._calls = grouped((edge.caller, edge) for edge in edges)
        self.callers = self._callers_by_entry()

    def entry_of(self, node: str) -> Service | Resource | None:
        """Returns the entry that names the node or one of its backends, with or without namespace."""
        for candidate in (node, *self.dependencies.backends.get(node, ())):
            qualified_name = candidate.partition(" ")[2]
            for name in (qualified_name, parts_of(candidate)[2]):
                if name in self._entry_by_name:
                    return self._entry_by_name[name]
        return None

    def _callers_by_entry(self) -> dict[str, list[str]]:
        """Returns the workloads that make calls, by the name of their entry."""
        # An entry may name a Kubernetes Service instead of the workloads behind it.
        entry_by_backend = {}
        for service, backends in self.dependencies.backends.items():
            for backend in backends:
                entry_by_backend[backend] = self.entry_of(service)

        callers: dict[str, list[str]] = {}
        for caller in self._calls:
            entry = self.entry_of(caller) or entry_by_backend.get(caller)
            if entry:
                callers.setdefault(entry.name, []).append(caller)
        return callers

    def calls_of(self, service: Service) -> Iterator[tuple[Edge, Service | Resource | None]]:
        """Yields each call that the service depends on, with the entry of its target, if any."""
        queue = list(self.callers.get(service.name, ()))
        for caller in queue:  # The queue grows during the loop.
            for edge in self._calls.get(caller, ()):
                target = self.entry_of(edge.target)
                if target is None:
                    # No entry covers the calls of this target, so they count as the service's.
                    backends = self.dependencies.backends.get(edge.target, ())
                    unvisited = [backend for backend in backends if backend not in queue]
                    queue.extend(unvisited)
                yield edge, target


def _report_gaps(judge: Judge, graph: _CallGraph) -> None:
    """Reports the kinds that the map lacks. They matter only if the file is about its workloads."""
    gaps = {}
    for kind, reason in graph.dependencies.gaps.items():
        if not kind.endswith(("Routes", "Ingresses")):  # Routes do not count as calls here.
            gaps[kind] = reason
    if not gaps:
        return

    subject = ObjectRef.for_name("the dependency map")
    text = DependencyMap(gaps=gaps).gap_text
    if graph.callers or any(entry.workloads for entry in graph.entries):
        judge.inconclusive(subject, text)
    else:
        judge.skipped(subject, text)


def _judge_service(judge: Judge, bia: Bia, graph: _CallGraph, service: Service) -> None:
    """Reports the targets of a service's calls that are not among its declared dependencies."""
    own_workloads = graph.callers.get(service.name, [])
    if not own_workloads and service.workloads:
        reason = "the dependency map has no call from its workloads"
        judge.skipped(ObjectRef.for_name(service.name), reason)

    covered = {service.name, *service.dependencies}
    resources = {r.name for r in bia.critical_resources if service.name in r.services}

    for edge, target in graph.calls_of(service):
        name = target.name if target else edge.target
        if name in covered or (target is None and parts_of(name)[2] in covered):
            continue
        covered.add(name)

        ref = ObjectRef.for_name(f"{service.name} -> {name}")
        verb = "calls" if edge.source == "observed" else "may call"
        call = f"{edge.caller} {verb} {edge.target} ({edge.source}: {edge.detail})"

        # An indirect call counts only if it reaches an entry.
        if (target or edge.caller in own_workloads) and name not in resources:
            judge.failed(
                ref,
                seen=f"{call}, and the file omits that",
                remedy=f"list {name} under the dependencies of {service.name}, or under the workloads of an entry",
                code="dependency-omitted",
            )

        if target and target.rto is not None and target.rto > service.rto:
            judge.failed(
                ref,
                seen=f"{call}; the RTO is {service.rto:g} s, and that of {name} is {target.rto:g} s",
                remedy=f"speed up the recovery of {name}, or relax the objective of {service.name}",
                code="dependency-misses-objective:RTO",
            )
