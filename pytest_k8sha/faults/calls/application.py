"""Translates between the addresses that pods connect to and the names that users write."""

from __future__ import annotations

import ipaddress
from collections.abc import Callable, Iterable
from dataclasses import dataclass, field
from typing import TYPE_CHECKING

from pytest_k8sha.clusters.kube.objects import is_being_deleted, labels_of, name_of, owner_of
from pytest_k8sha.core.errors import UsageError

if TYPE_CHECKING:
    from pytest_k8sha.clusters.cluster import Cluster
    from pytest_k8sha.clusters.kube.resources import Object

Address = tuple[str, int]
"""An IP address and a port; 0 is every port."""


@dataclass
class Component:
    """A workload with its pods, or a Service with the pods behind it. ``addresses`` gives the front port of each
    address: the one that the Service declares."""

    kind: str
    namespace: str
    name: str
    pods: list[Object] = field(default_factory=list)
    addresses: dict[Address, int] = field(default_factory=dict)

    def __str__(self) -> str:
        return f"{self.kind} {self.namespace}/{self.name}"


class Application:
    """The workloads of ``namespaces``, and what they may call. A name is ``[KIND/]NAME[.NAMESPACE]``; it needs its
    namespace unless it is unique among ``namespaces``. ``resolve`` looks up a host name in the cluster's DNS."""

    def __init__(self, cluster: Cluster, resolve: Callable[[str], list[str]]) -> None:
        self._cluster = cluster
        self._resolve = resolve
        self.namespaces: list[str] = []
        self.workloads: list[Component] = []
        self._services: list[Component] = []
        self._external_names: dict[str, str] = {}
        self._outside: dict[str, set[str]] = {}
        """The IP addresses that each outside host name has had."""

    def refresh(self, names: Iterable[str] = (), *, everywhere: bool = False) -> None:
        """Reads the objects of ``namespaces`` and of the namespaces in ``names``, or else ``everywhere``."""
        further = {host.rpartition(".")[2] for name in names if "." in (host := _split(name)[0])}
        scope = [""] if everywhere else sorted({*self.namespaces, *further})

        def read(version: str, kind: str) -> list[Object]:
            return [
                obj
                for namespace in scope
                for obj in self._cluster.resource(version, kind).list(namespace)
            ]

        workloads: dict[tuple[str, str, str], Component] = {}
        pods = {
            pod["metadata"]["uid"]: pod
            for pod in read("v1", "Pod")
            if pod["status"].get("phase") == "Running"
        }
        for pod in pods.values():
            workload = workloads.setdefault(key := _workload_of(pod), Component(*key))
            workload.pods.append(pod)
            workload.addresses |= (
                {} if pod["spec"].get("hostNetwork") else {(ip, 0): 0 for ip in ips_of(pod)}
            )

        slices = read("discovery.k8s.io/v1", "EndpointSlice")
        # A pod's address belongs to its headless Service rather than to another one.
        services = sorted(
            read("v1", "Service"), key=lambda service: service["spec"].get("clusterIP") != "None"
        )
        self.workloads = list(workloads.values())
        self._services = [_service(s, slices, pods) for s in services]
        hosts = {
            str(c): s["spec"].get("externalName")
            for c, s in zip(self._services, services, strict=True)
        }
        self._external_names = {service: host for service, host in hosts.items() if host}

    def _find(self, name: str, components: list[Component]) -> list[Component]:
        kind, _, name = name.rpartition("/")
        fitting = [c for c in components if kind in {"", c.kind.lower()}]
        matches = [c for c in fitting if c.name == name and c.namespace in self.namespaces]
        return matches or [c for c in fitting if f"{c.name}.{c.namespace}" == name]

    def name_of(self, component: Component) -> str:
        namesakes = self._find(
            component.name, self._services if component.kind == "Service" else self.workloads
        )
        is_unique = {other.namespace for other in namesakes} == {component.namespace}
        if is_unique:
            return component.name
        return f"{component.name}.{component.namespace}"

    def callers(self, name: str) -> list[Component]:
        return self._find(name, self.workloads)

    def target(self, name: str) -> Component | None:
        """Returns the Service, or else the workload, with this name; None for an outside address."""
        host = _split(name)[0]
        matches = self._find(host, self._services) or self._find(host, self.workloads)
        if len({component.namespace for component in matches}) > 1:
            allowed = [f"{component.name}.{component.namespace}" for component in matches]
            raise UsageError(
                "several namespaces have a target with this name", value=name, allowed=allowed
            )

        return matches[0] if matches else None

    def behind(self, name: str) -> set[str]:
        """Returns the names of the workloads that answer the calls to a target."""
        keys = (
            {_workload_of(pod) for pod in target.pods} if (target := self.target(name)) else set()
        )
        return {self.name_of(c) for c in self.workloads if (c.kind, c.namespace, c.name) in keys}

    def addresses(self, name: str, pod: Object) -> list[Address]:
        """Returns the addresses at which a pod calls a target; none if the target is unknown."""
        (host, port), target = _split(name), self.target(name)
        if target and str(target) not in self._external_names:
            fitting = [
                (address, front)
                for address, front in target.addresses.items()
                if not port or front in {0, port}
            ]
            return sorted((ip, to or port) for (ip, to), _ in fitting)

        host = self._external_names[str(target)] if target else host
        aliases = {
            alias["ip"]
            for alias in pod["spec"].get("hostAliases") or []
            if host in alias["hostnames"]
        }
        in_namespace = f"{host}.{pod['metadata']['namespace']}.svc"  # such as db-0.db
        has_service = "." in host and self._find(host.partition(".")[2], self._services)
        return [
            (ip, port) for ip in sorted(aliases or self._ips(in_namespace if has_service else host))
        ]

    def _ips(self, host: str) -> set[str]:
        try:
            return {str(ipaddress.ip_address(host))}
        except ValueError:
            if host not in self._outside:
                self._outside[host] = set(self._resolve(host) if "." in host else ())
            return self._outside[host]

    def target_at(self, ip: str, port: int, host: str = "") -> str:
        """Returns the name of the target at an address. ``host`` is the name that the client has sent, if any."""
        for component in (*self._services, *self.workloads):
            front = component.addresses.get((ip, port), component.addresses.get((ip, 0)))
            if front is not None:
                has_one_port = front and len(set(component.addresses.values())) == 1
                return self.name_of(component) + ("" if has_one_port else f":{front or port}")

        for service in self._services:
            external = self._external_names.get(str(service))
            if external and service.namespace in self.namespaces and ip in self._ips(external):
                return f"{self.name_of(service)}:{port}"

        if "." in host and not host.replace(".", "").isdigit() and not self.target(host):
            self._outside.setdefault(host, set()).add(ip)

        names = [name for name, ips in self._outside.items() if ip in ips]
        return f"{names[0] if names else f'[{ip}]' if ':' in ip else ip}:{port}"

    def describe(self, name: str) -> tuple[str, int]:
        """Returns a target as the dependency map names it, and its port."""
        (host, port), target = _split(name), self.target(name)
        if not target:
            return (host, port)
        return (str(target), port or max(target.addresses.values(), default=0))

    def require(self, caller: str, target: str) -> None:
        """Raises `UsageError` unless the caller runs with a network of its own, and the target has an address."""
        callers = self.callers(caller)
        if len({workload.namespace for workload in callers}) != 1:
            names = sorted(
                {self.name_of(c) for c in self.workloads if c.namespace in self.namespaces}
            )
            problem = "several namespaces have" if callers else "no running workload has"
            raise UsageError(f"{problem} the name of the caller", value=caller, allowed=names)

        pods = [
            pod for workload in callers for pod in workload.pods if not is_being_deleted(pod)
        ] or callers[0].pods
        if any(pod["spec"].get("hostNetwork") for pod in pods):
            raise UsageError(
                "the caller uses its node's network, so a fault would affect other callers",
                value=caller,
            )

        if not self.addresses(target, pods[0]):
            service = self.target(target)
            if service and service.addresses:
                ports = map(str, sorted(set(service.addresses.values())))
                raise UsageError("the Service has no such port", value=target, allowed=ports)

            names = sorted(
                self.name_of(service)
                for service in self._services
                if service.namespace in self.namespaces
            )
            problem = "the target is no Service with endpoints, and no host name that the cluster can resolve"
            raise UsageError(problem, value=target, allowed=names)


