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
from typing import TYPE_CHECKING, Any, Literal, Protocol

from pytest_k8sha.clusters.kube.objects import name_of, value_at
from pytest_k8sha.core.registry import ExtensionPoint

if TYPE_CHECKING:
    from pytest_k8sha.clusters.cluster import Cluster

Object = dict[str, Any]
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
    """``value`` is a CIDR or ``FIRST-LAST``, and ``source`` the object that has it, such as ``IPPool default``.

    A ``fallback`` counts only if the cluster has no other range with its purpose: a network add-on that assigns pod
    addresses itself does not use the ranges of the nodes.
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
    ``network`` and an ``id`` in ``peers``. ``routed`` are the ranges that the peers reach without translation."""

    network: str
    id: str
    peers: Collection[str]
    routed: Collection[Purpose]


@dataclass(frozen=True, kw_only=True)
class RangeSource:
    """Reads a system's ranges and memberships. Both functions yield nothing if the system is absent. They also get
    manifests, which have no status and no defaults."""

    ranges: Callable[[Reader], Iterable[AddressRange]] = lambda _: ()
    memberships: Callable[[Reader], Iterable[Membership]] = lambda _: ()


ADDRESS_RANGES: ExtensionPoint[RangeSource] = ExtensionPoint("RangeSource", RangeSource)


def cluster_reader(cluster: Cluster) -> Reader:
    """Returns a reader that sends each request once."""

    @cache
    def read(group: str, kind: str, name: str = "") -> list[Object]:
        served = next(
            (k for k in cluster.client.discovery.preferred if (k.group, k.kind) == (group, kind)),
            None,
        )
        if served is None:
            return []

        cached = (
            cluster.snapshot.cached(served.api_version, kind)
            if cluster.only_read and not name
            else None
        )
        return cached or cluster.resource(served.api_version, kind).list(
            fields=f"metadata.name={name}" if name else None
        )

    return read


def manifest_reader(objects: Callable[[str, str], list[Object]]) -> Reader:
    def read(group: str, kind: str, name: str = "") -> list[Object]:
        return [obj for obj in objects(group, kind) if name in {"", name_of(obj)}]

    return read


def ranges_of(read: Reader, declared: Sequence[AddressRange] = ()) -> list[AddressRange]:
    """Returns the ranges that Kubernetes and the systems show. ``declared`` ones replace those with their purpose."""
    ranges = [
        *_kubernetes_ranges(read),
        *(entry for source in ADDRESS_RANGES for entry in source.ranges(read)),
    ]
    assigned = {entry.purpose for entry in ranges if not entry.fallback}
    replaced = {entry.purpose for entry in declared}
    result = list(declared)
    for entry in ranges:
        is_used = entry.purpose not in replaced and not (
            entry.fallback and entry.purpose in assigned
        )
        if is_used and not any(_contains(earlier, entry) for earlier in result):
            result.append(entry)
    return result


def memberships_of(read: Reader) -> list[Membership]:
    return [membership for source in ADDRESS_RANGES for membership in source.memberships(read)]


def _contains(outer: AddressRange, inner: AddressRange) -> bool:
    """Whether a range repeats another with the same purpose, or a part of it."""
    return (
        outer.purpose == inner.purpose
        and bool(inner.networks)
        and all(any(a[0] in b and a[-1] in b for b in outer.networks) for a in inner.networks)
    )


def _kubernetes_ranges(read: Reader) -> Iterator[AddressRange]:
    for obj in read("networking.k8s.io", "ServiceCIDR"):
        for cidr in value_at(obj, "spec.cidrs") or ():
            yield AddressRange("services", cidr, f"ServiceCIDR {name_of(obj)}")

    cidrs = (cidr for node in read("", "Node") for cidr in value_at(node, "spec.podCIDRs") or ())
    nodes = [ip_network(cidr, strict=False) for cidr in cidrs]
    ipv4 = collapse_addresses(network for network in nodes if isinstance(network, IPv4Network))
    ipv6 = collapse_addresses(network for network in nodes if isinstance(network, IPv6Network))
    for network in (*ipv4, *ipv6):
        yield AddressRange("pods", str(network), "podCIDRs of the nodes", fallback=True)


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
