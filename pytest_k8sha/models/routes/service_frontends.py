"""The Services in front of a workload, by their cluster addresses."""

from __future__ import annotations

from dataclasses import dataclass, field, replace
from typing import TYPE_CHECKING, Any

from pytest_k8sha.core.kubernetes.objects import annotations_of, labels_of
from pytest_k8sha.core.kubernetes.ports import port_number, protocol_of, target_port_number
from pytest_k8sha.core.kubernetes.selectors import covers
from pytest_k8sha.core.model import ObjectRef

if TYPE_CHECKING:
    from pytest_k8sha.core.kubernetes.objects import Object
    from pytest_k8sha.models.workloads.model import Inventory, Workload

PATH = "k8sha.dev/traffic-path"
RATE = "k8sha.dev/traffic-rate"
TIMEOUT = "k8sha.dev/traffic-timeout"
"""Service annotations that configure the test traffic: its path, requests per second, and timeout in seconds."""

LOAD = "k8sha.dev/traffic-load"
"""Service annotation: the requests per second at which an autoscaler must scale up."""

INSTANCE = "k8sha.dev/traffic-instance"
"""Service annotation: where a response names the pod that sent it (``body``, ``header:NAME``, ``json:FIELD``)."""

STICKY = "k8sha.dev/sticky"
"""Service annotation: ``true`` if clients need session affinity, such as for in-memory sessions."""

DEFAULT_RATE = 20.0
"""Requests per second, enough to detect an outage of 0.1 s."""

DEFAULT_TIMEOUT = 2.0
DEFAULT_LOAD = 200.0


@dataclass(frozen=True)
class ServiceFrontend:
    """One port of a Service in front of a workload. ``scheme`` is http, https or tcp; ``path`` is empty for tcp."""

    workload: Workload
    service: Object
    address: str
    port: int
    scheme: str
    path: str
    rate: float = DEFAULT_RATE
    timeout: float = DEFAULT_TIMEOUT
    entry: Object = field(default_factory=dict)
    """The entry of ``spec.ports`` in the Service."""
    instance: str = ""
    load: float = DEFAULT_LOAD

    @property
    def sticky(self) -> bool:
        """Whether clients need session affinity, according to the Service's ``sessionAffinity`` or `STICKY`."""
        by_client_ip = (self.service.get("spec") or {}).get("sessionAffinity") == "ClientIP"
        return by_client_ip or str(annotations_of(self.service).get(STICKY, "")).lower() == "true"

    def at(self, host: str, port: int) -> ServiceFrontend:
        """The same port at another address."""
        return replace(self, address=host, port=port)

    @property
    def name(self) -> str:
        return str(self.service["metadata"]["name"])

    @property
    def namespace(self) -> str:
        return str(self.service["metadata"]["namespace"])

    @property
    def host(self) -> str:
        """The address as a URL contains it: an IPv6 address is in brackets."""
        if ":" not in self.address:
            return self.address
        return f"[{self.address}]"

    @property
    def url(self) -> str:
        return f"{self.scheme}://{self.host}:{self.port}{self.path}"

    @property
    def ref(self) -> ObjectRef:
        return ObjectRef("Service", self.name, self.namespace)

    def __str__(self) -> str:
        return str(self.ref)


def fronts(inventory: Inventory) -> list[ServiceFrontend]:
    """The Service ports of every scalable workload, except headless Services, whose clients address the pods."""
    return [frontend for workload in inventory.scalable for frontend in of(inventory, workload)]


def of(inventory: Inventory, workload: Workload) -> list[ServiceFrontend]:
    """One `ServiceFrontend` for each Service of the workload that has a cluster IP and a TCP port."""
    frontends = []
    for service in inventory.services_of(workload):
        spec = service.get("spec") or {}
        address = spec.get("clusterIP") or "None"
        ports = [p for p in spec.get("ports") or [] if protocol_of(p) == "TCP"]
        if address != "None" and ports and _selects_all(inventory, service, workload):
            frontends.append(_frontend(inventory, workload, service, ports[0]))
    return frontends


def _frontend(
    inventory: Inventory, workload: Workload, service: Object, port: Object
) -> ServiceFrontend:
    """Builds the frontend for one port of a Service.

    The request is that of a readiness probe, unless the annotations of the Service say
    otherwise.
    """
    scheme, path = _scheme_and_path(inventory, workload, port)
    if scheme == "tcp":
        scheme, path = _shared_request(inventory, service, port)

    annotations = annotations_of(service)
    if annotations.get(PATH) and scheme == "tcp":
        scheme = "http"

    return ServiceFrontend(
        workload,
        service,
        address=service["spec"]["clusterIP"],
        port=int(port["port"]),
        scheme=scheme,
        path=annotations.get(PATH, path),
        rate=_number(annotations.get(RATE), DEFAULT_RATE, most=1000.0),
        timeout=_number(annotations.get(TIMEOUT), DEFAULT_TIMEOUT, most=60.0),
        entry=port,
        instance=str(annotations.get(INSTANCE, "")),
        load=_number(annotations.get(LOAD), DEFAULT_LOAD, most=1000.0),
    )


def _selects_all(inventory: Inventory, service: Object, workload: Workload) -> bool:
    """Whether a Service selects every replica: one for a single pod or role cannot hide the loss of that pod."""
    selector = service["spec"].get("selector")
    return covers(selector, workload.labels) or all(
        covers(selector, labels_of(p)) for p in inventory.pods_of(workload)
    )


def _shared_request(inventory: Inventory, service: Object, port: Object) -> tuple[str, str]:
    """The scheme and path of any workload behind a Service that has them: its pods all get the same requests."""
    selector = service["spec"].get("selector")
    for workload in inventory.indexes.workloads[service["metadata"].get("namespace", "")]:
        if workload.replicas and covers(selector, workload.labels):
            scheme, path = _scheme_and_path(inventory, workload, port)
            if scheme != "tcp":
                return scheme, path
    return "tcp", ""


def _scheme_and_path(inventory: Inventory, workload: Workload, port: Object) -> tuple[str, str]:
    """The scheme and path for requests to a Service port, taken from the readiness probe of the same container port."""
    target = target_port_number(port, workload.pod)
    for container in inventory.serving(workload):
        http_get = (container.get("readinessProbe") or {}).get("httpGet")
        if not http_get:
            continue

        # Both the probe and the Service may name the port, or give its number.
        if target and port_number(container, http_get.get("port")) == target:
            is_secure = str(http_get.get("scheme", "HTTP")).upper() == "HTTPS"
            scheme = "https" if is_secure else "http"
            return scheme, str(http_get.get("path") or "/")
    return "tcp", ""


def _number(annotation: Any, default: float, *, most: float) -> float:
    """The number in an annotation, or the default where that is missing or out of range."""
    try:
        number = float(annotation)
    except TypeError, ValueError:
        return default
    return number if 0 < number <= most else default
