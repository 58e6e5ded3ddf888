"""How clients reach a server's pods, and what backs a folder of its container."""

from __future__ import annotations

from collections.abc import Collection, Iterable, Mapping
from dataclasses import dataclass
from typing import TYPE_CHECKING

from pytest_k8sha.core.kubernetes.containers import volume_at
from pytest_k8sha.core.kubernetes.objects import labels_of, name_of
from pytest_k8sha.core.kubernetes.ports import target_of
from pytest_k8sha.core.kubernetes.selectors import covers
from pytest_k8sha.core.network.addresses import join_host_port

if TYPE_CHECKING:
    from pytest_k8sha.core.kubernetes.objects import Object


@dataclass(frozen=True)
class Route:
    """The ``HOST:PORT`` of a Service inside the cluster, and the names of the pods that it selects."""

    address: str
    pods: list[str]


def route_to(
    services: Iterable[Object],
    pods: Mapping[str, Object],
    servers: Collection[str],
    container: Object,
    port: int,
) -> Route | None:
    """Returns the Service that clients probably use to reach a port of the ``servers`` among ``pods``: preferably one
    with a cluster IP, and of those the one that selects the most servers."""
    names = [p.get("name") for p in container.get("ports") or [] if p["containerPort"] == port]
    targets = {port, *names}

    choices = []
    for service in services:
        spec = service["spec"]
        selector = spec.get("selector")
        selected = [name for name, pod in pods.items() if covers(selector, labels_of(pod))]
        server_count = len(set(selected).intersection(servers))
        service_port = _port_for(spec, targets)
        if service_port is None or not server_count:
            continue

        ip = spec.get("clusterIP") or "None"
        has_ip = ip != "None"
        if has_ip:
            address = join_host_port(ip, service_port)
        else:  # the name of a headless Service resolves to the pods, so their own port applies
            address = f"{name_of(service)}.{service['metadata']['namespace']}.svc:{port}"
        choices.append(((has_ip, server_count), Route(address, selected)))

    if not choices:
        return None

    _, route = max(choices, key=lambda choice: choice[0])
    return route


def _port_for(service_spec: Object, targets: Collection[object]) -> int | None:
    """Returns the first port of a Service that leads to one of the container's port names or numbers."""
    for entry in service_spec.get("ports") or []:
        if target_of(entry) in targets:
            port: int = entry["port"]
            return port
    return None


def temporary_volume(pod_spec: Object, container: Object, path: str) -> str:
    """Describes the volume of a path if it ends with the pod; empty if it is persistent."""
    name = volume_at(container, path)
    if not name:
        return "the container's own file system"

    volume = next(volume for volume in pod_spec["volumes"] if volume["name"] == name)
    for kind in ("emptyDir", "ephemeral"):
        if kind in volume:
            return f"an {kind} volume"
    return ""
