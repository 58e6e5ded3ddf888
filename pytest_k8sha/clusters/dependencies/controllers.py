"""Finds the Service of the ingress controller or gateway through which the requests of a route arrive."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from typing import TYPE_CHECKING

from pytest_k8sha.clusters.dependencies.routes import GATEWAY_API
from pytest_k8sha.core.grouping import grouped
from pytest_k8sha.core.kubernetes.default_classes import is_default_class
from pytest_k8sha.core.kubernetes.objects import (
    annotations_of,
    labels_of,
    name_of,
    namespace_of,
    value_at,
)

if TYPE_CHECKING:
    from pytest_k8sha.core.kubernetes.objects import Object

_CLASS_ANNOTATION = "kubernetes.io/ingress.class"
_GATEWAY_LABEL = f"{GATEWAY_API}/gateway-name"
"""An implementation puts this label on the objects that it generates for a Gateway."""
_RELEASE_LABELS = ("app.kubernetes.io/name", "app.kubernetes.io/instance")
_WEB_PORTS = frozenset({80, 443})


class Controllers:
    """The IngressClasses, Gateways and Services of a cluster."""

    def __init__(self, objects: Sequence[Object]) -> None:
        by_kind = grouped((obj["kind"], obj) for obj in objects)
        self._services = by_kind.get("Service", [])
        self._classes = by_kind.get("IngressClass", [])
        self._gateways = by_kind.get("Gateway", [])

        # A controller without such a Service, like that of a cloud's load balancer, does not carry the requests.
        self._entry_points = [
            service
            for service in self._services
            if value_at(service, "spec.type") in {"LoadBalancer", "NodePort"}
        ]

    def of(self, route: Object) -> Iterator[Object]:
        """Yields the Services in front of an Ingress or a Gateway API route. None if the objects do not show which."""
        if route["kind"] == "Ingress":
            yield from self._of_ingress(route)
            return

        for gateway in self._parents(route):
            yield from self._of_gateway(gateway)

    def in_front_of(self, obj: Object) -> list[Object]:
        """Like `of`, for an Ingress or a Gateway."""
        return self._of_ingress(obj) if obj["kind"] == "Ingress" else self._of_gateway(obj)

    def _of_ingress(self, ingress: Object) -> list[Object]:
        # The same controller often has further Services, such as for its admin interface.
        candidates = [service for service in self._entry_points if _ports(service) & _WEB_PORTS]

        addresses = _external_addresses(ingress)
        by_address = [service for service in candidates if addresses & _external_addresses(service)]
        if by_address:
            return _if_same_pods(by_address)

        release = _release(self._class_of(ingress))
        if not all(release):
            return []
        return _if_same_pods([service for service in candidates if _release(service) == release])

    def _class_of(self, ingress: Object) -> Object:
        """Returns the IngressClass of an Ingress; an empty object if it has none."""
        name = value_at(ingress, "spec.ingressClassName")
        name = name or annotations_of(ingress).get(_CLASS_ANNOTATION)
        for ingress_class in self._classes:
            is_default = is_default_class("IngressClass", ingress_class)
            if name_of(ingress_class) == name or (is_default and not name):
                return ingress_class
        return {"metadata": {}}

    def _parents(self, route: Object) -> Iterator[Object]:
        for parent in value_at(route, "spec.parentRefs") or ():
            if parent.get("kind", "Gateway") != "Gateway":
                continue

            wanted = parent.get("namespace") or namespace_of(route), parent.get("name")
            for gateway in self._gateways:
                if (namespace_of(gateway), name_of(gateway)) == wanted:
                    yield gateway

    def _of_gateway(self, gateway: Object) -> list[Object]:
        generated = []
        for service in self._services:
            has_label = labels_of(service).get(_GATEWAY_LABEL) == name_of(gateway)
            if has_label and namespace_of(service) == namespace_of(gateway):
                generated.append(service)
        if generated:
            return _if_same_pods(generated)

        addresses = {entry.get("value") for entry in value_at(gateway, "status.addresses") or ()}
        ports = {listener.get("port") for listener in value_at(gateway, "spec.listeners") or ()}
        by_address = []
        for service in self._services:
            own = {value_at(service, "spec.clusterIP"), *_external_addresses(service)} - {None}
            if addresses & own and ports & _ports(service):
                by_address.append(service)
        return _if_same_pods(by_address)


def _if_same_pods(services: Sequence[Object]) -> list[Object]:
    """Returns the first Service if all select the same pods. Otherwise it is not known which one is meant."""
    pods = [(namespace_of(service), value_at(service, "spec.selector")) for service in services]
    if not services or any(other != pods[0] for other in pods):
        return []
    return [services[0]]


def _ports(service: Object) -> set[int]:
    return {entry.get("port") for entry in value_at(service, "spec.ports") or ()}


def _release(obj: Object) -> tuple[str | None, ...]:
    return tuple(labels_of(obj).get(key) for key in _RELEASE_LABELS)


def _external_addresses(obj: Object) -> set[str]:
    entries = value_at(obj, "status.loadBalancer.ingress") or ()
    return {entry.get("ip") or entry.get("hostname") for entry in entries} - {None}
