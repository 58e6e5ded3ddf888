"""Resolvers for workloads, with their service accounts and meshes, and for what a tenant can change: a pod that it
could create, and the labels of its namespace."""

from __future__ import annotations

from bisect import bisect_left, bisect_right
from collections.abc import Iterable, Mapping, Sequence
from functools import cache
from ipaddress import ip_address
from typing import TYPE_CHECKING

from pytest_k8sha.core.grouping import grouped
from pytest_k8sha.models.network import resolvers
from pytest_k8sha.models.network.cluster_view import ClusterView, account_of
from pytest_k8sha.models.network.conditions import (
    Atom,
    Comparison,
    Condition,
    End,
    Unknown,
    Variable,
    all_of,
    any_of,
    negate,
)
from pytest_k8sha.models.network.namespace_labels import is_protected

if TYPE_CHECKING:
    from pytest_k8sha.models.network.endpoints import Labels, Namespace
    from pytest_k8sha.models.network.enforcers import Mesh
    from pytest_k8sha.models.network.openings import Workload
    from pytest_k8sha.models.network.resolvers import Resolver

OVER_IPV6 = Comparison(Variable("source", "request", "IPv6"), "exists")
"""The client chooses the IP family if the pods have both."""


def of_namespace(end: End, namespace: Namespace, *, relabelled: bool = False) -> Resolver:
    """Resolves the namespace of one end. ``relabelled`` leaves the labels open that its tenant could change."""
    as_it_is = resolvers.of_namespace(end, namespace)
    if not relabelled:
        return as_it_is

    def resolve(atom: Atom) -> Condition | None:
        if isinstance(atom, Comparison) and atom.variable.attribute == "namespace label":
            return as_it_is(atom) if is_protected(atom.variable.key) else None
        return as_it_is(atom)

    return resolve


def _by_family(results: Mapping[int, Condition]) -> Condition:
    """Combines the results for IPv4 and IPv6, by IP version."""
    if len({*results.values()}) == 1:
        return next(iter(results.values()))
    return any_of([all_of([negate(OVER_IPV6), results[4]]), all_of([OVER_IPV6, results[6]])])


class PodFacts:
    """Builds the resolvers for running and for new pods.

    ``addresses`` are those of all known pods, and stand for the addresses that a new pod could get.
    """

    def __init__(self, view: ClusterView, meshes: Iterable[Mesh], addresses: Iterable[str]) -> None:
        self._view = view
        self._meshes = {mesh.name: mesh for mesh in meshes}
        ordered = sorted(map(ip_address, set(addresses)), key=int)
        self._addresses = grouped((ip.version, int(ip)) for ip in ordered)
        self.new_pod_within = cache(self._new_pod_within)

    def of_workload(self, end: End, workload: Workload) -> Resolver:
        """Resolves everything about one end but its namespace."""
        of_pod = resolvers.of_pod(end, workload.pod)

        def resolve(atom: Atom) -> Condition | None:
            value = of_pod(atom)
            if value is None and isinstance(atom, Comparison) and atom.variable.end == end:
                return self._compare(atom, workload)
            return value

        return resolve

    def _compare(self, atom: Comparison, workload: Workload) -> Condition | None:
        """Resolves a comparison with a workload's service account, address or mesh; None for anything else."""
        pod = workload.pod
        _, attribute, key = atom.variable
        if attribute == "account":
            return atom.holds(account_of(workload.obj))
        if attribute == "account label":
            labels = self._view.account_labels(pod.namespace.name, account_of(workload.obj))
            if labels is None:
                return Unknown(
                    "the labels of service accounts, which cannot be listed; see `k8sha rbac`"
                )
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
        """Whether a new pod gets an address in the networks: certain only if all known pods agree."""
        networks = [resolvers.parse_network(cidr) for cidr in cidrs]
        results: dict[int, Condition] = {}
        for version, addresses in self._addresses.items():
            inside: set[int] = set()  # positions in the sorted addresses
            for network in networks:
                if network.version == version:
                    first = bisect_left(addresses, int(network[0]))
                    end = bisect_right(addresses, int(network[-1]))
                    inside.update(range(first, end))

            if len(inside) in {0, len(addresses)}:
                results[version] = bool(inside)
            else:
                shown = ", ".join(cidrs[:4])
                results[version] = Unknown(f"whether a new pod gets an address in {shown}")
        return _by_family(results)


def is_within(addresses: Sequence[str], cidrs: Sequence[str]) -> Condition:
    """Returns when a pod with these addresses, one for each IP family, uses an address in the networks."""
    results: dict[int, Condition] = {}
    for ip in addresses:
        results[resolvers.parse_address(ip).version] = resolvers.is_in_networks(ip, cidrs)
    return _by_family(results)
