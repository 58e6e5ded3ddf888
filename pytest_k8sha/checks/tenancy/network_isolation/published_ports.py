"""Finds the ports of a pod that anybody can reach through a route, a load balancer or a node port."""

from __future__ import annotations

import re
from typing import TYPE_CHECKING

from pytest_k8sha.clusters.dependencies.routes import route_edges
from pytest_k8sha.clusters.dependencies.services import Services
from pytest_k8sha.core.kubernetes.objects import annotations_of, value_at
from pytest_k8sha.core.model import ObjectRef
from pytest_k8sha.models.network.endpoints import TCP, Pod, Service
from pytest_k8sha.models.network.port_ranges import PortRange
from pytest_k8sha.models.routes import routes

if TYPE_CHECKING:
    from pytest_k8sha.api.cluster import Cluster
    from pytest_k8sha.core.kubernetes.objects import Object

_MAY_RESTRICT = re.compile(
    r"auth|allow-?list|white-?list|source-range|inbound-cidrs|middlewares|plugins"
)
"""Matches the keys of the annotations with which controllers ask for a login or limit the clients."""
_ACCESS_POLICY = re.compile(r"^(Security|Auth\w*|Traffic)Policy$")
"""Matches the kinds with which implementations of the Gateway API ask for a login."""


def of_pod(cluster: Cluster, pod: Pod) -> dict[PortRange, str]:
    """Returns the published ports of a pod, each with the object that publishes it. Raises `RequestError`."""
    namespace = pod.namespace.name
    objects = cluster.snapshot.current("v1", "Service", namespace)
    services = {str(ObjectRef.of(obj)): Service.of(obj) for obj in objects}

    # Each entry is the publishing object, and the Service with its protocol and port.
    entries: list[tuple[str, Service, str, int]] = []
    for obj in filter(_is_open_service, objects):
        name = str(ObjectRef.of(obj))
        service = services[name]
        entries += [(name, service, port.protocol, port.port) for port in service.ports]

    resolver = Services(objects)
    has_policies = any(_ACCESS_POLICY.search(kind.kind) for kind in cluster.kinds)
    for route in filter(_is_open_route, routes.in_namespace(cluster, namespace)):
        # A policy attaches itself to a route of the Gateway API, which shows nothing of it.
        if has_policies and route["kind"] != "Ingress":
            continue

        for edge in route_edges(_for_all_paths(route), resolver):
            if edge.target in services:
                entries.append((edge.caller, services[edge.target], TCP, edge.port))

    published = {}
    for publisher, service, protocol, port in entries:
        for _, number in service.backends(protocol, port, [pod]):
            published[PortRange(protocol, number, number)] = publisher
    return published


def _for_all_paths(route: Object) -> Object:
    """Returns a route without the rules that publish only some requests, such as those for ``/public``."""
    spec = route["spec"]
    rules = []
    for rule in spec.get("rules") or ():
        if route["kind"] == "Ingress":
            paths = [p for p in value_at(rule, "http.paths") or () if _is_catch_all_path(p)]
            rules.append({**rule, "http": {"paths": paths}})
        elif not rule.get("matches") or any(map(_is_catch_all_match, rule["matches"])):
            rules.append(rule)
    return {**route, "spec": {**spec, "rules": rules}}


def _is_catch_all_path(path: Object) -> bool:
    return path.get("pathType") != "Exact" and path.get("path", "/") in {"", "/", "/*"}


def _is_catch_all_match(match: Object) -> bool:
    return match in ({}, {"path": {"type": "PathPrefix", "value": "/"}})


def _is_open_service(service: Object) -> bool:
    spec = service["spec"]
    if spec.get("type") not in {"LoadBalancer", "NodePort"}:
        return False
    return not spec.get("loadBalancerSourceRanges") and not _may_restrict_clients(service)


def _is_open_route(route: Object) -> bool:
    """Whether a route admits everybody. If it does not, a direct connection to its pods bypasses the restriction."""
    if _may_restrict_clients(route):
        return False
    if route["kind"] == "Ingress":
        return True

    spec = route["spec"]
    for rule in spec.get("rules") or ():
        filters = {entry.get("type") for entry in rule.get("filters") or ()}
        if filters & {"ExtensionRef", "ExternalAuth"}:
            return False

    # A route whose parent is a Service belongs to a mesh, and publishes nothing.
    return any(parent.get("kind") != "Service" for parent in spec.get("parentRefs") or ())


def _may_restrict_clients(obj: Object) -> bool:
    return any(_MAY_RESTRICT.search(key) for key in annotations_of(obj))
