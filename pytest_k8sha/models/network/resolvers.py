"""Resolvers, which fill in what is known about a connection. `conditions.assign` applies one to a condition.

A resolver returns the value of an atom, or None if it does not know. `pod_facts` adds the resolvers for
workloads and for new pods.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable
from functools import lru_cache
from ipaddress import ip_address, ip_network
from typing import NamedTuple

from pytest_k8sha.models.network.conditions import (
    Atom,
    BySourceNamespace,
    Comparison,
    Condition,
    End,
    Ports,
    any_of,
    is_certain,
)
from pytest_k8sha.models.network.endpoints import Namespace, Place, Pod

Resolver = Callable[[Atom], Condition | None]

# Parsing takes longer than the comparison, and the same few addresses are compared again and again.
parse_address = lru_cache(maxsize=4096)(ip_address)
parse_network = lru_cache(maxsize=4096)(ip_network)


def is_in_networks(ip: str, cidrs: Iterable[str]) -> bool:
    address = parse_address(ip)
    return any(address in parse_network(cidr) for cidr in cidrs)


def of_namespace(end: End, namespace: Namespace) -> Resolver:
    """Resolves the name and the labels of the namespace of one end."""

    def resolve(atom: Atom) -> Condition | None:
        if isinstance(atom, BySourceNamespace):
            return atom.build(namespace.name) if end == "source" else None
        if isinstance(atom, Comparison) and atom.variable.end == end:
            return _compare_namespace(atom, namespace)
        return None

    return resolve


def of_pod(end: End, pod: Pod) -> Resolver:
    """Resolves the labels of one end. For the target, it also replaces named ports with their numbers."""

    def resolve(atom: Atom) -> Condition | None:
        if isinstance(atom, Ports) and atom.name and end == "target":
            numbers = sorted(pod.number(atom.name, atom.protocol))
            return any_of(Ports(atom.protocol, number, number) for number in numbers)
        if isinstance(atom, Comparison) and atom.variable[:2] == (end, "label"):
            return atom.holds(pod.labels.get(atom.variable.key))
        return None

    return resolve


def of_address(end: End, ip: str) -> Resolver:
    """Resolves the address of one end."""

    def resolve(atom: Atom) -> bool | None:
        if isinstance(atom, Comparison) and atom.variable[:2] == (end, "address"):
            return is_in_networks(ip, atom.values)
        return None

    return resolve


def of_port(protocol: str, port: int) -> Resolver:
    """Resolves the destination port. Named ports must have been resolved before."""

    def resolve(atom: Atom) -> bool | None:
        if not isinstance(atom, Ports):
            return None
        return atom.protocol == protocol and atom.start <= port <= atom.end

    return resolve


class Connection(NamedTuple):
    """A connection about which everything is known that the policies of Kubernetes can ask."""

    source: Place
    target: Place
    protocol: str
    port: int

    def satisfies(self, condition: Condition) -> bool:
        return is_certain(condition, self._resolve)

    def _resolve(self, atom: Atom) -> bool | None:
        if isinstance(atom, Ports):
            return self._uses_port(atom)
        if not isinstance(atom, Comparison):
            return None

        end, attribute, key = atom.variable
        place = self.source if end == "source" else self.target
        if attribute == "address":
            return is_in_networks(place.ip, atom.values)
        if not isinstance(place, Pod):
            return None
        if attribute == "label":
            return atom.holds(place.labels.get(key))
        return _compare_namespace(atom, place.namespace)

    def _uses_port(self, ports: Ports) -> bool:
        if ports.protocol != self.protocol:
            return False
        if not ports.name:
            return ports.start <= self.port <= ports.end
        if not isinstance(self.target, Pod):
            return False  # only containers give names to ports
        return self.port in self.target.number(ports.name, self.protocol)


def _compare_namespace(atom: Comparison, namespace: Namespace) -> bool | None:
    _, attribute, key = atom.variable
    if attribute == "namespace":
        return atom.holds(namespace.name)
    if attribute == "namespace label":
        return atom.holds(namespace.labels.get(key))
    return None
