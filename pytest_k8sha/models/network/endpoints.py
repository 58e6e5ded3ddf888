"""The endpoints of connections: namespaces, pods, non-pod addresses and Services."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping
from dataclasses import dataclass, field, replace
from typing import Any

from pytest_k8sha.core.kubernetes.containers import long_running
from pytest_k8sha.core.kubernetes.objects import labels_of, name_of
from pytest_k8sha.core.kubernetes.ports import protocol_of, target_of, target_port_number
from pytest_k8sha.core.kubernetes.selectors import covers
from pytest_k8sha.core.model import ObjectRef

Labels = Mapping[str, str]

TCP = "TCP"
UDP = "UDP"
SCTP = "SCTP"

OUTSIDE = "192.0.2.10"
"""An address in TEST-NET-1 (RFC 5737), which represents a peer outside the cluster."""


@dataclass(frozen=True)
class Namespace:
    name: str
    labels: Labels = field(default_factory=dict, hash=False)

    @classmethod
    def of(cls, obj: Mapping[str, Any]) -> Namespace:
        return cls(name_of(obj), dict(labels_of(obj)))


@dataclass(frozen=True)
class NamedPort:
    """A port that a container declares under a name."""

    name: str
    number: int
    protocol: str = TCP


def _named_ports(pod_spec: Mapping[str, Any]) -> Iterator[NamedPort]:
    for container in long_running(pod_spec):
        for port in container.get("ports") or []:
            if port.get("name"):
                yield NamedPort(port["name"], port["containerPort"], protocol_of(port))


@dataclass(frozen=True)
class Pod:
    """A pod as a policy sees it. ``ip`` is the address that the connection uses; `at` selects another one."""

    name: str
    namespace: Namespace
    ip: str
    labels: Labels = field(default_factory=dict, hash=False)
    node: str = ""
    host_network: bool = False
    ports: tuple[NamedPort, ...] = ()
    ips: tuple[str, ...] = ()

    @classmethod
    def of(cls, obj: Mapping[str, Any], namespace: Namespace) -> Pod:
        """Converts a Pod object, which must have ``status.podIP``."""
        spec = obj["spec"]
        status = obj.get("status") or {}
        return cls(
            name=name_of(obj),
            namespace=namespace,
            ip=status["podIP"],
            labels=dict(labels_of(obj)),
            node=spec.get("nodeName", ""),
            host_network=bool(spec.get("hostNetwork")),
            ports=tuple(_named_ports(spec)),
            ips=tuple(entry["ip"] for entry in status.get("podIPs") or []),
        )

    def at(self, ip: str) -> Pod:
        """Returns the pod as it appears when it uses one of its addresses."""
        return self if ip == self.ip else replace(self, ip=ip)

    def same(self, other: Place) -> bool:
        """Whether ``other`` is this pod, at any of its addresses."""
        if not isinstance(other, Pod):
            return False
        return self.namespace.name == other.namespace.name and self.name == other.name

    def number(self, name: str, protocol: str) -> set[int]:
        """The numbers of a named port on this pod: none, one, or several if containers differ only by protocol."""
        return {p.number for p in self.ports if p.name == name and p.protocol == protocol}

    def target_port(self, service_port: Mapping[str, Any]) -> int | None:
        """The port of this pod to which a Service port leads; None if the pod lacks its name."""
        ports = [
            {"name": p.name, "containerPort": p.number, "protocol": p.protocol} for p in self.ports
        ]
        # A name is unique only within a container.
        return target_port_number(service_port, {"containers": [{"ports": [p]} for p in ports]})

    def __str__(self) -> str:
        return f"{self.namespace.name}/{self.name}"


@dataclass(frozen=True)
class Address:
    """A peer that is not a pod. ``node`` is set for a node's address."""

    ip: str
    name: str = ""
    node: str = ""

    def __str__(self) -> str:
        return self.name or self.ip


Place = Pod | Address


def namespaces_of(ends: Iterable[Place]) -> list[ObjectRef]:
    """Returns the namespaces of the ends that are pods."""
    return [ObjectRef.for_namespace(end.namespace.name) for end in ends if isinstance(end, Pod)]


@dataclass(frozen=True)
class ServicePort:
    """A port of a Service. ``target`` is a number, or the name of a port of the pods behind the service."""

    port: int
    target: int | str
    protocol: str = TCP
    node_port: int = 0


@dataclass(frozen=True)
class Service:
    """A Service as read from the cluster. Without a ``selector``, its endpoints are set manually and not modelled."""

    name: str
    namespace: str
    cluster_ip: str
    ports: tuple[ServicePort, ...]
    selector: Labels = field(default_factory=dict, hash=False)

    @classmethod
    def of(cls, obj: Mapping[str, Any]) -> Service:
        spec = obj["spec"]
        ports = tuple(
            ServicePort(
                port["port"],
                target_of(port),
                protocol_of(port),
                port.get("nodePort", 0),
            )
            for port in spec.get("ports") or []
        )
        meta = obj["metadata"]
        return cls(
            meta["name"],
            meta["namespace"],
            spec.get("clusterIP", ""),
            ports,
            dict(spec.get("selector") or {}),
        )

    def backends(self, protocol: str, port: int, pods: Iterable[Pod]) -> list[tuple[Pod, int]]:
        """Returns the backend pods of a Service port, each with its target port.

        Policies apply to the backend and never to the Service IP, which is translated before they are evaluated.
        """
        backends = []
        for entry in self.ports:
            if (entry.protocol, entry.port) != (protocol, port) or not self.selector:
                continue

            for pod in pods:
                if pod.namespace.name != self.namespace or not covers(self.selector, pod.labels):
                    continue

                number = pod.target_port({"targetPort": entry.target, "protocol": protocol})
                if number:
                    backends.append((pod, number))
        return backends

    def __str__(self) -> str:
        return f"service {self.namespace}/{self.name}"
