"""Lists the connections that objects declare, and that a policy may restrict."""

from __future__ import annotations

import re
from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from functools import cache
from typing import TYPE_CHECKING

from pytest_k8sha.clusters.dependencies.controllers import Controllers
from pytest_k8sha.clusters.dependencies.graph import parts_of
from pytest_k8sha.clusters.dependencies.routes import GATEWAY_API, ROUTE_KINDS, route_edges
from pytest_k8sha.clusters.dependencies.services import Services
from pytest_k8sha.clusters.dependencies.settings import disabled_prefixes
from pytest_k8sha.core.grouping import grouped
from pytest_k8sha.core.kubernetes.containers import all_containers, long_running
from pytest_k8sha.core.kubernetes.objects import name_of, value_at
from pytest_k8sha.core.model import ObjectRef
from pytest_k8sha.models.network.calls.network import Endpoint
from pytest_k8sha.models.routes import ingress_classes
from pytest_k8sha.models.routes.unresolved_addresses import place_of

if TYPE_CHECKING:
    from pytest_k8sha.clusters.dependencies.edges import Edge
    from pytest_k8sha.clusters.dependencies.graph import DependencyMap
    from pytest_k8sha.core.kubernetes.objects import Object
    from pytest_k8sha.models.network.calls.network import Network
    from pytest_k8sha.models.network.endpoints import Pod

_PEER_PORT = re.compile(
    r"\b(peers?|cluster|gossip|raft|transport|election|follower|dist|epmd|bus|interbroker|intra|memberlist|serflan)\b"
)
"""Matches the names of the ports over which the members of a StatefulSet talk to each other."""


@dataclass(frozen=True)
class Call:
    """A declared connection. It works if any of ``sources`` reaches any of ``endpoints``."""

    caller: str
    """Who connects, or the route for which a controller does."""
    target: str
    reason: str
    """What declares the call, as a clause."""
    endpoints: Sequence[Endpoint]
    sources: Sequence[Pod] = ()
    """Empty if the caller is no pod, or is not known."""
    service_port: int = 0
    shared_setting: str = ""
    """The setting, if it comes from a ConfigMap that workloads may share without all using it."""


def declared_calls(network: Network, dependencies: DependencyMap) -> Iterator[Call]:
    """Yields the calls that have a namespace with policies at either end."""
    yield from configured_calls(network, dependencies)
    yield from _routed(network)
    yield from _from_api_server(network)
    yield from _from_outside(network)
    yield from _between_members(network)


def configured_calls(network: Network, dependencies: DependencyMap) -> Iterator[Call]:
    """Yields those of `declared_calls` that the settings of workloads declare."""
    configured = (edge for edge in dependencies.edges if edge.source != "route")
    by_call = grouped(((edge.caller, edge.target, edge.port), edge) for edge in configured)
    for (caller, target, port), edges in by_call.items():
        service = network.services.get(target)
        namespaces = (parts_of(caller)[1], parts_of(target)[1])
        if not service or not any(map(network.has_policies, namespaces)):
            continue

        sources = network.pods_of(caller)
        if not sources:
            continue

        spec = network.spec_of(caller)
        disabled = disabled_prefixes(spec, "", {})
        used = [edge for edge in edges if not edge.detail.startswith(disabled)]
        if not used:
            continue

        own = [edge for edge in used if _is_own_setting(edge, spec)]
        edge = (own or used)[0]
        reason = f"{place_of(edge.source, edge.detail)} names it"
        endpoints = network.endpoints(service, port)
        yield Call(caller, target, reason, endpoints, sources, port, "" if own else edge.detail)


def _is_own_setting(edge: Edge, spec: Object) -> bool:
    """Whether the pod template itself has the argument, or names the variable."""
    if edge.source != "environment":
        return edge.source == "arguments"

    for container in all_containers(spec):
        if any(variable["name"] == edge.detail for variable in container.get("env") or ()):
            return True
    return False


