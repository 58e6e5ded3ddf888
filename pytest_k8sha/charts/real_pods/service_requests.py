"""Chooses the request for a Service from its pods, so that a chart needs no configuration."""

from __future__ import annotations

from dataclasses import dataclass, field
from typing import TYPE_CHECKING

from pytest_k8sha.core.errors import NotEvaluated
from pytest_k8sha.core.kubernetes.endpoints import service_selects
from pytest_k8sha.core.kubernetes.objects import annotations_of, value_at
from pytest_k8sha.core.kubernetes.pod_status import is_serving
from pytest_k8sha.core.kubernetes.ports import port_number, target_container, target_port_number
from pytest_k8sha.experiments.probes.target import Target
from pytest_k8sha.models.routes.service_frontends import PATH

if TYPE_CHECKING:
    from collections.abc import Iterable

    from pytest_k8sha.core.kubernetes.objects import Object

_ANSWERS = tuple(range(200, 500))
"""Includes 404, because the other version may not have the path."""
_DRAINING = 503
"""What a program that shuts down gracefully answers to its probe, while it still serves its users."""


@dataclass(frozen=True)
class Request:
    """What is sent to one port of a Service."""

    port: int
    scheme: str = "tcp"
    path: str = field(default="", repr=False)
    headers: dict[str, str] = field(default_factory=dict, repr=False)
    statuses: tuple[int, ...] = _ANSWERS

    def target(self, host: str, port: int) -> Target:
        address = f"[{host}]" if ":" in host else host
        url = f"{self.scheme}://{address}:{port}/{self.path.lstrip('/')}"
        # Like the kubelet, it accepts any certificate.
        return _NodePortTarget(url, headers=self.headers, status=self.statuses, verify=False)


class _NodePortTarget(Target):
    def describe(self) -> Object:
        # With a reused source port, the node would route a request to the pod of the earlier connection.
        return {**super().describe(), "rotate_ports": True}


def choose(service: Object, pods: Iterable[Object]) -> Request:
    """Returns a request for the first port with a known HTTP path, else for the first. Raises `NotEvaluated`."""
    spec = service["spec"]
    if not spec.get("selector") or spec.get("type") == "ExternalName":
        raise NotEvaluated("it selects no pods")
    if spec.get("clusterIP") == "None":
        raise NotEvaluated("it is headless")
    if spec.get("publishNotReadyAddresses"):
        raise NotEvaluated("it publishes pods that are not ready")

    requests = for_each_port(service, pods)
    if not requests:
        raise NotEvaluated("it has no ready pod behind a TCP port")
    return min(requests, key=lambda request: request.scheme == "tcp")


def for_each_port(service: Object, pods: Iterable[Object]) -> list[Request]:
    """Returns a request for each TCP port that leads to a ready pod."""
    ready = [pod for pod in pods if is_serving(pod)]
    requests = []
    for port, target in target_ports(service).items():
        containers = [container_behind(service, port, pod) for pod in ready]
        container = next(filter(None, containers), None)
        if container:
            requests.append(_request(service, port, target, container))
    return requests


def target_ports(service: Object) -> dict[int, int | str]:
    """Returns the target of each TCP port."""
    entries = service["spec"].get("ports") or ()
    return {entry["port"]: entry["targetPort"] for entry in entries if entry["protocol"] == "TCP"}


def container_behind(service: Object, port: int, pod: Object) -> Object | None:
    """Returns the container of a pod that gets the requests to a port; None if the pod gets none."""
    if not service_selects(service, pod):
        return None

    entry = {"targetPort": target_ports(service)[port]}
    if not target_port_number(entry, pod["spec"]):
        return None

    # A number also reaches a pod that does not declare it.
    first: Object = pod["spec"]["containers"][0]
    return target_container(entry, pod["spec"]) or first


def _request(service: Object, port: int, target: int | str, container: Object) -> Request:
    own_path = annotations_of(service).get(PATH)
    for probe in ("readinessProbe", "livenessProbe", "startupProbe"):
        http = value_at(container, f"{probe}.httpGet")
        if not http or port_number(container, http["port"]) != port_number(container, target):
            continue

        scheme = http["scheme"].lower()
        headers = {header["name"]: header["value"] for header in http.get("httpHeaders") or ()}
        if own_path:
            return Request(port, scheme, own_path, headers)
        return Request(port, scheme, http["path"], headers, (*_ANSWERS, _DRAINING))

    if own_path:
        return Request(port, "https" if port == 443 else "http", own_path)
    return Request(port)
