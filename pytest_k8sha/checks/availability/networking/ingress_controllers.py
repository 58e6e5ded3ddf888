"""Finds the controller of an Ingress, and the address at which requests reach it.

Works with any ingress controller: a `Finder` locates its Service, and the requests follow the first rule of the
Ingress.
"""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from typing import TYPE_CHECKING

from pytest_k8sha.checks.availability.disruptions.replica_loss import ServiceProbe
from pytest_k8sha.core.errors import Inconclusive
from pytest_k8sha.core.finding import Subject
from pytest_k8sha.core.kubernetes.endpoints import load_balancer_addresses
from pytest_k8sha.core.kubernetes.objects import Object, annotations_of, labels_of
from pytest_k8sha.core.kubernetes.ports import protocol_of
from pytest_k8sha.core.kubernetes.selectors import covers
from pytest_k8sha.experiments.probes.node_ports import address_of
from pytest_k8sha.experiments.probes.node_tunnel import with_route
from pytest_k8sha.experiments.probes.target import Target
from pytest_k8sha.models.routes.ingress_classes import SERVICE, chart_labels, class_of, classes
from pytest_k8sha.models.routes.service_frontends import PATH
from pytest_k8sha.models.workloads.model import Inventory, subject

if TYPE_CHECKING:
    from pytest_k8sha.api.cluster import Cluster
    from pytest_k8sha.core.verdicts.judge import Judge
    from pytest_k8sha.models.routes.ingress_classes import Finder

RATE = 10.0
TIMEOUT = 5.0


def find_by_annotation(services: Sequence[Object], ingress: Object, kind: Object) -> Object | None:  # noqa: ARG001 - a `Finder`
    """Finds the Service by the annotation of the IngressClass."""
    service_name = annotations_of(kind).get(SERVICE, "")
    for service in services:
        metadata = service["metadata"]
        if f"{metadata['namespace']}/{metadata['name']}" == service_name:
            return service
    return None


def find_by_address(services: Sequence[Object], ingress: Object, kind: Object) -> Object | None:  # noqa: ARG001
    """Finds the Service by the load-balancer address in the status of the Ingress."""
    addresses = set(load_balancer_addresses(ingress))
    return next((s for s in services if addresses.intersection(load_balancer_addresses(s))), None)


def find_by_labels(services: Sequence[Object], ingress: Object, kind: Object) -> Object | None:  # noqa: ARG001
    """Finds the Service by the labels of a well-known controller's chart."""
    labels = chart_labels(str(kind["spec"].get("controller", "")))
    matching = [service for service in services if covers(labels, labels_of(service))]
    exposed = [s for s in matching if s["spec"].get("type") in {"LoadBalancer", "NodePort"}]

    # A chart may create other Services with the same labels, such as Kong Manager.
    for service in exposed:
        ports = service["spec"].get("ports") or []
        if any(port.get("port") in {80, 443} for port in ports):
            return service

    return exposed[0] if exposed else None


FINDERS: tuple[Finder, ...] = (find_by_annotation, find_by_address, find_by_labels)
"""Tried in this order, after the finders that plugins add with ``pytest_k8sha_ingress_finders``."""


def controller(
    services: Sequence[Object], ingress: Object, kind: Object, more: Iterable[Finder] = ()
) -> Object | None:
    """Returns the Service of the controller that serves an Ingress of the class ``kind``. The finders in ``more`` are
    tried first."""
    for finder in (*more, *FINDERS):
        service = finder(services, ingress, kind)
        if service is not None:
            return service
    return None


def served_ingresses(
    cluster: Cluster, judge: Judge, inventory: Inventory, more: Sequence[Finder] = ()
) -> list[ServiceProbe]:
    """Returns a probe for each Ingress whose controller this machine reaches, and reports the others."""
    services = cluster.resource("v1", "Service").list()
    kinds = classes(cluster)
    reachable = []
    for ingress in inventory.ingresses:
        kind = class_of(ingress, kinds)
        if kind is None:
            judge.inconclusive(
                ingress, "its IngressClass does not exist, so its controller is unknown"
            )
            continue

        service = controller(services, ingress, kind, more)
        if service is None:
            remedy = f"name its Service in the annotation {SERVICE} of the IngressClass"
            judge.inconclusive(
                ingress,
                f"the controller of class {kind['metadata']['name']} was not found: {remedy}",
            )
            continue

        try:
            target = _request_target(cluster, inventory, ingress, service)
            reachable.append(ServiceProbe(Subject(ingress), service, target, RATE, TIMEOUT))
        except Inconclusive as error:
            judge.inconclusive(ingress, error.problem)
    return reachable


def _request_target(
    cluster: Cluster, inventory: Inventory, ingress: Object, service: Object
) -> Target:
    """Returns the controller's address with the host and path of the Ingress's first rule. Raises `Inconclusive` if it
    is unreachable from this machine."""
    rule = (ingress["spec"].get("rules") or [{}])[0]
    host = str(rule.get("host") or "").replace("*", "k8sha")
    paths = (rule.get("http") or {}).get("paths") or [{}]
    path = paths[0].get("path") or "/"
    tls_entries = ingress["spec"].get("tls") or []
    secure = any(not tls.get("hosts") or rule.get("host") in tls["hosts"] for tls in tls_entries)
    scheme = "https" if secure else "http"
    number = 443 if secure else 80
    ports = [p for p in service["spec"]["ports"] if protocol_of(p) == "TCP"]
    matching = [port for port in ports if port["port"] == number or port.get("name") == scheme]
    port = matching[0] if matching else ports[0]
    address = address_of(cluster, service, inventory.nodes, (), port)
    if address is None:
        raise Inconclusive(f"{subject(service)} cannot be reached from this machine")

    path = annotations_of(ingress).get(PATH, path)
    target_host, target_port = address
    target = Target(
        f"{scheme}://{target_host}:{target_port}{path}",
        headers={"Host": host} if host else {},
        verify=False,
    )
    return with_route(cluster, inventory.nodes, target)
