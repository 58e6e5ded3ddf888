"""Translates between the addresses that pods connect to and the names that users write."""

from __future__ import annotations

import ipaddress
from collections.abc import Callable, Iterable
from dataclasses import dataclass, field
from typing import TYPE_CHECKING

from pytest_k8sha.core.errors import UsageError
from pytest_k8sha.core.grouping import grouped
from pytest_k8sha.core.kubernetes.endpoints import service_name_of
from pytest_k8sha.core.kubernetes.objects import is_being_deleted, name_of
from pytest_k8sha.core.kubernetes.owners import workload_of

if TYPE_CHECKING:
    from pytest_k8sha.clusters.cluster import ConnectedCluster
    from pytest_k8sha.core.kubernetes.objects import Object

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

    def __init__(self, cluster: ConnectedCluster, resolve: Callable[[str], list[str]]) -> None:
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
        hosts = [_split(name)[0] for name in names]
        further = {host.rpartition(".")[2] for host in hosts if "." in host}
        scope = [""] if everywhere else sorted({*self.namespaces, *further})

        def read(version: str, kind: str) -> list[Object]:
            objects = []
            for namespace in scope:
                objects += self._cluster.resource(version, kind).list(namespace)
            return objects

        running = [pod for pod in read("v1", "Pod") if pod["status"].get("phase") == "Running"]
        pods = {pod["metadata"]["uid"]: pod for pod in running}
        slices = grouped(
            ((item["metadata"]["namespace"], service_name_of(item)), item)
            for item in read("discovery.k8s.io/v1", "EndpointSlice")
        )
        services = read("v1", "Service")
        # A pod's address belongs to its headless Service rather than to another one.
        services.sort(key=lambda service: service["spec"].get("clusterIP") != "None")

        components = []
        external_names = {}
        for service in services:
            component = _service(service, slices, pods)
            components.append(component)
            if service["spec"].get("externalName"):
                external_names[str(component)] = service["spec"]["externalName"]

        self.workloads = _workloads(pods.values())
        self._services = components
        self._external_names = external_names

    def _find(self, name: str, components: list[Component]) -> list[Component]:
        kind, _, name = name.rpartition("/")
        fitting = [c for c in components if kind in {"", c.kind.lower()}]
        matches = [c for c in fitting if c.name == name and c.namespace in self.namespaces]
        return matches or [c for c in fitting if f"{c.name}.{c.namespace}" == name]

    def name_of(self, component: Component) -> str:
        """Returns the shortest name that identifies a component: without its namespace if that is unique."""
        namesakes = self._find(
            component.name, self._services if component.kind == "Service" else self.workloads
        )
        is_unique = {other.namespace for other in namesakes} == {component.namespace}
        if is_unique:
            return component.name
        return f"{component.name}.{component.namespace}"

    def callers(self, name: str) -> list[Component]:
        """Returns the workloads with this name."""
        return self._find(name, self.workloads)

    def pods_of(self, caller: str) -> list[Object]:
        """Returns the running pods of the workloads with this name."""
        return [pod for workload in self.callers(caller) for pod in workload.pods]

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
        target = self.target(name)
        if not target:
            return set()

        keys = {_workload_key(pod) for pod in target.pods}
        return {self.name_of(c) for c in self.workloads if (c.kind, c.namespace, c.name) in keys}

    def addresses(self, name: str, pod: Object) -> list[Address]:
        """Returns the addresses at which a pod calls a target; none if the target is unknown."""
        host, port = _split(name)
        target = self.target(name)
        if not target:
            return [(ip, port) for ip in self._ips_for_pod(host, pod)]
        if str(target) in self._external_names:
            return [(ip, port) for ip in self._ips_for_pod(self._external_names[str(target)], pod)]

        # The port 0 stands for any port.
        addresses = []
        for (ip, target_port), service_port in target.addresses.items():
            if not port or service_port in {0, port}:
                addresses.append((ip, target_port or port))
        return sorted(addresses)

    def _ips_for_pod(self, host: str, pod: Object) -> list[str]:
        """Returns the addresses that a host name has for a pod."""
        host_aliases = pod["spec"].get("hostAliases") or []
        aliases = {alias["ip"] for alias in host_aliases if host in alias["hostnames"]}
        if aliases:
            return sorted(aliases)

        # A name such as db-0.db is that of a pod behind a Service.
        if "." in host and self._find(host.partition(".")[2], self._services):
            return sorted(self._ips(f"{host}.{pod['metadata']['namespace']}.svc"))
        return sorted(self._ips(host))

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
            if front is None:
                continue
            has_one_port = front and len(set(component.addresses.values())) == 1
            if has_one_port:
                return self.name_of(component)
            return f"{self.name_of(component)}:{front or port}"

        for service in self._services:
            external = self._external_names.get(str(service))
            if external and service.namespace in self.namespaces and ip in self._ips(external):
                return f"{self.name_of(service)}:{port}"

        return f"{self._outside_name(ip, host)}:{port}"

    def _outside_name(self, ip: str, host: str) -> str:
        """Returns the first host name that a client has sent to an address outside the cluster, or else the address."""
        is_domain = "." in host and not host.replace(".", "").isdigit()
        if is_domain and not self.target(host):
            self._outside.setdefault(host, set()).add(ip)

        names = [name for name, ips in self._outside.items() if ip in ips]
        if names:
            return names[0]
        return f"[{ip}]" if ":" in ip else ip

    def describe(self, name: str) -> tuple[str, int]:
        """Returns a target as the dependency map names it, and its port."""
        host, port = _split(name)
        target = self.target(name)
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


