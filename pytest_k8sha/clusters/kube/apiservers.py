"""The API servers that a cluster lists: the endpoints of the Service ``default/kubernetes``."""

from __future__ import annotations

from typing import TYPE_CHECKING

from pytest_k8sha.core.kubernetes.endpoints import endpoints_in
from pytest_k8sha.core.kubernetes.well_known_labels import SERVICE_NAME

if TYPE_CHECKING:
    from pytest_k8sha.clusters.kube.client import Client
    from pytest_k8sha.core.kubernetes.objects import Object


def endpoints(client: Client) -> dict[str, int]:
    """Returns the port of each API server, ready or not, sorted by address. Raises `ApiError`, `TransportError`."""
    resource = client.resource("discovery.k8s.io/v1", "EndpointSlice")
    slices = resource.list("default", labels=f"{SERVICE_NAME}=kubernetes")

    ports = {}
    for endpoint_slice in slices:
        port = _first_port(endpoint_slice)
        for endpoint in endpoints_in([endpoint_slice]):
            for address in endpoint.get("addresses") or []:
                ports[address] = port

    return dict(sorted(ports.items()))


def _first_port(endpoint_slice: Object) -> int:
    for entry in endpoint_slice.get("ports") or []:
        if entry.get("port"):
            port: int = entry["port"]
            return port
    return 443
