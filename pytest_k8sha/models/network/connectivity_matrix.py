"""The connectivity matrix: for each connection between pods, what the policies specify and what was observed.

A `Cell` is one connection, a `Promise` what the policies specify for it, and a `ProbeResult` what a probe saw.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence
from dataclasses import dataclass
from enum import StrEnum
from itertools import product
from typing import TYPE_CHECKING

from pytest_k8sha.models.network.endpoints import Address, Place, Pod, Service
from pytest_k8sha.models.network.evaluate import (
    OWN_NODE,
    Evaluator,
    exemption,
    is_subject_to_policies,
)
from pytest_k8sha.models.network.resolvers import Connection

if TYPE_CHECKING:
    from pytest_k8sha.models.network.policy import Direction


class Route(StrEnum):
    """How the target is addressed."""

    POD_IP = "pod IP"
    SERVICE_IP = "service IP"
    SERVICE_NAME = "service name"
    NODE_PORT = "node port"
    ADDRESS = "address"


class Expected(StrEnum):
    """What the policies specify. ``UNDEFINED``: the API leaves it to the network plugin, so it is not checked."""

    OPEN = "open"
    BLOCKED = "blocked"
    UNDEFINED = "not defined"


class ConnectionOutcome(StrEnum):
    """The observed result. Only ``BLOCKED`` counts as blocked; an error, a DNS failure or missing data does not."""

    OPEN = "open"
    """The response contained the nonce."""
    REACHED = "reached"
    """No response contained the nonce, but the target was reached: it logged the nonce, or it responded."""
    BLOCKED = "blocked"
    """No answer in time, and the nonce is not in the target's log."""
    REFUSED = "refused"
    """Actively rejected: nothing listens there, or the network rejects instead of dropping."""
    NO_NAME = "name not resolved"
    UNSEEN = "not observed"
    """The probe itself failed."""

    @property
    def through(self) -> bool:
        """Whether the packets arrived."""
        return self in {ConnectionOutcome.OPEN, ConnectionOutcome.REACHED}

    @property
    def known(self) -> bool:
        return self not in {ConnectionOutcome.NO_NAME, ConnectionOutcome.UNSEEN}


class Ask(StrEnum):
    """The probe type: what is sent, and what counts as a response."""

    ECHO = "echo"
    """A nonce, which the probe's own server sends back and logs."""
    HTTP = "http"
    """An HTTP request. Any response proves that a TCP connection was established."""
    SLOW = "slow"
    """An HTTP request to a non-HTTP server, which closes the connection after a few seconds. This proves the same, but
    takes longer than a probe round."""
    DNS = "dns"
    """A DNS query for a name that contains the nonce. The response repeats the query."""


@dataclass(frozen=True)
class Cell:
    """One connection. The probe connects to ``host`` and ``port``. ``ends`` are the possible backends and ports."""

    source: Pod
    route: Route
    protocol: str
    host: str
    port: int
    ends: tuple[tuple[Place, int], ...]
    ask: Ask = Ask.ECHO
    what: str = ""
    """The target's name in messages. If empty, the backend's name is used."""

    @property
    def target(self) -> Place:
        """The first of the possible backends."""
        place, _ = self.ends[0]
        return place

    @property
    def placement(self) -> str:
        """Where the backends are, relative to the source."""
        nodes = {end.node for end, _ in self.ends}
        if len(nodes) != 1 or "" in nodes:
            return "outside" if nodes == {""} else "several nodes"
        if self.source.node in nodes:
            return "same node"
        return "other node"

    def __str__(self) -> str:
        target = self.what or str(self.target)
        return (
            f"{self.source} → {target}, {self.route} {self.protocol}/{self.port}, {self.placement}"
        )


@dataclass(frozen=True)
class ProbeResult:
    """One observation. ``latency`` is the response time in seconds; ``source_ip`` the client IP that the server saw."""

    outcome: ConnectionOutcome
    detail: str = ""
    latency: float | None = None
    source_ip: str = ""


@dataclass(frozen=True)
class Promise:
    """What the policies specify for a connection, and the reasons."""

    expected: Expected
    why: tuple[str, ...]


@dataclass(frozen=True)
class Listener:
    """A probe target: an endpoint, its open ports, and the Services in front of it."""

    place: Place
    ports: tuple[tuple[str, int], ...]
    services: tuple[Service, ...] = ()
    ask: Ask = Ask.ECHO
    what: str = ""


EVERY_ROUTE = (Route.POD_IP, Route.SERVICE_IP, Route.SERVICE_NAME, Route.NODE_PORT)


