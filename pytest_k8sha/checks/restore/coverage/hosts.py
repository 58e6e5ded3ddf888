"""Finds out whether the host of a backup store is this cluster, and which pods then answer."""

from __future__ import annotations

import re
from collections.abc import Iterator
from dataclasses import dataclass, field
from fnmatch import fnmatchcase
from functools import cached_property
from typing import TYPE_CHECKING

from pytest_k8sha.clusters.dependencies.addresses import Address, has_top_level_domain
from pytest_k8sha.clusters.dependencies.graph import parts_of
from pytest_k8sha.clusters.dependencies.routes import GATEWAY_API, route_edges
from pytest_k8sha.clusters.dependencies.services import Services, split_cluster_suffix
from pytest_k8sha.core.kubernetes.endpoints import endpoints_in, service_selects, slices_of
from pytest_k8sha.core.kubernetes.image_names import program_of
from pytest_k8sha.core.kubernetes.objects import annotations_of, name_of, value_at
from pytest_k8sha.core.kubernetes.pod_status import is_terminated
from pytest_k8sha.core.model import ObjectRef
from pytest_k8sha.core.network.addresses import is_ip_address
from pytest_k8sha.models.backups.objects import is_redacted

if TYPE_CHECKING:
    from pytest_k8sha.core.kubernetes.objects import Object
    from pytest_k8sha.models.backups.objects import ClusterObjects

OBJECT_STORE = re.compile(
    r"\b(minio|seaweedfs|garage|rustfs|versitygw|cloudserver|rest-server)\b(?!-(client|operator))"
)
"""Matches the programs of servers to which backups are uploaded."""
CLOUD_STORAGE = re.compile(
    r"(^|\.)(s3[\w.-]*\.amazonaws\.com(\.cn)?|storage\.googleapis\.com|(blob|file)\.core\.windows\.net"
    r"|(backblazeb2|cloudflarestorage|digitaloceanspaces|linodeobjects|wasabisys|your-objectstorage)\.com"
    r"|s3\.[\w-]+\.scw\.cloud|your-storagebox\.de|storjshare\.io|borgbase\.com|rsync\.net)$"
)
"""Matches the hosts of public storage services."""
_DNS_NAMES = "external-dns.alpha.kubernetes.io/hostname"
_UNREAD_ROUTES = {"IngressRoute", "VirtualService", "HTTPProxy"}
_MAX_ALIASES = 4


@dataclass(frozen=True)
class Server:
    """What answers at a host. ``is_inside`` is None if the objects do not show where it runs."""

    name: str
    is_inside: bool | None
    pods: list[Object] = field(default_factory=list)