def is_same_name(first: str, second: str) -> bool:
    """Returns whether two names agree, apart from a kind, namespace or port that only one has."""
    first_host, first_port = _split(first.rpartition("/")[2])
    second_host, second_port = _split(second.rpartition("/")[2])
    if first_port and second_port and first_port != second_port:
        return False

    shorter, longer = sorted([first_host, second_host], key=len)
    return shorter in {longer, longer.rpartition(".")[0]}


def _split(name: str) -> tuple[str, int]:
    """Splits ``db.shop.svc:5432`` into ``db.shop`` and 5432. Without a port, that is 0."""
    host, colon, port = name.rpartition(":")
    if not (colon and port.isdigit()):
        host = name
        port = "0"
    return host.strip("[]").removesuffix(".cluster.local").removesuffix(".svc"), int(port)


def _workload_key(pod: Object) -> tuple[str, str, str]:
    """Returns the kind, namespace and name of a pod's workload."""
    kind, name = workload_of(pod)
    return kind, pod["metadata"]["namespace"], name


def _service(
    service: Object, slices: dict[tuple[str, str], list[Object]], pods: dict[str, Object]
) -> Component:
    """Returns a Service with its own addresses, and those of its endpoints."""
    spec = service["spec"]
    component = Component("Service", service["metadata"]["namespace"], name_of(service))

    tcp_ports = [port for port in spec.get("ports") or [] if port["protocol"] == "TCP"]
    ports = {port.get("name", ""): port["port"] for port in tcp_ports}
    for ip in spec.get("clusterIPs") or []:
        if ip != "None":
            component.addresses |= {(ip, port): port for port in ports.values()}

    for item in slices.get((component.namespace, component.name), ()):
        if item["addressType"] == "FQDN":
            continue

        # A headless Service without ports leads to every port of its pods.
        targets = _target_ports(item, ports) if spec.get("ports") else {0: 0}
        for endpoint in item.get("endpoints") or []:
            for ip in endpoint["addresses"]:
                component.addresses |= {(ip, port): front for port, front in targets.items()}

            target_ref = endpoint.get("targetRef") or {}
            pod = pods.get(target_ref.get("uid", ""))
            if pod:
                component.pods.append(pod)
    return component


def _target_ports(item: Object, service_ports: dict[str, int]) -> dict[int, int]:
    """Returns the port of the Service for each port of an EndpointSlice."""
    targets = {}
    for port in item.get("ports") or []:
        name = port.get("name", "")
        if name in service_ports and port.get("port"):
            targets[port["port"]] = service_ports[name]
    return targets


def _workloads(pods: Iterable[Object]) -> list[Component]:
    workloads: dict[tuple[str, str, str], Component] = {}
    for pod in pods:
        key = _workload_key(pod)
        workload = workloads.setdefault(key, Component(*key))
        workload.pods.append(pod)
        # A pod in the host's network shares its address with the node.
        if not pod["spec"].get("hostNetwork"):
            workload.addresses |= {(ip, 0): 0 for ip in ips_of(pod)}
    return list(workloads.values())
