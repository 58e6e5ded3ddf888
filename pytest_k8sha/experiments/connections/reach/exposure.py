"""Finds what exposes a pod at other addresses than those that `can_reach` tries."""

from __future__ import annotations

from collections.abc import Iterator
from typing import TYPE_CHECKING

from pytest_k8sha.core.kubernetes.containers import long_running
from pytest_k8sha.core.kubernetes.objects import name_of, namespace_of
from pytest_k8sha.core.kubernetes.ports import ports_of, protocol_of
from pytest_k8sha.models.network.endpoints import Pod, Service
from pytest_k8sha.models.routes import routes

if TYPE_CHECKING:
    from pytest_k8sha.clusters.cluster import ConnectedCluster
    from pytest_k8sha.core.kubernetes.objects import Object


def of_ports(
    cluster: ConnectedCluster, target: Object, pods: list[Object], ports: set[tuple[Pod, int]]
) -> Iterator[str]:
    """Describes each host port, Service and route that leads to one of these ports of the target's pods."""
    numbers = {number for _, number in ports}
    for pod in pods:
        for port in ports_of(long_running(pod["spec"])):
            is_published = port.get("hostPort") and not pod["spec"].get("hostNetwork")
            if is_published and port["containerPort"] in numbers:
                yield f"the host port {port['hostPort']} of pod {name_of(pod)}"

    services = cluster.snapshot.current("v1", "Service", namespace_of(target))
    services = [service for service in services if _leads_to(service, ports)]
    for service in services:
        spec = service["spec"]
        was_tried = service["metadata"]["uid"] == target["metadata"]["uid"]
        if spec.get("type") == "LoadBalancer":
            yield f"the load balancer of Service {name_of(service)}"
        elif spec.get("externalIPs"):
            yield f"the external IPs of Service {name_of(service)}"
        elif spec.get("type") == "NodePort" and not was_tried:
            yield f"the node ports of Service {name_of(service)}"

    if services:
        yield from map(str, routes.leading_to(cluster, services))


def _leads_to(obj: Object, ports: set[tuple[Pod, int]]) -> bool:
    service = Service.of(obj)
    pods = {pod for pod, _ in ports}
    for entry in obj["spec"].get("ports") or ():
        if ports.intersection(service.backends(protocol_of(entry), entry["port"], pods)):
            return True
    return False
