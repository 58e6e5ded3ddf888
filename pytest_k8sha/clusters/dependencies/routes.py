"""Reads the Services to which an Ingress or a Gateway API route sends its requests."""

from __future__ import annotations

from collections.abc import Iterator
from typing import TYPE_CHECKING, Any, cast

from pytest_k8sha.clusters.dependencies.addresses import Address
from pytest_k8sha.clusters.dependencies.edges import Edge
from pytest_k8sha.core.kubernetes.objects import value_at
from pytest_k8sha.core.model import ObjectRef

if TYPE_CHECKING:
    from pytest_k8sha.clusters.dependencies.services import Services
    from pytest_k8sha.core.kubernetes.objects import Object

GATEWAY_API = "gateway.networking.k8s.io"
ROUTE_KINDS = ("HTTPRoute", "GRPCRoute", "TLSRoute", "TCPRoute", "UDPRoute")


def route_edges(route: Object, services: Services) -> Iterator[Edge]:
    """Yields the edges from an Ingress or a Gateway API route to its Services; none for any other object."""
    for host, reference in route_references(route):
        namespace = reference.get("namespace") or route["metadata"].get("namespace", "")
        name: Any = reference.get("name")
        port = _port_number(reference, services.specs.get((namespace, name), {}))

        address = Address(f"{name}.{namespace}.svc", port, is_certain=True, may_be_outside=False)
        target = services.resolve(address, "")
        if target:
            yield Edge(str(ObjectRef.of(route)), *target, "route", host)


def route_references(route: Object) -> Iterator[tuple[str, Object]]:
    """Yields each host of an Ingress or a Gateway API route with a reference to a Service."""
    spec = route.get("spec") or {}
    if route["kind"] == "Ingress":
        yield from ingress_references(spec)
    elif route.get("apiVersion", "").startswith(GATEWAY_API):
        yield from _gateway_references(spec)


def ingress_references(spec: Object) -> Iterator[tuple[str, Object]]:
    """Yields each host of an Ingress with a reference to a Service. The default backend has no host."""
    backends = [("", spec.get("defaultBackend"))]
    for rule in spec.get("rules") or ():
        for path in value_at(rule, "http.paths") or ():
            backends.append((rule.get("host", ""), path.get("backend")))

    for host, backend in backends:
        service = value_at(backend, "service")
        if service:
            yield host, service


def _gateway_references(spec: Object) -> Iterator[tuple[str, Object]]:
    """Yields each host of a Gateway API route with a reference to a Service."""
    references = []
    for rule in spec.get("rules") or ():
        for reference in rule.get("backendRefs") or ():
            gets_traffic = reference.get("weight", 1)
            if reference.get("kind", "Service") == "Service" and gets_traffic:
                references.append(reference)

    for host in spec.get("hostnames") or [""]:
        for reference in references:
            yield host, reference


def _port_number(reference: Object, service_spec: Object) -> int:
    """Returns the port of a reference to a Service; 0 if it is unknown."""
    port = reference.get("port") or 0
    if isinstance(port, dict):  # an Ingress gives its number or its name
        numbers = {entry.get("name"): entry["port"] for entry in service_spec.get("ports") or ()}
        port = port.get("number") or numbers.get(port.get("name"), 0)
    return cast("int", port)
