"""Lists the addresses and ports at which a Service, a workload or a pod can be reached."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from typing import TYPE_CHECKING

from pytest_k8sha.core.errors import Inconclusive, UsageError
from pytest_k8sha.core.kubernetes.containers import all_containers
from pytest_k8sha.core.kubernetes.objects import name_of
from pytest_k8sha.core.kubernetes.ports import protocol_of
from pytest_k8sha.core.network.addresses import join_host_port
from pytest_k8sha.models.network.cluster_view import declared_ports
from pytest_k8sha.models.network.endpoints import TCP, Namespace, Pod, Service
from pytest_k8sha.models.workloads import ports as pod_ports

if TYPE_CHECKING:
    from pytest_k8sha.core.kubernetes.objects import Object

EVALUATION = (
    "`k8sha tenants reach --fleet FILE`; "
    "for tenants that a test creates, call the check that docs/network-isolation.md names"
)
"""Ends a remedy with the means to evaluate policies. Without a fleet file, the command would read the demo fleet."""


@dataclass(frozen=True)
class Destination:
    """An address to connect to. ``backends`` are the pods and ports behind it, which are what policies see."""

    name: str
    ip: str
    port: int
    backends: tuple[tuple[Pod, int], ...]
    protocol: str = TCP
    is_primary: bool = True
    """Whether the target's clients need it. Other destinations are only further ways into its pods."""
    is_node_port: bool = False

    def __str__(self) -> str:
        return f"{self.name} ({join_host_port(self.ip, self.port)})"


@dataclass(frozen=True)
class ReadyPods:
    """A Service, a workload or a pod, with the objects of its ready pods."""

    obj: Object
    namespace: Namespace
    objects: Sequence[Object]

    @property
    def pods(self) -> list[Pod]:
        return [Pod.of(obj, self.namespace) for obj in self.objects]

    def __str__(self) -> str:
        return f"{self.obj['kind'].lower()}/{name_of(self.obj)} in {self.namespace.name}"


def destinations_of(target: ReadyPods, port: int | str) -> list[Destination]:
    """Returns the destinations for one port, or for all if it is 0. Raises unless there is one with TCP."""
    is_service = target.obj["kind"] == "Service"
    destinations = list(_of_service(target, port)) if is_service else []
    if not (is_service and port):
        destinations += _of_pods(target, port, is_primary=not is_service)

    if not destinations:
        problem = f"{target} has no port named {port!r}" if port else f"{target} declares no port"
        raise UsageError(problem, remedy="pass port=NUMBER")
    if not any(each.protocol == TCP for each in destinations):
        raise Inconclusive(
            f"{target} has no TCP port to try, and only a TCP server is certain to answer",
            remedy=f"evaluate the policies between tenants with {EVALUATION}",
        )
    return unique(destinations)


def unique(destinations: Sequence[Destination]) -> list[Destination]:
    """Keeps the first destination for each address and port."""
    by_address: dict[tuple[str, int, str], Destination] = {}
    for each in destinations:
        by_address.setdefault((each.ip, each.port, each.protocol), each)
    return list(by_address.values())


def at_pod(pod: Pod, protocol: str, port: int, *, is_primary: bool) -> Iterator[Destination]:
    """Yields a port at each address of a pod."""
    for ip in pod.ips or (pod.ip,):
        # In a dual-stack cluster, a server may listen in only one family.
        is_needed = is_primary and ip == pod.ip
        yield Destination(f"pod {pod.name}", ip, port, ((pod.at(ip), port),), protocol, is_needed)


def _of_service(target: ReadyPods, port: int | str) -> Iterator[Destination]:
    service = Service.of(target.obj)
    for entry in _selected_ports(target, port):
        protocol = protocol_of(entry)
        backends = tuple(service.backends(protocol, entry["port"], target.pods))
        if not backends:
            raise Inconclusive(
                f"no pod of {target} has a port named {entry['targetPort']!r}",
                remedy="correct the targetPort of the Service",
            )

        if service.cluster_ip != "None":
            yield Destination("the Service", service.cluster_ip, entry["port"], backends, protocol)
        for pod, number in backends:
            yield from at_pod(pod, protocol, number, is_primary=True)

        if entry.get("nodePort"):
            for ip in sorted({obj["status"]["hostIP"] for obj in target.objects}):
                yield Destination(
                    "the node port",
                    ip,
                    entry["nodePort"],
                    backends,
                    protocol,
                    is_primary=False,
                    is_node_port=True,
                )


def _selected_ports(target: ReadyPods, port: int | str) -> list[Object]:
    entries: list[Object] = target.obj["spec"].get("ports") or []
    if not port:
        return entries

    selected = [entry for entry in entries if port in {entry["port"], entry.get("name")}]
    if not selected:
        allowed = [str(entry["port"]) for entry in entries]
        allowed += [entry["name"] for entry in entries if entry.get("name")]
        raise UsageError(f"{target} has no such port", value=port, allowed=allowed)
    return selected


def _of_pods(target: ReadyPods, port: int | str, *, is_primary: bool) -> Iterator[Destination]:
    for obj, pod in zip(target.objects, target.pods, strict=True):
        ports = set(declared_ports(obj))
        if not port:
            probed = pod_ports.probed(all_containers(obj.get("spec") or {}))
            ports |= {(TCP, number) for number in probed}
        elif isinstance(port, str):
            ports = {(each.protocol, each.number) for each in pod.ports if each.name == port}
        else:
            ports = {each for each in ports if each[1] == port} or {(TCP, port)}

        for protocol, number in sorted(ports):
            yield from at_pod(pod, protocol, number, is_primary=is_primary)
