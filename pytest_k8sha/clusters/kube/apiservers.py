"""The API servers that a cluster lists: the endpoints of the Service ``default/kubernetes``."""

from __future__ import annotations

from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from pytest_k8sha.clusters.kube.client import Client


def endpoints(client: Client) -> dict[str, int]:
    """Returns the port of each API server, ready or not, sorted by address. Raises `ApiError`, `TransportError`."""
    slices = client.resource("discovery.k8s.io/v1", "EndpointSlice").list(
        "default", labels="kubernetes.io/service-name=kubernetes"
    )
    ports = {
        address: next((port["port"] for port in part.get("ports") or [] if port.get("port")), 443)
        for part in slices
        for endpoint in part.get("endpoints") or []
        for address in endpoint.get("addresses") or []
    }
    return {address: ports[address] for address in sorted(ports)}
