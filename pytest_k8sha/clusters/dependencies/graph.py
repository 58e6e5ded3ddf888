"""The dependency map of one cluster: its edges, the workloads behind its Services, and what follows from an outage."""

from __future__ import annotations

from collections.abc import Callable, Collection, Iterable, Iterator
from contextlib import suppress
from dataclasses import dataclass, field, replace
from functools import cache, cached_property
from typing import Any, get_args

from pytest_k8sha.clusters.dependencies.edges import Edge, Need, Source, UnresolvedAddress
from pytest_k8sha.core.grouping import grouped

ALLOW_POLICY = "allow-calls-to-"
"""How the names of the NetworkPolicies begin with which a patch admits the known calls of other tenants."""
MAX_DEPENDENTS = 100
"""`DependencyMap.dependents` stops here, so that asking for every workload takes linear time."""
_SOURCES = get_args(Source)
_NEEDS = get_args(Need)


def parts_of(node: str) -> tuple[str, str, str]:
    """Returns the kind, namespace and name of a caller or target. An outside address has only a name."""
    kind, _, path = node.partition(" ")
    namespace, is_object, name = path.partition("/")
    return (kind, namespace, name) if is_object else ("", "", node)


@dataclass(frozen=True)
class DependencyMap:
    """Who calls whom in one cluster.

    ``backends`` has the workloads that each called Service selects. ``gaps`` has what could not be
    read, such as ``ConfigMaps``, each with the reason. ``unresolved`` has the addresses that name no Service.
    """

    edges: tuple[Edge, ...] = ()
    backends: dict[str, list[str]] = field(default_factory=dict)
    gaps: dict[str, str] = field(default_factory=dict)
    unresolved: tuple[UnresolvedAddress, ...] = ()

    def as_dict(self) -> dict[str, Any]:
        data: dict[str, Any] = {
            "edges": [dict(vars(edge)) for edge in self.edges],
            "backends": self.backends,
            "gaps": self.gaps,
        }
        if self.unresolved:
            data["unresolved"] = [dict(vars(address)) for address in self.unresolved]
        return data

    @classmethod
    def from_dict(cls, data: Any) -> DependencyMap:
        """Reads the result of `as_dict` from a file that is not trusted. What is invalid becomes a gap."""
        with suppress(KeyError, TypeError, AttributeError):
            edges = tuple(_edge_from(row) for row in data["edges"])
            backends = {service: list(names) for service, names in data["backends"].items()}
            gaps = data["gaps"]
            unresolved = tuple(_unresolved_from(row) for row in data.get("unresolved", ()))

            texts = list(gaps.values())
            for names in backends.values():
                texts += names

            if all(map(_is_valid, edges)) and all(isinstance(text, str) for text in texts):
                return cls(edges, backends, gaps, unresolved)

        return cls(gaps={"stored edges": "they are not valid"})

    def merged(self, newer: DependencyMap) -> DependencyMap:
        """Returns a map with the edges of both. An edge that both have keeps the newest ``need``
        that is known.
        """
        edges: dict[tuple[object, ...], Edge] = {}
        for edge in (*self.edges, *newer.edges):
            key = edge.caller, edge.target, edge.port, edge.source, edge.detail
            edges[key] = edge if edge.need else edges.get(key, edge)
        return DependencyMap(
            tuple(sorted(edges.values())),
            self.backends | newer.backends,
            self.gaps | newer.gaps,
            tuple(sorted({*self.unresolved, *newer.unresolved})),
        )

    def with_line(self, data: dict[str, Any]) -> DependencyMap:
        """Adds a line of a record. One about the ``whole`` cluster replaces the declared edges of earlier lines."""
        observed = (edge for edge in self.edges if edge.source == "observed")
        earlier = replace(self.only(observed), gaps={}) if data.get("whole") else self
        return earlier.merged(DependencyMap.from_dict(data))

    def only(self, edges: Iterable[Edge]) -> DependencyMap:
        """Returns a map with these edges, and the backends of their targets. It has no unresolved addresses."""
        kept = tuple(sorted(set(edges)))
        targets = dict.fromkeys(edge.target for edge in kept)
        return DependencyMap(
            kept,
            {name: self.backends[name] for name in targets if name in self.backends},
            self.gaps,
        )

    def with_unresolved(self, addresses: Iterable[UnresolvedAddress]) -> DependencyMap:
        """Returns the map with these unresolved addresses in place of its own."""
        return replace(self, unresolved=tuple(sorted(set(addresses))))

    @property
    def gap_text(self) -> str:
        """Says what the map lacks. Empty if everything could be read."""
        by_reason = grouped((reason, kind) for kind, reason in self.gaps.items())
        return "; ".join(
            f"{', '.join(names)} could not be read ({reason})"
            for reason, names in by_reason.items()
        )

    @cached_property
    def needed(self) -> list[Edge]:
        """The edges along which an outage can spread: all but those of calls that a fault search found dispensable."""
        required = {(e.caller, e.target) for e in self.edges if e.need == "required"}
        dispensable = {(e.caller, e.target) for e in self.edges if e.need} - required
        return [edge for edge in self.edges if (edge.caller, edge.target) not in dispensable]

    @cached_property
    def route_backends(self) -> set[str]:
        """The workloads to which an Ingress or another route sends requests."""
        services = {edge.target for edge in self.edges if edge.source == "route"}
        return {workload for service in services for workload in self.backends.get(service, ())}

    @cached_property
    def _incoming(self) -> dict[str, list[Edge]]:
        return grouped((edge.target, edge) for edge in self.needed)

    @cached_property
    def _services(self) -> dict[str, list[str]]:
        return grouped(
            (workload, service)
            for service, workloads in self.backends.items()
            for workload in workloads
        )

    @cached_property
    def dependents_of(self) -> Callable[[str], tuple[str, ...]]:
        """`dependents` with a cache: a report asks several times for each workload."""
        return cache(lambda node: tuple(self.dependents(node)))

    def dependents(self, node: str, also_down: Collection[str] = ()) -> list[str]:
        """Returns the workloads and routes that depend on a workload or Service, the nearest first. A route is named
        ``route HOST`` if it has a host. A Service is down once all of its workloads are."""
        queue = [node]
        down = {node}
        names = dict[str, None]()  # a set that keeps its order
        for current in queue:  # a breadth-first search: the queue grows during the loop
            targets = [current, *self._lost_services(current, down, also_down)]
            for edge in self._edges_to(targets):
                if edge.source == "route":
                    name = f"route {edge.detail}" if edge.detail else edge.caller
                    names[name] = None
                elif edge.caller not in down:
                    names[edge.caller] = None
                    down.add(edge.caller)
                    queue.append(edge.caller)

                if len(names) == MAX_DEPENDENTS:
                    return list(names)
        return list(names)

    def blocked_by(self, node: str, also_down: Collection[str] = ()) -> list[str]:
        """Returns the workloads that survive an outage of this one and its dependents, unless their calls hang."""
        if not self._blocking:
            return []

        down = {node, *self.dependents(node, also_down)}
        targets = set(down)
        for workload in down:
            targets.update(self._lost_services(workload, down, also_down))

        callers = {edge.caller for edge in self._blocking if edge.target in targets}
        return sorted(callers.difference(down, also_down))

    @cached_property
    def _blocking(self) -> list[Edge]:
        return [edge for edge in self.edges if edge.need == "blocking"]

    def _lost_services(
        self, workload: str, down: Collection[str], also_down: Collection[str]
    ) -> list[str]:
        """Returns the Services of a workload of which all backends are down."""
        lost = []
        for service in self._services.get(workload, ()):
            if all(backend in down or backend in also_down for backend in self.backends[service]):
                lost.append(service)
        return lost

    def _edges_to(self, targets: Iterable[str]) -> Iterator[Edge]:
        for target in targets:
            yield from self._incoming.get(target, ())


def _edge_from(row: Any) -> Edge:
    return Edge(**{key: row[key] for key in Edge.__match_args__})


def _unresolved_from(row: Any) -> UnresolvedAddress:
    """Reads an unresolved address from a file. Raises `TypeError` if a field has another type than it should."""
    row = {"port": 0, **row}  # the port is optional
    if type(row["port"]) is not int:
        raise TypeError("not a port")

    address = UnresolvedAddress(**{key: row[key] for key in UnresolvedAddress.__match_args__})
    has_texts = all(
        isinstance(text, str) for text in (address.caller, address.host, address.detail)
    )
    if not has_texts or address.source not in _SOURCES or type(address.is_certain) is not bool:
        raise TypeError("not an unresolved address")
    return address


def _is_valid(edge: Edge) -> bool:
    """Whether the fields of an edge from a file have their declared types."""
    return (
        edge.source in _SOURCES
        and edge.need in _NEEDS
        and type(edge.port) is int
        and all(isinstance(text, str) for text in (edge.caller, edge.target, edge.detail))
    )
