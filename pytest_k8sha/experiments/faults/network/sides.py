"""The two sides of a network fault, with the addresses that their packets carry."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterable, Sequence
from dataclasses import dataclass, field
from ipaddress import ip_network
from typing import TYPE_CHECKING, NamedTuple

from pytest_k8sha.clusters.providers.base import Address
from pytest_k8sha.core.kubernetes.endpoints import endpoints_in
from pytest_k8sha.core.kubernetes.objects import labels_of, name_of, value_at
from pytest_k8sha.core.kubernetes.pod_status import is_terminated
from pytest_k8sha.core.kubernetes.ports import tcp_ports
from pytest_k8sha.core.kubernetes.selectors import covers
from pytest_k8sha.core.kubernetes.well_known_labels import SERVICE_NAME
from pytest_k8sha.experiments.faults import preflight

if TYPE_CHECKING:
    from pytest_k8sha.clusters.cluster import ConnectedCluster
    from pytest_k8sha.core.kubernetes.objects import Object

CLOSED_PORT = 9
"""For measurements where no port is declared. A refusal shows that packets pass too."""


@dataclass(frozen=True)
class Host:
    """A pod, a node, or something else that sends packets. Only one with a ``node`` can get rules."""

    name: str
    addresses: tuple[Address, ...] = field(compare=False)
    """Those with the port 0 are not measured."""
    node: str = ""
    uid: str = ""
    pod: Object = field(default_factory=dict, compare=False)

    @property
    def measured(self) -> list[Address]:
        return [address for address in self.addresses if address.port]


class Sides(NamedTuple):
    """If the fault is between the targets themselves, both lists are the same."""

    targets: list[Host]
    peers: list[Host]


def pod_host(pod: Object, services: Iterable[Object] = ()) -> Host:
    """Returns a pod with its IPs, and the cluster IPs that lead to it. Inside a client, its packets carry those."""
    port = next(iter(tcp_ports(pod["spec"]["containers"])), CLOSED_PORT)
    addresses = [Address(entry["ip"], port) for entry in value_at(pod, "status.podIPs") or []]
    for service in services:
        if covers(service["spec"].get("selector"), labels_of(pod)):
            ips = service["spec"].get("clusterIPs") or []
            addresses += [Address(ip, 0) for ip in ips if ip != "None"]

    node = pod["spec"].get("nodeName", "")
    return Host(_name(pod), tuple(addresses), node, pod["metadata"]["uid"], pod)


def node_host(node: Object) -> Host:
    """Returns a node with its IPs and the CIDRs of its pods."""
    entries = node["status"]["addresses"]
    ips = [entry["address"] for entry in entries if entry["type"] == "InternalIP"]
    addresses = [Address(ip, CLOSED_PORT) for ip in ips]
    addresses += [Address(cidr, 0) for cidr in node["spec"].get("podCIDRs") or []]
    return Host(f"Node {name_of(node)}", tuple(addresses), name_of(node))


def cluster_host(peer: ConnectedCluster, own_nodes: Sequence[Object]) -> Host:
    """Returns another cluster with the addresses of its nodes, pods and load balancers."""
    nodes = peer.resource("v1", "Node").list()
    addresses = [address for node in nodes for address in node_host(node).addresses]
    for service in peer.resource("v1", "Service").list():
        ingresses = value_at(service, "status.loadBalancer.ingress") or []
        addresses += [Address(ingress["ip"], 0) for ingress in ingresses if ingress.get("ip")]

    # Clusters that are not connected may use the same pod CIDRs. Their packets then carry the address of a node.
    own = [ip_network(address.ip) for node in own_nodes for address in node_host(node).addresses]
    distinct = [item for item in addresses if not any(map(ip_network(item.ip).overlaps, own))]
    return Host(f"cluster {peer.name}", tuple(distinct))


def api_server_host(cluster: ConnectedCluster) -> Host:
    """Returns the API server with the addresses of its Service, and the endpoints."""
    service = cluster.resource("v1", "Service").get("kubernetes", "default")["spec"]
    ports = [port["port"] for port in service["ports"]]
    virtual = [Address(ip, port, only_port=True) for ip in service["clusterIPs"] for port in ports]
    return Host("the API server", (*virtual, *api_endpoints(cluster)))


def api_endpoints(cluster: ConnectedCluster) -> list[Address]:
    """Returns the addresses behind the Service ``kubernetes``."""
    slices = cluster.resource("discovery.k8s.io/v1", "EndpointSlice")
    addresses = []
    for item in slices.list("default", labels=f"{SERVICE_NAME}=kubernetes"):
        ips = [ip for endpoint in endpoints_in([item]) for ip in endpoint["addresses"]]
        for port in item.get("ports") or []:
            addresses += [Address(ip, port["port"], only_port=True) for ip in ips]
    return addresses


class _Group(NamedTuple):
    """The pods of one workload on one side: ``target``, ``peer``, or empty for neither."""

    workload: str
    side: str


class PodSides:
    """Keeps pods on their sides while they are replaced. Their labels may change, as in a failover.

    A new pod takes the side of the pod with its name, or else of a missing pod of its workload. An additional pod is a
    target if its whole workload is, and a peer if its workload has one. ``others`` are peers that do not change.
    Without any peer, the fault is between the targets.
    """

    def __init__(
        self,
        cluster: ConnectedCluster,
        targets: Sequence[Object],
        peers: Sequence[Object],
        others: Sequence[Host] = (),
    ) -> None:
        self._cluster = cluster
        self._others = others
        self._is_between_targets = not peers and not others
        self._namespaces = sorted({pod["metadata"]["namespace"] for pod in (*targets, *peers)})

        running = [pod for name in self._namespaces for pod in self._pods(name)]
        self._groups: dict[str, _Group] = {}
        for side, pods in (
            ("", filter(preflight.runs, running)),
            ("peer", peers),
            ("target", targets),
        ):
            self._groups |= {_name(pod): _Group(preflight.workload_key(pod), side) for pod in pods}
        self._sizes = Counter(self._groups.values())

    def current(self) -> Sides:
        """Reads the pods again. A terminating pod stays on its side, since it still sends packets."""
        hosts: dict[str, list[Host]] = {"target": [], "peer": [], "": []}
        for namespace in self._namespaces:
            pods = self._pods(namespace)
            services = self._cluster.resource("v1", "Service").list(namespace)
            for pod in pods:
                if _name(pod) not in self._groups:
                    self._groups[_name(pod)] = self._group_of_new(pod, pods)
                hosts[self._groups[_name(pod)].side].append(pod_host(pod, services))

        if self._is_between_targets:
            return Sides(hosts["target"], hosts["target"])
        return Sides(hosts["target"], [*hosts["peer"], *self._others])

    def _group_of_new(self, new: Object, pods: Sequence[Object]) -> _Group:
        workload = preflight.workload_key(new)
        running = Counter(self._groups.get(_name(pod)) for pod in pods if preflight.runs(pod))
        groups = [_Group(workload, side) for side in ("target", "peer", "")]
        for group in groups:
            if running[group] < self._sizes[group]:
                return group

        target, peer, neither = groups
        if self._sizes[peer]:
            return peer
        if self._sizes[target] and not self._sizes[neither]:
            return target
        return neither

    def _pods(self, namespace: str) -> list[Object]:
        pods = self._cluster.resource("v1", "Pod").list(namespace)
        return [pod for pod in pods if not is_terminated(pod)]


def _name(pod: Object) -> str:
    return str(preflight.pod_target(pod))
