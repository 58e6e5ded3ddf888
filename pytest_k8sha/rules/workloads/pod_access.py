"""How clients reach a server's pods, and what backs a folder of its container."""

from __future__ import annotations

from collections.abc import Collection, Iterable, Mapping
from dataclasses import dataclass
from typing import TYPE_CHECKING

from pytest_k8sha.clusters.kube.objects import labels_of, name_of
from pytest_k8sha.clusters.kube.selectors import covers
from pytest_k8sha.core.addresses import join_host_port

if TYPE_CHECKING:
    from pytest_k8sha.rules.workloads.objects import Object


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
    targets = {
        port,
        *(p.get("name") for p in container.get("ports") or [] if p["containerPort"] == port),
    }
    choices = []
    for service in services:
        spec = service["spec"]
        namespace = service["metadata"]["namespace"]
        selected = [
            name for name, pod in pods.items() if covers(spec.get("selector"), labels_of(pod))
        ]
        ports = [
            p["port"]
            for p in spec.get("ports") or []
            if (p.get("targetPort") or p["port"]) in targets
        ]
        if ports and (count := len({*selected} & {*servers})):
            ip = spec.get("clusterIP") or "None"
            if ip == "None":
                choices.append(
                    (0, count, Route(f"{name_of(service)}.{namespace}.svc:{port}", selected))
                )
            else:
                choices.append((1, count, Route(join_host_port(ip, ports[0]), selected)))

    if not choices:
        return None

    return max(choices, key=lambda choice: choice[:2])[2]


def temporary_volume(pod_spec: Object, container: Object, path: str) -> str:
    """Describes the volume of a path if it ends with the pod; empty if it is persistent."""
    mounts = {
        mount["mountPath"].rstrip("/"): mount["name"]
        for mount in container.get("volumeMounts") or []
    }
    mount_path = max(
        (mount for mount in mounts if f"{path}/".startswith(f"{mount}/")), key=len, default=None
    )
    if mount_path is None:
        return "the container's own file system"

    volume = next(volume for volume in pod_spec["volumes"] if volume["name"] == mounts[mount_path])
    return next((f"an {kind} volume" for kind in ("emptyDir", "ephemeral") if kind in volume), "")