def _routed(network: Network) -> Iterator[Call]:
    """Yields the calls from the controller of each Ingress or Gateway API route to its backends."""
    routes = list(network.objects("networking.k8s.io", "Ingress"))
    for kind in ROUTE_KINDS:
        routes += network.objects(GATEWAY_API, kind)
    if not routes:
        return

    services = Services(network.services.values())
    controllers = _ControllerPods(network)
    for route in routes:
        try:
            backends = sorted({(edge.target, edge.port) for edge in route_edges(route, services)})
            sources = controllers.of(route)
        except AttributeError, LookupError, TypeError:
            if network.is_whole_cluster:
                raise
            continue  # no schema has validated the manifest of a route

        for target, port in backends:
            if target not in network.services:
                continue

            namespaces = {parts_of(target)[1], *(pod.namespace.name for pod in sources)}
            if any(map(network.has_policies, namespaces)):
                name = str(ObjectRef.of(route))
                endpoints = network.endpoints(network.services[target], port)
                yield Call(name, target, f"it is a backend of {name}", endpoints, sources, port)


class _ControllerPods:
    """Finds the pods that forward the requests of a route."""

    def __init__(self, network: Network) -> None:
        classes = network.objects("networking.k8s.io", "IngressClass")
        gateways = network.objects(GATEWAY_API, "Gateway")
        self._network = network
        self._classes = {name_of(obj): obj for obj in classes}
        self._controllers = Controllers([*network.services.values(), *classes, *gateways])
        self._of_controller = cache(self._by_chart_labels)

    def of(self, route: Object) -> list[Pod]:
        pods = []
        for service in self._controllers.of(route):
            pods += self._network.backends(service)
        if pods or route["kind"] != "Ingress":
            return pods
        return self._of_controller(ingress_classes.controller_of(route, self._classes))

    def _by_chart_labels(self, controller: str) -> list[Pod]:
        for known in ingress_classes.INGRESS_CONTROLLERS:
            if known.service_labels and controller.startswith(known.controller):
                labels = dict(label.split("=") for label in known.service_labels.split(","))
                return self._network.select_anywhere(labels)
        return []


def _from_api_server(network: Network) -> Iterator[Call]:
    references = []
    for kind in ("ValidatingWebhookConfiguration", "MutatingWebhookConfiguration"):
        for obj in network.objects("admissionregistration.k8s.io", kind):
            for webhook in obj.get("webhooks") or ():
                references.append((obj, value_at(webhook, "clientConfig.service")))
    for obj in network.objects("apiregistration.k8s.io", "APIService"):
        references.append((obj, value_at(obj, "spec.service")))

    for obj, reference in references:
        if not isinstance(reference, dict):
            continue

        target = f"Service {reference.get('namespace')}/{reference.get('name')}"
        if target in network.services and network.has_policies(reference["namespace"]):
            port = reference.get("port", 443)
            endpoints = network.endpoints(network.services[target], port)
            reason = f"{obj['kind']} {name_of(obj)} names it"
            yield Call("the API server", target, reason, endpoints, service_port=port)


def _from_outside(network: Network) -> Iterator[Call]:
    """Yields one call for all ports of a published Service, because some of them may be closed on purpose."""
    for target, service in network.services.items():
        kind = service["spec"].get("type")
        if kind in {"LoadBalancer", "NodePort"} and network.has_policies(parts_of(target)[1]):
            endpoints = network.endpoints(service)
            yield Call("outside clients", target, f"its type is {kind}", endpoints)


def _between_members(network: Network) -> Iterator[Call]:
    for obj in network.objects("apps", "StatefulSet"):
        namespace = obj["metadata"]["namespace"]
        replicas = value_at(obj, "spec.replicas") or 1
        if replicas < 2 or not network.has_policies(namespace):
            continue

        name = str(ObjectRef.of(obj))
        pods = network.pods_of(name)
        if not pods:
            continue

        peer_ports = [port for port in pods[0].ports if _PEER_PORT.search(port.name)]
        for port in peer_ports:
            endpoints = [Endpoint(pod, port.protocol, port.number) for pod in pods]
            yield Call(name, name, f"its members have the port {port.name}", endpoints, pods)

        service_name = obj["spec"].get("serviceName")
        service = network.services.get(f"Service {namespace}/{service_name}")
        first_member = f"{name_of(obj)}-0.{service_name}"
        if service and not peer_ports and first_member in str(long_running(network.spec_of(name))):
            reason = f"its settings name the member {first_member}"
            yield Call(name, name, reason, network.endpoints(service), pods)
