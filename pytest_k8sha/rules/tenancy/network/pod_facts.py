"""Resolves the atoms of conditions for a namespace, a running pod, a pod that a tenant could create, and a port."""

from __future__ import annotations

from bisect import bisect_left, bisect_right
from collections.abc import Callable, Iterable, Mapping, Sequence
from functools import cache, lru_cache
from ipaddress import ip_address, ip_network
from typing import TYPE_CHECKING

from pytest_k8sha.core.grouping import grouped
from pytest_k8sha.rules.tenancy.network.cluster_view import ClusterView, account_of
from pytest_k8sha.rules.tenancy.network.conditions import (
    Atom,
    BySourceNamespace,
    Comparison,
    Condition,
    End,
    Ports,
    Unknown,
    Variable,
    all_of,
    any_of,
    negate,
)
from pytest_k8sha.rules.tenancy.network.namespace_labels import is_protected

if TYPE_CHECKING:
    from pytest_k8sha.rules.tenancy.network.endpoints import Labels, Namespace
    from pytest_k8sha.rules.tenancy.network.enforcers import Mesh
    from pytest_k8sha.rules.tenancy.network.reachability import Workload

    Resolver = Callable[[Atom], Condition | None]

OVER_IPV6 = Comparison(Variable("source", "request", "IPv6"), "exists")
"""The client chooses the IP family if the pods have both."""

_network = lru_cache(maxsize=4096)(ip_network)


def of_namespace(end: End, namespace: Namespace, *, relabelled: bool = False) -> Resolver:
    """``relabelled`` leaves the labels open that the namespace's tenant could change."""

    def resolve(atom: Atom) -> Condition | None:
        if isinstance(atom, BySourceNamespace):
            return atom.build(namespace.name) if end == "source" else None
        if not isinstance(atom, Comparison) or atom.variable.end != end:
            return None

        _, attribute, key = atom.variable
        if attribute == "namespace label" and (not relabelled or is_protected(key)):
            return atom.holds(namespace.labels.get(key))
        if attribute != "namespace":
            return None
        return atom.holds(namespace.name)

    return resolve


def of_port(protocol: str, port: int) -> Resolver:
    def resolve(atom: Atom) -> bool | None:
        if not isinstance(atom, Ports):
            return None
        return atom.protocol == protocol and atom.start <= port <= atom.end

    return resolve


def _by_family(results: Mapping[int, Condition]) -> Condition:
    if len({*results.values()}) == 1:
        return next(iter(results.values()))
    return any_of([all_of([negate(OVER_IPV6), results[4]]), all_of([OVER_IPV6, results[6]])])


class PodFacts:
    """``addresses`` are those of all known pods, and stand for the addresses that a new pod could get."""

    def __init__(self, view: ClusterView, meshes: Iterable[Mesh], addresses: Iterable[str]) -> None:
        self._view = view
        self._meshes = {mesh.name: mesh for mesh in meshes}
        self._addresses = grouped(
            (ip.version, int(ip)) for ip in sorted(map(ip_address, {*addresses}), key=int)
        )
        self.new_pod_within = cache(self._new_pod_within)

    def of_workload(self, end: End, workload: Workload) -> Resolver:
        """Resolves everything about one end but its namespace."""
        pod = workload.pod

        def resolve(atom: Atom) -> Condition | None:
            if isinstance(atom, Ports) and atom.name and end == "target":
                return any_of(
                    Ports(atom.protocol, n, n) for n in sorted(pod.number(atom.name, atom.protocol))
                )
            if not isinstance(atom, Comparison) or atom.variable.end != end:
                return None
            return self._compare(atom, workload)

        return resolve

    def _compare(self, atom: Comparison, workload: Workload) -> Condition | None:
        pod, (_, attribute, key) = workload.pod, atom.variable
        if attribute == "label":
            return atom.holds(pod.labels.get(key))
        if attribute == "account":
            return atom.holds(account_of(workload.obj))
        if attribute == "account label":
            labels = self._view.account_labels(pod.namespace.name, account_of(workload.obj))
            unlisted = Unknown(
                "the labels of service accounts, which cannot be listed; see `k8sha rbac`"
            )
            if labels is None:
                return unlisted
            return atom.holds(labels.get(key))

        if attribute == "address":
            has_address = (workload.obj.get("status") or {}).get("podIP")
            if has_address:
                return is_within(pod.ips or (pod.ip,), atom.values)
            return self.new_pod_within(atom.values)
        if attribute != "mesh":
            return None

        return self._meshes[key].proxy(workload.obj) is not None

    def of_new_pod(self, required: Labels) -> Resolver:
        """Resolves what the creator of a source pod cannot choose: its address and the required labels."""

        def resolve(atom: Atom) -> Condition | None:
            if not isinstance(atom, Comparison):
                return None

            _, attribute, key = atom.variable
            if attribute == "address":
                return self.new_pod_within(atom.values)
            if attribute == "label" and key in required:
                return atom.holds(required[key])
            return None

        return resolve

    def _new_pod_within(self, cidrs: tuple[str, ...]) -> Condition:
        results: dict[int, Condition] = {}
        for version, addresses in self._addresses.items():
            inside: set[int] = set()
            for network in (
                network for network in map(_network, cidrs) if network.version == version
            ):
                inside.update(
                    range(
                        bisect_left(addresses, int(network[0])),
                        bisect_right(addresses, int(network[-1])),
                    )
                )

            some = Unknown(f"whether a new pod gets an address in {', '.join(cidrs[:4])}")
            results[version] = bool(inside) if len(inside) in {0, len(addresses)} else some
        return _by_family(results)


def is_within(addresses: Sequence[str], cidrs: Sequence[str]) -> Condition:
    parsed = map(ip_address, addresses)
    return _by_family(
        {address.version: any(address in _network(cidr) for cidr in cidrs) for address in parsed}
    )
