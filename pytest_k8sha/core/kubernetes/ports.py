"""The ports of containers, and which of them a Service or a probe means.

A program can listen on a port that its container does not declare. Only a port's name needs a declaration.

Source: ``FindPort`` of the EndpointSlice controller, and ``ServicePort`` in k8s.io/api/core/v1.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from typing import TYPE_CHECKING, Any

from pytest_k8sha.core.kubernetes.containers import long_running

if TYPE_CHECKING:
    from pytest_k8sha.core.kubernetes.objects import Object


def protocol_of(port: Mapping[str, Any]) -> str:
    """Returns the protocol of a port of a container, a Service or a NetworkPolicy."""
    return port.get("protocol") or "TCP"


def ports_of(containers: Iterable[Mapping[str, Any]]) -> list[Object]:
    """Returns the entries of ``ports`` of all the containers."""
    return [port for container in containers for port in container.get("ports") or []]


def host_ports(pod_spec: Mapping[str, Any]) -> list[tuple[int, str, str]]:
    """Returns the number, the protocol and the address of each port of the node that a pod occupies."""
    # With hostNetwork, each container port is a port of the node.
    key = "containerPort" if pod_spec.get("hostNetwork") else "hostPort"
    taken = [port for port in ports_of(long_running(pod_spec)) if port.get(key)]
    return [(port[key], protocol_of(port), port.get("hostIP", "")) for port in taken]


def declared_numbers(containers: Iterable[Mapping[str, Any]]) -> set[int]:
    """Returns the numbers of the ports that containers declare, for any protocol."""
    return {port.get("containerPort", 0) for port in ports_of(containers)}


def tcp_ports(containers: Iterable[Mapping[str, Any]]) -> list[int]:
    """Returns the numbers of the TCP ports that containers declare, in their order."""
    return [port["containerPort"] for port in ports_of(containers) if protocol_of(port) == "TCP"]


def numbers_by_name(containers: Iterable[Mapping[str, Any]]) -> dict[Any, int]:
    """Returns the named ports, for any protocol. Of two with one name, the first counts."""
    numbers: dict[Any, int] = {}
    for port in ports_of(containers):
        if port.get("name"):
            numbers.setdefault(port["name"], port.get("containerPort", 0))
    return numbers


def port_number(spec: Mapping[str, Any], port: int | str) -> int | None:
    """Returns the number of the port that a probe or a hook of a container names.

    The result is None for a name that this container does not declare, even if another one does.
    """
    if isinstance(port, int):
        return port
    return numbers_by_name([spec]).get(port)


def target_of(service_port: Mapping[str, Any]) -> Any:
    """Returns the ``targetPort`` of a Service port, a number or a name. It defaults to ``port``."""
    return service_port.get("targetPort") or service_port.get("port")


def target_port_number(service_port: Mapping[str, Any], pod_spec: Mapping[str, Any]) -> int | None:
    """Returns the port of a pod to which a Service port leads; None if the pod is no endpoint for it.

    A number reaches every selected pod. A name reaches only those that declare it for the same protocol.
    """
    target = target_of(service_port)
    if isinstance(target, int):
        return target

    container = target_container(service_port, pod_spec)
    return port_number(container, target) if container else None


def target_container(service_port: Mapping[str, Any], pod_spec: Mapping[str, Any]) -> Object | None:
    """Returns the first container, or else native sidecar, that declares the target of a Service port."""
    target = target_of(service_port)
    for container in long_running(pod_spec):
        for port in container.get("ports") or ():
            # Kubernetes compares the protocols only to resolve a name.
            has_name = port.get("name") == target and protocol_of(port) == protocol_of(service_port)
            if has_name or port.get("containerPort") == target:
                return container
    return None
