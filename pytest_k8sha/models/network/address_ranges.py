"""The address ranges of a cluster, the networks that connect it to other clusters, and the ranges that overlap."""

from __future__ import annotations

from collections.abc import Callable, Collection, Iterable, Iterator, Sequence
from dataclasses import dataclass, field
from functools import cache, cached_property
from ipaddress import (
    IPv4Network,
    IPv6Network,
    collapse_addresses,
    ip_address,
    ip_network,
    summarize_address_range,
)
from itertools import combinations, product
from typing import TYPE_CHECKING, Literal, Protocol

from pytest_k8sha.core.kubernetes.objects import Object, name_of, value_at
from pytest_k8sha.core.registry import ExtensionPoint

if TYPE_CHECKING:
    from pytest_k8sha.clusters.cluster import ConnectedCluster

Purpose = Literal["pods", "services", "load-balancers", "global"]
"""``global`` addresses stand for those of pods and Services in a network that translates addresses."""

NOUNS: dict[Purpose, str] = {
    "pods": "pod range",
    "services": "Service range",
    "load-balancers": "load balancer pool",
    "global": "global range",
}


class Reader(Protocol):
    """Returns the objects of a kind in all namespaces, of a cluster or of manifests; only those called ``name`` if it
    is given. It sends no request for a kind that the cluster does not serve."""

    def __call__(self, group: str, kind: str, name: str = "") -> list[Object]: ...


def networks_of(text: str) -> list[IPv4Network | IPv6Network]:
    """Parses a CIDR, or ``FIRST-LAST``. Raises `ValueError`."""
    if "-" not in text:
        if "/" not in text:
            raise ValueError("it has no prefix length")
        return [ip_network(text.strip(), strict=False)]

    first, last = (ip_address(part.strip()) for part in text.split("-", 1))
    if first.version != last.version:
        raise ValueError("it mixes IPv4 and IPv6")

    return list(summarize_address_range(first, last))


@dataclass(frozen=True)
class AddressRange:
    """A range of IP addresses that a cluster uses. ``value`` is a CIDR or ``FIRST-LAST``, and ``source`` the object
    that has it, such as ``IPPool default``.

    A ``fallback`` counts only if the cluster has no other range with its purpose: a network add-on that assigns pod
    addresses itself does not use the ranges of the nodes.

    A `RangeSource` yields them, and the checks look for overlaps::

        pods = AddressRange("pods", "10.244.0.0/16", "IPPool default")
        balancers = AddressRange("load-balancers", "10.244.9.1-10.244.9.50", "IPPool public")
        assert pods.overlaps(balancers)
    """

    purpose: Purpose
    value: str
    source: str
    fallback: bool = field(default=False, kw_only=True)

    @cached_property
    def networks(self) -> list[IPv4Network | IPv6Network]:
        """Empty if the value is invalid."""
        try:
            return networks_of(self.value)
        except ValueError:
            return []

    def overlaps(self, other: AddressRange) -> bool:
        return any(
            a.version == b.version and a.overlaps(b)
            for a, b in product(self.networks, other.networks)
        )

    def __str__(self) -> str:
        return f"{NOUNS[self.purpose]} {self.value} ({self.source})"


@dataclass(frozen=True)
class Membership:
    """A cluster's place in a network of clusters. It is connected to each cluster whose `Membership` has the same
    ``network`` and an ``id`` in ``peers``. ``routed`` are the ranges that the peers reach without translation.

    A `RangeSource` yields it::

        def memberships(read):
            for link in read("net.example.com", "ClusterLink"):
                spec = link["spec"]
                yield Membership("Example network", spec["id"], spec.get("peers", []), routed=["pods"])

        ADDRESS_RANGES = [RangeSource(memberships=memberships)]
    """

    network: str
    id: str
    peers: Collection[str]
    routed: Collection[Purpose]


@dataclass(frozen=True, kw_only=True)
class RangeSource:
    """Reads a system's ranges and memberships. Both functions yield nothing if the system is absent. They also get
    manifests, which have no status and no defaults.

    Declare it with ``Lazy("RangeSource", ".address_ranges:ADDRESS_RANGES")``::

        def ranges(read):
            for pool in read("net.example.com", "IPPool"):
                yield AddressRange("pods", pool["spec"]["cidr"], f"IPPool {name_of(pool)}")

        ADDRESS_RANGES = [RangeSource(ranges=ranges)]
    """

    ranges: Callable[[Reader], Iterable[AddressRange]] = lambda _: ()
    memberships: Callable[[Reader], Iterable[Membership]] = lambda _: ()


