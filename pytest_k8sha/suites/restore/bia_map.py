"""Compares the dependencies of a BIA file with the dependency map."""

from __future__ import annotations

from typing import TYPE_CHECKING

from pytest_k8sha.clusters.dependencies.graph import DependencyMap, parts_of
from pytest_k8sha.core.grouping import grouped
from pytest_k8sha.core.model import ObjectRef

if TYPE_CHECKING:
    from pytest_k8sha.disaster_recovery.continuity.bia import Bia, Resource, Service
    from pytest_k8sha.rules.judge import Judge


def compare(judge: Judge, bia: Bia, dependencies: DependencyMap) -> None:
    """Follows the calls of each service, up to the entries of the file that they reach."""
    entries: list[Service | Resource] = [*bia.services, *bia.critical_resources]
    by_name = {name: entry for entry in entries for name in entry.workloads or [entry.name]}

    def entry_of(node: str) -> Service | Resource | None:
        nodes = node, *dependencies.backends.get(node, ())
        names = (name for each in nodes for name in (each.partition(" ")[2], parts_of(each)[2]))
        return next((by_name[name] for name in names if name in by_name), None)

    calls = grouped((edge.caller, edge) for edge in dependencies.needed if edge.source != "route")
    behind = {
        name: entry_of(service)
        for service, names in dependencies.backends.items()
        for name in names
    }
    callers = grouped(
        (entry.name, name) for name in calls if (entry := entry_of(name) or behind.get(name))
    )
    gaps = {
        kind: why
        for kind, why in dependencies.gaps.items()
        if not kind.endswith(("Routes", "Ingresses"))
    }
    if gaps and (callers or any(entry.workloads for entry in entries)):
        judge.inconclusive(
            ObjectRef.for_name("the dependency map"), DependencyMap(gaps=gaps).gap_text
        )
    elif gaps:
        judge.skipped(ObjectRef.for_name("the dependency map"), DependencyMap(gaps=gaps).gap_text)

    for service in bia.services:
        queue = [*callers.get(service.name, ())]
        covered = {service.name, *service.dependencies}
        resources = {
            resource.name
            for resource in bia.critical_resources
            if service.name in resource.services
        }
        if not queue and service.workloads:
            judge.skipped(
                ObjectRef.for_name(service.name),
                "the dependency map has no call from its workloads",
            )

        for edge in (edge for caller in queue for edge in calls.get(caller, ())):
            other = entry_of(edge.target)
            name = other.name if other else edge.target
            if other is None:  # no entry answers for what is behind it
                queue += [
                    workload
                    for workload in dependencies.backends.get(name, ())
                    if workload not in queue
                ]
            if name in covered or (other is None and parts_of(name)[2] in covered):
                continue

            covered.add(name)
            ref = ObjectRef.for_name(f"{service.name} -> {name}")
            verb = "calls" if edge.source == "observed" else "may call"
            call = f"{edge.caller} {verb} {edge.target} ({edge.source}: {edge.detail})"
            remedy = f"list {name} under the dependencies of {service.name}, or under the workloads of an entry"
            if (other or edge.caller in callers[service.name]) and name not in resources:
                judge.failed(
                    ref,
                    seen=f"{call}, and the file omits that",
                    remedy=remedy,
                    code="dependency-omitted",
                )

            if other and other.rto is not None and other.rto > service.rto:
                text = (
                    f"{call}; the RTO is {service.rto:g} s, and that of {name} is {other.rto:g} s"
                )
                remedy = (
                    f"speed up the recovery of {name}, or relax the objective of {service.name}"
                )
                judge.failed(ref, seen=text, remedy=remedy, code="dependency-misses-objective:RTO")
