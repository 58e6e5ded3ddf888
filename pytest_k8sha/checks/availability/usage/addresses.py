"""The IPv4 addresses of pods and Services."""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from contextlib import suppress
from ipaddress import IPv4Network, collapse_addresses
from typing import TYPE_CHECKING

from pytest_k8sha.checks.availability.usage.scope import Scope, resource
from pytest_k8sha.clusters.usage.support import USAGE_SUPPORT, NodeAddresses
from pytest_k8sha.core.errors import ApiError
from pytest_k8sha.core.finding import Finding
from pytest_k8sha.core.kubernetes.objects import name_of, value_at
from pytest_k8sha.models.network.address_ranges import ADDRESS_RANGES
from pytest_k8sha.models.usage.figures import Figure, Gap, Observation

if TYPE_CHECKING:
    from pytest_k8sha.core.kubernetes.objects import Object
    from pytest_k8sha.core.model import ObjectRef

POD_CODES = ("node-addresses", "pod-range")
SERVICE_CODES = ("service-range",)

_THRESHOLD = 0.8
"""Lower than for other limits, since it takes long to get another range."""
_THRESHOLD_IF_AUTOSCALED = 0.5
_RESERVED = 3
"""The network, gateway and broadcast addresses of a node's range."""
_HOST_NETWORK_PODS = 3
"""Slots that the agents of a node usually take without an address."""
_MORE_RANGES = (
    "add a pod range if your provider or network add-on allows it, or create node pools with fewer pods and a "
    "smaller range for each node"
)


def of_pods(scope: Scope) -> Iterator[Observation]:
    ranges = _node_ranges(scope)
    for pool, nodes in scope.pools.items():
        yield from _of_pool(scope, pool, nodes, ranges)

    if ranges:
        yield from _of_cluster(scope, list(ranges.values()))
    else:
        yield Gap("the pod range", "the network add-on or the cloud assigns the addresses of pods")

    if scope.usage.peaks.has_failed:  # an earlier finding about a subnet stays open
        yield Gap(scope.cluster, scope.usage.peaks.unavailable)

    for support in USAGE_SUPPORT:
        failure = support.address_failure(scope.usage.peaks)
        if failure:
            yield Finding.failed(
                scope.cluster, failure.seen, code="subnet-full", remedy=failure.remedy
            )


def _node_ranges(scope: Scope) -> dict[str, IPv4Network]:
    """Returns the range of each node. Empty if a network add-on has ranges of its own, and ignores these."""
    for source in ADDRESS_RANGES:
        with ApiError.suppress(403):
            for entry in source.ranges(scope.read_named):
                if entry.purpose == "pods" and not entry.fallback:
                    return {}

    ranges = {}
    for node in scope.nodes:
        for network in _networks(value_at(node, "spec.podCIDRs") or ()):
            ranges[name_of(node)] = network
    return ranges


def _of_pool(
    scope: Scope, pool: ObjectRef, nodes: list[Object], ranges: dict[str, IPv4Network]
) -> Iterator[Observation]:
    """Reports nodes with fewer addresses than pod slots. The scheduler counts only the slots."""
    short = []
    for node in nodes:
        addresses = _addresses_of(scope, node, ranges.get(name_of(node)))
        slots = resource(node.get("status"), "allocatable", "pods")
        if not addresses or slots <= addresses.limit + _HOST_NETWORK_PODS:
            continue

        pods = scope.pods_on(node)
        used = sum(not pod["spec"].get("hostNetwork") for pod in pods)
        if slots > addresses.limit + len(pods) - used:
            short.append((used / addresses.limit, name_of(node), used, slots, addresses))
    if not short:
        return

    _, name, used, slots, addresses = max(short)
    if addresses.is_range:  # AVL-STA-010 reports this for the addresses of a network add-on
        yield Finding.failed(
            pool,
            f"node {name} accepts {slots:.0f} pods, but has {addresses.limit} addresses for them: {addresses.origin}",
            code="more-slots-than-addresses",
            remedy=addresses.remedy,
        )

    yield Figure(
        pool,
        "node-addresses",
        used,
        addresses.limit,
        f"the pods of node {name} use {used} of its {addresses.limit} addresses: {addresses.origin}",
        remedy=addresses.remedy,
        threshold=_THRESHOLD,
        has_fixed_limit=False,
    )