def cells(
    sources: Iterable[Pod],
    listeners: Sequence[Listener],
    *,
    routes: Sequence[Route] = (Route.POD_IP,),
    nodes: Sequence[Address] = (),
    domain: str = "cluster.local",
) -> list[Cell]:
    """Returns the connections from every source to every listener, on all its ports and routes. ``nodes`` are used for
    node ports."""
    found = []
    for source, to in product(sources, listeners):
        for protocol, number in to.ports:
            for route, host, port, ends in _routes(to, protocol, number, nodes, domain):
                # A target that is no pod has only its address, whichever routes were asked for.
                if route in routes or route is Route.ADDRESS:
                    found.append(Cell(source, route, protocol, host, port, ends, to.ask, to.what))
    return found


def _routes(
    to: Listener, protocol: str, number: int, nodes: Sequence[Address], domain: str
) -> Iterator[tuple[Route, str, int, tuple[tuple[Place, int], ...]]]:
    """Yields each route to one port of a listener, with the host and port to connect to, and the backends."""
    pods = [to.place] if isinstance(to.place, Pod) else []
    yield Route.POD_IP if pods else Route.ADDRESS, to.place.ip, number, ((to.place, number),)
    for service in to.services:
        for entry in service.ports:
            ends = tuple(service.backends(protocol, entry.port, pods))
            if entry.protocol == protocol and number in {port for _, port in ends}:
                yield Route.SERVICE_IP, service.cluster_ip, entry.port, ends
                # The trailing dot bypasses the DNS search list, so there is only one query.
                yield (
                    Route.SERVICE_NAME,
                    f"{service.name}.{service.namespace}.svc.{domain}.",
                    entry.port,
                    ends,
                )
                yield from (
                    (Route.NODE_PORT, node.ip, entry.node_port, ends)
                    for node in nodes
                    if entry.node_port
                )


def promise_for(evaluator: Evaluator, cell: Cell, nodes: Sequence[Address]) -> Promise:
    """Returns what the policies specify for a connection. A Service address is translated to a backend before policies
    apply, so there is an expectation only if all backends agree."""
    promises = []
    for backend, port in cell.ends:
        connection = Connection(cell.source, backend, cell.protocol, port)
        if cell.route is Route.NODE_PORT:
            promises.append(_promise_through_node_port(evaluator, connection, cell, nodes))
        else:
            promises.append(_direct_promise(evaluator, connection))

    if len({promise.expected for promise in promises}) == 1:
        return promises[0]

    reasons = [reason for promise in promises for reason in promise.why]
    return Promise(Expected.UNDEFINED, ("the backends differ", *reasons))


def _direct_promise(evaluator: Evaluator, connection: Connection) -> Promise:
    decision = evaluator.evaluate(*connection)
    to_own_node = decision.why == (OWN_NODE,) and is_subject_to_policies(connection.source)
    if to_own_node and not evaluator.side("Egress", connection).allowed:
        # Calico applies egress policies to it.
        return Promise(Expected.UNDEFINED, decision.why)
    return Promise(Expected.OPEN if decision else Expected.BLOCKED, decision.why)


def _promise_through_node_port(
    evaluator: Evaluator, to_backend: Connection, cell: Cell, nodes: Sequence[Address]
) -> Promise:
    """The API does not define whether policies see the node or the backend, or whether the source address is preserved,
    so there is an expectation only if all variants agree."""

    def decide(direction: Direction, connection: Connection) -> tuple[bool, str]:
        exempt = exemption(connection.source, connection.target)
        if exempt:
            return True, exempt
        side = evaluator.side(direction, connection)
        return side.allowed, str(side)

    entry_node = next((node for node in nodes if node.ip == cell.host), Address(cell.host))
    to_node = to_backend._replace(target=entry_node, port=cell.port)
    from_nodes = [to_backend._replace(source=node) for node in nodes]
    egress = [decide("Egress", variant) for variant in (to_backend, to_node)]
    ingress = [decide("Ingress", variant) for variant in (to_backend, *from_nodes)]

    why = tuple(dict.fromkeys(reason for _, reason in egress + ingress))
    may_leave = [allowed for allowed, _ in egress]
    may_enter = [allowed for allowed, _ in ingress]
    if all(may_leave) and all(may_enter):
        return Promise(Expected.OPEN, why)
    if not any(may_leave) or not any(may_enter):
        return Promise(Expected.BLOCKED, why)

    undefined = "node ports: the API does not say whose address policies see"
    return Promise(Expected.UNDEFINED, (undefined, *why))