def ips_of(pod: Object) -> list[str]:
    return [entry["ip"] for entry in pod["status"].get("podIPs") or []]


def _split(name: str) -> tuple[str, int]:
    host, _, port = (
        name.rpartition(":")
        if name.rpartition(":")[2].isdigit() and ":" in name
        else (name, "", "0")
    )
    return host.strip("[]").removesuffix(".cluster.local").removesuffix(".svc"), int(port)


def _workload_of(pod: Object) -> tuple[str, str, str]:
    owner = owner_of(pod)
    namespace = pod["metadata"]["namespace"]
    if owner.get("kind") == "ReplicaSet" and (template := labels_of(pod).get("pod-template-hash")):
        return "Deployment", namespace, owner["name"].removesuffix(f"-{template}")
    if owner:
        return (owner["kind"], namespace, owner["name"])

    return ("Pod", namespace, name_of(pod))


def _service(service: Object, slices: list[Object], pods: dict[str, Object]) -> Component:
    namespace = service["metadata"]["namespace"]
    spec = service["spec"]
    component = Component("Service", namespace, name_of(service))
    ports = {
        port.get("name", ""): port["port"]
        for port in spec.get("ports") or []
        if port["protocol"] == "TCP"
    }
    ips = [ip for ip in spec.get("clusterIPs") or [] if ip != "None"]
    component.addresses = {(ip, port): port for ip in ips for port in ports.values()}
    for item in slices:
        if (item["metadata"]["namespace"], labels_of(item).get("kubernetes.io/service-name")) != (
            namespace,
            component.name,
        ):
            continue

        listed = [
            port
            for port in item.get("ports") or []
            if port.get("name", "") in ports and port.get("port")
        ]
        targets = (
            {port["port"]: ports[port.get("name", "")] for port in listed}
            if spec.get("ports")
            else {0: 0}
        )
        for endpoint in (item.get("endpoints") or []) if item["addressType"] != "FQDN" else ():
            component.addresses |= {
                (ip, port): front for ip in endpoint["addresses"] for port, front in targets.items()
            }
            component.pods += filter(
                None, [pods.get((endpoint.get("targetRef") or {}).get("uid", ""))]
            )
    return component