ADDRESS_RANGES: ExtensionPoint[RangeSource] = ExtensionPoint("RangeSource", RangeSource)


def cluster_reader(cluster: ConnectedCluster) -> Reader:
    """Returns a reader that sends each request once."""

    @cache
    def read(group: str, kind: str, name: str = "") -> list[Object]:
        api_version = _served_version(cluster, group, kind)
        if api_version is None:
            return []

        if cluster.is_read_only and not name:
            cached = cluster.snapshot.cached(api_version, kind)
            if cached:
                return cached
            if cluster.snapshot.read_only:
                return cluster.snapshot.list(api_version, kind)

        selector = f"metadata.name={name}" if name else None
        return cluster.resource(api_version, kind).list(fields=selector)

    return read


def _served_version(cluster: ConnectedCluster, group: str, kind: str) -> str | None:
    """Returns the preferred apiVersion of a kind; None if the cluster does not serve it."""
    for served in cluster.client.discovery.preferred:
        if served.group == group and served.kind == kind:
            return served.api_version
    return None


def manifest_reader(objects: Callable[[str, str], list[Object]]) -> Reader:
    """Returns a reader of manifests. ``objects`` returns those of an API group and a kind."""

    def read(group: str, kind: str, name: str = "") -> list[Object]:
        return [obj for obj in objects(group, kind) if name in {"", name_of(obj)}]

    return read


def ranges_of(read: Reader, declared: Sequence[AddressRange] = ()) -> list[AddressRange]:
    """Returns the ranges that Kubernetes and the systems show. ``declared`` ones replace those with their purpose."""
    discovered = list(_kubernetes_ranges(read))
    for source in ADDRESS_RANGES:
        discovered.extend(source.ranges(read))

    declared_purposes = {entry.purpose for entry in declared}
    assigned_purposes = {entry.purpose for entry in discovered if not entry.fallback}

    ranges = list(declared)
    for entry in discovered:
        if entry.purpose in declared_purposes:
            continue
        if entry.fallback and entry.purpose in assigned_purposes:
            continue
        if not any(_contains(earlier, entry) for earlier in ranges):
            ranges.append(entry)
    return ranges


def memberships_of(read: Reader) -> list[Membership]:
    """Returns the networks of clusters that the systems show this cluster to be in."""
    memberships: list[Membership] = []
    for source in ADDRESS_RANGES:
        memberships.extend(source.memberships(read))
    return memberships


def _contains(outer: AddressRange, inner: AddressRange) -> bool:
    """Whether a range repeats another with the same purpose, or a part of it."""
    if outer.purpose != inner.purpose or not inner.networks:
        return False

    for network in inner.networks:
        first = network[0]
        last = network[-1]
        if not any(first in other and last in other for other in outer.networks):
            return False
    return True


def _kubernetes_ranges(read: Reader) -> Iterator[AddressRange]:
    """Yields the ServiceCIDRs, and the pod ranges of the nodes merged into as few ranges as possible."""
    for obj in read("networking.k8s.io", "ServiceCIDR"):
        for cidr in value_at(obj, "spec.cidrs") or ():
            yield AddressRange("services", cidr, f"ServiceCIDR {name_of(obj)}")

    ipv4 = []
    ipv6 = []
    for node in read("", "Node"):
        for cidr in value_at(node, "spec.podCIDRs") or ():
            network = ip_network(cidr, strict=False)
            if isinstance(network, IPv4Network):
                ipv4.append(network)
            else:
                ipv6.append(network)

    # collapse_addresses takes only one IP version at a time.
    for merged in (*collapse_addresses(ipv4), *collapse_addresses(ipv6)):
        yield AddressRange("pods", str(merged), "podCIDRs of the nodes", fallback=True)


def overlaps_within(ranges: Sequence[AddressRange]) -> list[tuple[AddressRange, AddressRange]]:
    """Returns the overlapping ranges of one cluster that have different purposes."""
    return [(a, b) for a, b in combinations(ranges, 2) if a.purpose != b.purpose and a.overlaps(b)]


def overlaps_between(
    first: Sequence[AddressRange], second: Sequence[AddressRange], routed: Collection[Purpose]
) -> list[tuple[AddressRange, AddressRange]]:
    """Returns the overlaps of two connected clusters. A routed range must differ from every range of the other cluster,
    which would otherwise deliver its packets locally. Two ranges that are not routed may overlap."""
    return [
        (a, b)
        for a, b in product(first, second)
        if (a.purpose in routed or b.purpose in routed) and a.overlaps(b)
    ]
