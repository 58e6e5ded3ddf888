"""Which pods and endpoints a Service has. `ports` tells on which port.

Source: ``podToEndpoint`` of the EndpointSlice controller, and ``EndpointConditions`` in k8s.io/api/discovery/v1.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from typing import Any

from pytest_k8sha.core.kubernetes.objects import Object, labels_of, value_at
from pytest_k8sha.core.kubernetes.pod_status import is_serving
from pytest_k8sha.core.kubernetes.selectors import covers
from pytest_k8sha.core.kubernetes.well_known_labels import SERVICE_NAME


def service_selects(service: Object, pod: Object) -> bool:
    """Whether a pod is in the namespace of a Service and matches its selector. An empty selector matches no pod."""
    if pod["metadata"].get("namespace") != service["metadata"].get("namespace"):
        return False
    return covers(service["spec"].get("selector"), labels_of(pod))


def serving_pods(service: Object, pods: Iterable[Object]) -> list[Object]:
    """Returns the pods of a Service that are ready and not terminating."""
    return [pod for pod in pods if service_selects(service, pod) and is_serving(pod)]


def service_name_of(endpoint_slice: Mapping[str, Any]) -> str:
    """Returns the name of the Service to which an EndpointSlice belongs; empty if it names none."""
    return labels_of(endpoint_slice).get(SERVICE_NAME, "")


def slices_of(service_name: str, slices: Iterable[Object]) -> list[Object]:
    """Returns the EndpointSlices of a Service, among those of its namespace."""
    return [item for item in slices if service_name_of(item) == service_name]


def endpoints_in(slices: Iterable[Mapping[str, Any]]) -> list[Object]:
    """Returns the endpoints of EndpointSlices, ready or not. A pod has one for each address family."""
    return [endpoint for item in slices for endpoint in item.get("endpoints") or ()]


def ready_endpoints(slices: Iterable[Mapping[str, Any]]) -> list[Object]:
    """Returns the endpoints that get new connections. One without the condition is ready."""
    endpoints = endpoints_in(slices)
    return [item for item in endpoints if value_at(item, "conditions.ready") is not False]


def is_serving_endpoint(endpoint: Mapping[str, Any]) -> bool:
    """Whether an endpoint can answer, and is not terminating."""
    conditions = endpoint.get("conditions") or {}
    # `ready` is always true with publishNotReadyAddresses, so `serving` counts where it is set.
    serving = conditions.get("serving", conditions.get("ready", True))
    return bool(serving) and not conditions.get("terminating")


def load_balancer_addresses(obj: Object) -> list[str]:
    """Returns the IP addresses or host names in the status of a Service or an Ingress."""
    entries = value_at(obj, "status.loadBalancer.ingress") or ()
    addresses = (entry.get("ip") or entry.get("hostname") for entry in entries)
    return [address for address in addresses if address]


def is_headless(service: Object) -> bool:
    """Whether a Service has no cluster IP, so that its name resolves to the addresses of its pods."""
    return bool(value_at(service, "spec.clusterIP") == "None")


def is_exposed(service: Object) -> bool:
    """Whether clients outside the cluster can connect to a Service."""
    spec = service.get("spec") or {}
    return spec.get("type") in {"LoadBalancer", "NodePort"} or bool(spec.get("externalIPs"))
