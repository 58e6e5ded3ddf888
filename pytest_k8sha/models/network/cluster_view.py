"""What the evaluation of an add-on's policies reads from a cluster."""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from typing import TYPE_CHECKING

from pytest_k8sha.core.errors import RequestError
from pytest_k8sha.core.kubernetes.containers import all_containers
from pytest_k8sha.core.kubernetes.objects import labels_of, name_of
from pytest_k8sha.core.kubernetes.ports import ports_of, protocol_of, target_of
from pytest_k8sha.core.kubernetes.selectors import covers
from pytest_k8sha.models.network.conditions import (
    Condition,
    End,
    Unknown,
    all_of,
    any_of,
    equals,
    port_range,
    selected,
)
from pytest_k8sha.models.network.endpoints import TCP, Pod
from pytest_k8sha.models.network.policy import Selector

if TYPE_CHECKING:
    from pytest_k8sha.clusters.cluster import ConnectedCluster
    from pytest_k8sha.core.kubernetes.objects import Object


@dataclass
class ClusterView:
    """Gives an add-on read access to a cluster. ``namespaces`` and ``pods`` are those of the tenants. The methods
    raise `RequestError`."""

    cluster: ConnectedCluster
    namespaces: Mapping[str, Object]
    pods: Sequence[Object]
    _lists: dict[tuple[str, str], Sequence[Object]] = field(default_factory=dict)

    def objects(self, group: str, kind: str) -> list[Object]:
        """Returns all objects of a kind; none, without a request, if the cluster does not serve it."""
        served = next(
            (each for each in self.cluster.kinds if (each.group, each.kind) == (group, kind)), None
        )
        if served is None:
            return []
        listed = self.cluster.snapshot.current(served.api_version, kind)
        return [{**obj, "apiVersion": served.api_version, "kind": kind} for obj in listed]

    def settings(self, *, name: str = "", label: str = "") -> list[Object]:
        """Returns the ConfigMaps with a name or a label, except those in the namespaces of tenants, who could forge
        them."""
        resource = self.cluster.resource("v1", "ConfigMap")
        config_maps = (
            resource.list(fields=f"metadata.name={name}") if name else resource.list(labels=label)
        )
        return [obj for obj in config_maps if obj["metadata"]["namespace"] not in self.namespaces]

    def account_labels(self, namespace: str, name: str) -> Mapping[str, str] | None:
        """Returns the labels of a service account; None if service accounts cannot be listed."""
        try:
            accounts = self._in_namespace("ServiceAccount", namespace)
        except RequestError:
            return None
        return next((labels_of(account) for account in accounts if name_of(account) == name), {})

    def services(self, pod: Pod) -> list[Object]:
        """Returns the Services that select a pod."""
        services = self._in_namespace("Service", pod.namespace.name)
        return [
            service for service in services if covers(service["spec"].get("selector"), pod.labels)
        ]

    def service_ports(self, pod: Pod) -> Iterator[tuple[int, Object]]:
        """Yields each port of a pod that a Service targets, with the Service's entry for it."""
        for service in self.services(pod):
            for entry in service["spec"].get("ports") or ():
                number = pod.target_port(entry)
                if number:
                    yield number, entry

    def backends(
        self, end: End, namespace: str, name: str, *, with_ports: bool = False
    ) -> Condition:
        """Returns when an end is a backend of a Service."""
        services = self._in_namespace("Service", namespace)
        spec = next((obj["spec"] for obj in services if name_of(obj) == name), None)
        # The backends of default/kubernetes are the API servers, which are not pods of a tenant.
        if spec is None or (namespace, name) == ("default", "kubernetes"):
            return False
        if not spec.get("selector"):
            return Unknown(f"the endpoints of Service {namespace}/{name}, which has no selector")

        selector = Selector.model_validate({"matchLabels": spec["selector"]})
        ports = any_of(map(_target_port, spec.get("ports") or ())) if with_ports else True
        return all_of([equals(end, "namespace", namespace), selected(selector, end), ports])

    def _in_namespace(self, kind: str, namespace: str) -> Sequence[Object]:
        if (kind, namespace) not in self._lists:
            self._lists[kind, namespace] = self.cluster.snapshot.current("v1", kind, namespace)
        return self._lists[kind, namespace]

    def read_services(self) -> None:
        """Reads the tenants' Services now, so that `service_ports` cannot fail later."""
        for namespace in self.namespaces:
            self._in_namespace("Service", namespace)


def _target_port(entry: Object) -> Condition:
    protocol = protocol_of(entry)
    target = target_of(entry)
    if isinstance(target, str):
        return port_range(protocol, name=target)
    return port_range(protocol, target, target)


def declared_ports(pod: Object) -> frozenset[tuple[str, int]]:
    """Returns the protocol and the number of each ``containerPort`` of a pod."""
    ports = ports_of(all_containers(pod.get("spec") or {}))
    return frozenset((protocol_of(port), port["containerPort"]) for port in ports)


def account_of(pod: Object) -> str:
    return str((pod.get("spec") or {}).get("serviceAccountName") or "default")


def tcp_ports(text: str) -> Condition:
    """Converts a list such as ``80,8000-8010``, or ``*`` for all ports."""
    if text.strip() == "*":
        return port_range(TCP)

    ports: list[Condition] = []
    for entry in filter(None, map(str.strip, text.split(","))):
        start, _, end = entry.partition("-")
        if start.isdecimal() and (end or start).isdecimal():
            ports.append(port_range(TCP, int(start), int(end or start)))
        else:
            ports.append(Unknown(f"the port {entry!r}"))
    return any_of(ports)
