"""Chooses the node or zone whose loss affects the most workloads."""

from __future__ import annotations

from collections.abc import Collection, Container, Iterable
from dataclasses import dataclass
from typing import TYPE_CHECKING, Any

from pytest_k8sha.core.errors import Inconclusive
from pytest_k8sha.core.kubernetes.well_known_labels import ZONE
from pytest_k8sha.core.model import ObjectRef
from pytest_k8sha.models.nodes import node_roles

if TYPE_CHECKING:
    from pytest_k8sha.core.kubernetes.objects import Object
    from pytest_k8sha.models.workloads.model import Inventory


@dataclass(frozen=True)
class Place:
    """A failure domain: a node, or all nodes of a zone."""

    name: str
    nodes: frozenset[str]
    zone: bool = False

    def __str__(self) -> str:
        return self.name

    @property
    def ref(self) -> ObjectRef:
        if self.zone:
            return ObjectRef.for_name(self.name)
        return ObjectRef("Node", self.name)

    @property
    def sort(self) -> str:
        """The kind of failure domain: ``zone`` or ``node``."""
        return "zone" if self.zone else "node"


def choose(inventory: Inventory, *, but: Collection[str] = ()) -> Place:
    """Returns the ready node, excluding ``but``, that runs pods of the most workloads.

    Raises `Inconclusive` if no other node would remain.
    """
    names: list[str] = [node["metadata"]["name"] for node in inventory.nodes]
    return _busiest(inventory, [Place(name, frozenset({name})) for name in names], but, "node")


def choose_zone(inventory: Inventory, *, but: Collection[str] = ()) -> Place:
    """Like `choose`, but returns a zone with all its ready nodes."""
    zones = inventory.domains(ZONE)
    candidates = [
        Place(f"zone {name}", frozenset(nodes), zone=True) for name, nodes in zones.items()
    ]
    return _busiest(inventory, candidates, but, "zone")


def control_planes(nodes: Iterable[Object]) -> set[str]:
    """Returns the names of the control plane nodes."""
    return {n["metadata"]["name"] for n in nodes if node_roles.is_control_plane(n)}


def _busiest(
    inventory: Inventory, domains: list[Place], excluded: Collection[str], kind: str
) -> Place:
    """Returns the domain without an ``excluded`` node that runs the most workloads; of equals, the first by name."""
    candidates = [domain for domain in domains if domain.nodes.isdisjoint(excluded)]
    if len(domains) < 2 or not candidates:
        ready = ", ".join(map(str, domains)) or "none"
        excluded_note = f"; excluded: {', '.join(sorted(excluded))}" if excluded else ""
        raise Inconclusive(
            f"stopping a {kind} needs another ready {kind}; ready {kind}s: {ready}{excluded_note}"
        )

    def workload_count(domain: Place) -> int:
        affected = (
            workload
            for workload in inventory.scalable
            if any(stands_on(pod, domain.nodes) for pod in inventory.pods_of(workload))
        )
        return len(set(map(str, affected)))

    return max(sorted(candidates, key=str), key=workload_count)


def stands_on(pod: dict[str, Any], nodes: Container[str]) -> bool:
    """Returns whether a pod is bound to one of ``nodes``."""
    return (pod["spec"].get("nodeName") or "") in nodes