def _addresses_of(scope: Scope, node: Object, network: IPv4Network | None) -> NodeAddresses | None:
    for support in USAGE_SUPPORT:
        if support.node_addresses:
            addresses = support.node_addresses(node, scope.pods_on(node), scope.usage.peaks)
            if addresses:
                return addresses

    if network is None:
        return None

    # The provider `local` gives each node a /24, whatever number of pods it simulates.
    if str(value_at(node, "spec.providerID")).startswith("k8sha://") and network.prefixlen == 24:
        return None

    limit = max(1, network.num_addresses - _RESERVED)
    remedy = f"set the kubelet's maxPods to {limit}, or replace the nodes with ones that have a larger range"
    return NodeAddresses(limit, f"its range is {network}", remedy, is_range=True)


def _of_cluster(scope: Scope, node_ranges: list[IPv4Network]) -> Iterator[Observation]:
    """Each node takes a whole part of the cluster's range, however few pods it runs."""
    uncovered = set(node_ranges)
    for whole in _networks(scope.usage.control_plane.pod_ranges):
        parts = [part for part in node_ranges if part.subnet_of(whole) and part != whole]
        uncovered.difference_update(parts)
        if parts:
            yield from _of_range(scope, whole, parts, is_only=len(parts) == len(node_ranges))

    if uncovered:
        reason = "neither the controller manager nor kube-proxy shows the range from which nodes get theirs"
        yield Gap("the pod range", reason, ("pod-range",))


def _of_range(
    scope: Scope, whole: IPv4Network, parts: list[IPv4Network], *, is_only: bool
) -> Iterator[Observation]:
    used = sum(part.num_addresses for part in parts)
    capacity = whole.num_addresses * len(parts) // used
    seen = f"the pod range {whole} has room for {capacity} nodes, and {len(parts)} exist"

    # With several ranges, it is unknown from which a new node would get its part.
    spare = sum(scaler.spare_nodes or 0 for scaler in scope.autoscalers) if is_only else 0
    can_outgrow = spare > 0 and len(parts) + spare > capacity
    if can_outgrow:
        seen += f"; the autoscaler may add {spare}"
        # A generous maximum is common, and does no harm while the cluster is far from it.
        yield Finding.failed(
            scope.cluster,
            seen,
            code="maximum-exceeds-pod-range",
            remedy=_MORE_RANGES,
            suggestion=True,
        )

    yield Figure(
        scope.cluster,
        f"pod-range:{whole}",
        used,
        whole.num_addresses,
        seen,
        remedy=_MORE_RANGES,
        threshold=_THRESHOLD_IF_AUTOSCALED if can_outgrow else _THRESHOLD,
    )


def of_services(scope: Scope) -> Iterator[Observation]:
    networks = list(collapse_addresses(_networks(scope.usage.control_plane.service_ranges)))
    if not networks:
        yield Gap("the Service range", "no readable ServiceCIDR has an IPv4 range", SERVICE_CODES)
        return

    used = 0
    for service in scope.read("", "Service", ""):
        used += any("." in address for address in value_at(service, "spec.clusterIPs") or ())

    limit = sum(max(1, network.num_addresses - 2) for network in networks)
    yield Figure(
        scope.cluster,
        "service-range",
        used,
        limit,
        f"Services use {used} of the {limit} addresses of {', '.join(map(str, networks))}",
        remedy="add a ServiceCIDR (Kubernetes 1.33 and later), or remove Services that are not needed",
        threshold=_THRESHOLD,
    )


def _networks(values: Iterable[str]) -> Iterator[IPv4Network]:
    for value in values:
        with suppress(ValueError):  # IPv6
            yield IPv4Network(value, strict=False)
