"""The Services that clients reach only at addresses of nodes. Kubernetes does not move these to another node."""

from __future__ import annotations

from collections.abc import Collection, Iterable, Iterator, Mapping
from dataclasses import dataclass
from typing import TYPE_CHECKING

from pytest_k8sha.core.finding import Subject
from pytest_k8sha.core.kubernetes.endpoints import load_balancer_addresses
from pytest_k8sha.whatif.outcomes import LOST_ADDRESS, Cause, ServiceEffect

if TYPE_CHECKING:
    from pytest_k8sha.core.kubernetes.objects import Object


@dataclass(eq=False)
class NodeAddresses:
    """A Service, and the node that has each of its external addresses."""

    service: Object
    nodes: Mapping[str, str]

    def effect(self, lost: Collection[str]) -> ServiceEffect | None:
        """Returns the effect of losing nodes. None if an address remains, since each leads to all endpoints."""
        if any(node not in lost for node in self.nodes.values()):
            return None

        addresses = ", ".join(f"{address} of node {node}" for address, node in self.nodes.items())
        cause = Cause(LOST_ADDRESS, f"it has no other external address than {addresses}")
        return ServiceEffect(Subject(self.service), len(self.nodes), 0, 0, cause)


def on_nodes(services: Iterable[Object], nodes: Mapping[str, str]) -> Iterator[NodeAddresses]:
    """Yields the Services whose external addresses are all in ``nodes``, which has the node of each address."""
    for service in services:
        addresses = _external_addresses(service)
        if addresses and all(address in nodes for address in addresses):
            yield NodeAddresses(service, {address: nodes[address] for address in addresses})


def _external_addresses(service: Object) -> list[str]:
    spec = service["spec"]
    if spec.get("type") == "ExternalName":
        return [spec["externalName"].rstrip(".")]

    # Without these, it has at most the addresses of a load balancer, whose controller keeps them current.
    if not spec.get("externalIPs"):
        return []

    return [*spec["externalIPs"], *load_balancer_addresses(service)]