class Hosts:
    """The names and addresses of one cluster. Its methods raise the errors of `ClusterObjects.list`."""

    def __init__(self, objects: ClusterObjects) -> None:
        self._objects = objects

    def server_at(self, host: str, port: int, namespace: str, depth: int = 0) -> Server:
        """Returns what a client in ``namespace`` reaches. ``port`` is 0 if it is unknown."""
        if is_redacted(host):
            return Server("an address that is redacted in this copy", None)
        if CLOUD_STORAGE.search(host):
            return Server(host, is_inside=False)
        if depth > _MAX_ALIASES:
            return Server(host, None)

        address = Address(host, port, is_certain=True, may_be_outside=True)
        target, _ = self._dns.resolve(address, namespace) or ("", 0)
        if target in self._services:
            return self._behind(target, depth)

        host = target or host  # an ExternalName Service leads to another host
        exposed = self._exposed_at(host, port, depth)
        if exposed:
            return exposed

        if split_cluster_suffix(host)[1] in {".svc", ".svc.cluster.local"}:
            is_alias = self._dns.has_name(host, namespace)
            return Server(host, None if is_alias else True)
        if target and not (self._ends_in_namespace(host) or self._may_be_own_name(host)):
            return Server(host, is_inside=False)
        return Server(host, None)

    def is_service(self, host: str, namespace: str) -> bool:
        return self._dns.has_name(host, namespace)

    @cached_property
    def object_stores(self) -> list[Object]:
        """The pods of the cluster's own object stores."""
        return list(filter(_is_object_store, self._pods))

    def _exposed_at(self, host: str, port: int, depth: int) -> Server | None:
        """Returns the server for the address of a route, a load balancer, a node or a pod."""
        routed = [target for name, target in self._routes if name == host]
        servers = [self._behind(target, depth) for target in routed or self._balanced(host, port)]
        if servers:
            return max(servers, key=lambda server: any(map(_is_object_store, server.pods)))

        node = self._nodes.get(host)
        if node:
            for name, service in self._services.items():
                if port in _ports(service, "nodePort"):
                    return self._behind(name, depth)
            return Server(f"Node {node}", is_inside=True)

        for pod in self._pods:
            if value_at(pod, "status.podIP") == host:
                return Server(str(ObjectRef.of(pod)), is_inside=True, pods=[pod])
        return None

    def _balanced(self, host: str, port: int) -> list[str]:
        """Returns the Services with an external address. Several can share one, with different ports."""
        return [
            name
            for name, service in self._services.items()
            if host in _external_addresses(service) and port in {0, *_ports(service, "port")}
        ]

    def _behind(self, target: str, depth: int) -> Server:
        """Returns the server behind a target of the dependency map."""
        service = self._services.get(target)
        if service is None:
            return self.server_at(target, 0, "", depth + 1)

        if service["spec"].get("selector"):
            pods = [pod for pod in self._pods if service_selects(service, pod)]
            return Server(target, is_inside=True, pods=pods)

        _, namespace, name = parts_of(target)
        slices = self._objects.list("discovery.k8s.io", "EndpointSlice")
        in_namespace = [item for item in slices if item["metadata"]["namespace"] == namespace]
        for endpoint in endpoints_in(slices_of(name, in_namespace)):
            for address in endpoint.get("addresses") or ():
                return self.server_at(address, 0, "", depth + 1)
        return Server(target, None)

    def _ends_in_namespace(self, host: str) -> bool:
        """Whether a host, such as ``minio.backup``, seems to mean a Service that does not exist."""
        _, _, domain = host.rpartition(".")
        namespaces = map(name_of, self._objects.list("", "Namespace"))
        return not has_top_level_domain(host) and domain in namespaces

    def _may_be_own_name(self, host: str) -> bool:
        """Whether a DNS record or a route that is not visible may lead to an object store in this cluster."""
        if is_ip_address(host) or CLOUD_STORAGE.search(host):
            return False

        stores = self.object_stores
        if not stores:
            return False
        if any(kind in _UNREAD_ROUTES for _, kind in self._objects.kinds):
            return True

        routed = {
            target
            for name, target in self._routes
            if fnmatchcase(host, name or "*") or is_redacted(name)
        }
        for name, service in self._services.items():
            is_external = service["spec"].get("type") in {"LoadBalancer", "NodePort"}
            if (is_external or name in routed) and any(service_selects(service, p) for p in stores):
                return True
        return False

    @cached_property
    def _services(self) -> dict[str, Object]:
        return {str(ObjectRef.of(obj)): obj for obj in self._objects.list("", "Service")}

    @cached_property
    def _dns(self) -> Services:
        return Services(self._services.values())

    @cached_property
    def _pods(self) -> list[Object]:
        return [pod for pod in self._objects.list("", "Pod") if not is_terminated(pod)]

    @cached_property
    def _nodes(self) -> dict[str, str]:
        """The name of each node, by each of its addresses."""
        names = {}
        for node in self._objects.list("", "Node"):
            for entry in value_at(node, "status.addresses") or ():
                names[entry["address"].lower()] = name_of(node)
        return names

    @cached_property
    def _routes(self) -> list[tuple[str, str]]:
        """Each host of a route, with its target."""
        routes = [
            *self._objects.list("networking.k8s.io", "Ingress"),
            *self._objects.list(GATEWAY_API, "HTTPRoute"),
            *self._objects.list(GATEWAY_API, "TLSRoute"),
        ]
        pairs = []
        for route in routes:
            pairs += [(edge.detail, edge.target) for edge in route_edges(route, self._dns)]

        for route in self._objects.list("route.openshift.io", "Route"):
            service = f"{value_at(route, 'spec.to.name')}.{route['metadata']['namespace']}.svc"
            pairs.append((value_at(route, "spec.host") or "", service))
        return pairs


def _external_addresses(service: Object) -> Iterator[str]:
    yield from service["spec"].get("externalIPs") or ()
    for entry in value_at(service, "status.loadBalancer.ingress") or ():
        yield from (entry[key] for key in ("ip", "hostname") if key in entry)
    for name in annotations_of(service).get(_DNS_NAMES, "").split(","):
        yield name.strip().rstrip(".")


def _ports(service: Object, key: str) -> list[int]:
    return [entry[key] for entry in service["spec"].get("ports") or () if entry.get(key)]


def _is_object_store(pod: Object) -> bool:
    # All daemons of Ceph have one image, so its gateway is known by the container's name.
    containers = pod["spec"].get("containers") or ()
    return any(OBJECT_STORE.search(program_of(c)) or c.get("name") == "rgw" for c in containers)
