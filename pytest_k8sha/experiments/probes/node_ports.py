"""Finds the address at which this machine reaches a Service, and creates NodePort copies of Services."""

from __future__ import annotations

from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence
from contextlib import contextmanager
from typing import TYPE_CHECKING, Any

from pytest_k8sha.core.errors import K8shaError
from pytest_k8sha.core.kubernetes.conditions import is_ready
from pytest_k8sha.core.kubernetes.objects import labels_of, value_at
from pytest_k8sha.core.model import nonce

if TYPE_CHECKING:
    from pytest_k8sha.clusters.cluster import ConnectedCluster

EXCLUDE_FROM_LOAD_BALANCERS = "node.kubernetes.io/exclude-from-external-load-balancers"
"""The label that excludes a node from load balancers. ``kubeadm`` sets it on control-plane nodes, where the Service
proxy gets the smallest share of a busy machine. https://kubernetes.io/docs/reference/labels-annotations-taints/"""

TOPOLOGY_MODE = "service.kubernetes.io/topology-mode"
"""The annotation that lets a Service route only to pods in the same zone."""


@contextmanager
def node_port(
    cluster: ConnectedCluster, service: Mapping[str, Any], port: Mapping[str, Any]
) -> Iterator[int]:
    """Yields a node port for the pods of a Service, using a copy of the Service that exists during the block."""
    spec = node_port_service(service["spec"], port)
    with temporary_service(
        cluster, nonce("k8sha-twin"), service["metadata"]["namespace"], spec
    ) as number:
        yield number


@contextmanager
def temporary_service(
    cluster: ConnectedCluster,
    name: str,
    namespace: str,
    spec: Mapping[str, Any],
    *,
    must_delete: bool = True,
) -> Iterator[int]:
    """Creates a NodePort Service for the duration of the block, and yields its node port. Without ``must_delete``, a
    failed deletion is left to the cleanup at the end of the run."""
    services = cluster.resource("v1", "Service")
    created = services.create({"metadata": {"name": name}, "spec": spec}, namespace)
    try:
        yield int(created["spec"]["ports"][0]["nodePort"])
    finally:
        try:
            services.delete(name, namespace)
        except K8shaError:
            if must_delete:
                raise


def node_port_service(spec: Mapping[str, Any], port: Mapping[str, Any]) -> dict[str, Any]:
    """Returns the spec of a NodePort Service that routes to the same pods as another Service, on one of its ports."""
    kept = ("selector", "sessionAffinity", "sessionAffinityConfig", "publishNotReadyAddresses")
    copied = {key: spec[key] for key in kept if key in spec}
    service_port = {
        key: port[key] for key in ("name", "protocol", "port", "targetPort") if key in port
    }
    return {"type": "NodePort", **copied, "ports": [service_port]}


def leads_to_all(service: Mapping[str, Any]) -> bool:
    """Returns whether every node forwards to all pods of a Service, and not only to its own
    (https://kubernetes.io/docs/reference/networking/virtual-ips/#traffic-policies)."""
    spec = service["spec"]
    annotations = service["metadata"].get("annotations") or {}
    return (
        spec.get("externalTrafficPolicy") != "Local"
        and not spec.get("trafficDistribution")
        and TOPOLOGY_MODE not in annotations
    )


def address_of(
    cluster: ConnectedCluster,
    service: Mapping[str, Any],
    nodes: Sequence[Mapping[str, Any]],
    avoid: Collection[str],
    port: Mapping[str, Any],
) -> tuple[str, int] | None:
    """Returns where this machine reaches a Service port: at its load balancer, else at its node port, else None."""
    for ingress in value_at(service, "status.loadBalancer.ingress") or []:
        host = ingress.get("ip") or ingress.get("hostname")
        if host:
            return str(host), int(port["port"])

    if not port.get("nodePort"):
        return None

    return node_address(cluster, nodes, avoid, int(port["nodePort"]))


def node_address(
    cluster: ConnectedCluster, nodes: Sequence[Mapping[str, Any]], avoid: Collection[str], port: int
) -> tuple[str, int] | None:
    """Returns the address of a node port for this machine, or None if all usable nodes are in ``avoid``."""
    address = entrance(nodes, avoid)
    if not address:
        return None
    return cluster.provider.dial(cluster.state, address, port)


def entrance(nodes: Iterable[Mapping[str, Any]], avoid: Collection[str] = ()) -> str | None:
    """Returns the address of the first ready node outside of ``avoid``. Nodes that load balancers exclude come last."""
    for node in sorted(nodes, key=lambda node: EXCLUDE_FROM_LOAD_BALANCERS in labels_of(node)):
        if node["metadata"]["name"] in avoid or not is_ready(node):
            continue
        for address in node["status"].get("addresses") or []:
            if address["type"] == "InternalIP":
                return str(address["address"])
    return None
