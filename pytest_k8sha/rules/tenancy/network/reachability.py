"""Computes which workloads of a tenant another tenant's pods can reach, from the policies and the running pods. No
packets are sent.

A tenant chooses the labels of its pods, so a connection is also open if a NetworkPolicy or an admin policy would admit
a pod that the tenant could create.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field, replace
from functools import cached_property
from ipaddress import ip_address
from typing import TYPE_CHECKING, Any, Literal

from pytest_k8sha.core.grouping import grouped
from pytest_k8sha.rules.tenancy.network import admin as above
from pytest_k8sha.rules.tenancy.network.endpoints import TCP, Labels, Namespace, Pod
from pytest_k8sha.rules.tenancy.network.evaluate import (
    Decision,
    Side,
    is_peer,
    is_port,
    selects,
    without_ip_blocks,
)
from pytest_k8sha.rules.tenancy.network.kubernetes_steps import ingress_rule
from pytest_k8sha.rules.tenancy.network.policy_gaps import rule_requirements, with_admin_rules
from pytest_k8sha.rules.tenancy.network.port_ranges import PROTOCOLS, PortRange, in_words, ranges
from pytest_k8sha.rules.tenancy.network.steps import AllowRule

if TYPE_CHECKING:
    from pytest_k8sha.clusters.spec import Visitor
    from pytest_k8sha.rules.tenancy.network.admin import AdminPolicy
    from pytest_k8sha.rules.tenancy.network.policy import Direction, Peer, Policy

Admission = Literal["not isolated", "everybody", "named"]
"""Why the target's end is open: no policy isolates it, a rule admits pods of any namespace, or a rule names the
source's namespace."""


EVERY_PORT = tuple(ranges([]))
DIRECTIONS: tuple[Direction, ...] = ("Egress", "Ingress")
NOT_SELECTED = tuple(
    str(Side(direction, allowed=True, isolated=False, by=())) for direction in DIRECTIONS
)
"""Why a connection is allowed where no policy selects either end."""


@dataclass(frozen=True)
class Workload:
    """Pods of one controller that all policies treat alike; ``pod`` is one of them. An empty namespace is represented
    by a hypothetical pod (``count`` is 0)."""

    name: str
    pod: Pod
    count: int = 1
    obj: Mapping[str, Any] = field(default_factory=dict, compare=False, repr=False)
    """The object of ``pod``; empty for a hypothetical pod."""

    def __str__(self) -> str:
        return f"{self.pod.namespace.name}/{self.name}"


@dataclass(frozen=True)
class TenantPods:
    """The workloads of a tenant. ``labels`` are required on each of its pods; ``visitors`` are its declared clients."""

    name: str
    namespaces: tuple[Namespace, ...]
    workloads: tuple[Workload, ...]
    labels: Labels = field(default_factory=dict, hash=False)
    visitors: tuple[Visitor, ...] = field(default=(), hash=False)


@dataclass(frozen=True)
class Opening:
    """Ports of a workload that pods of another tenant reach. ``why`` names the policies of both ends. ``declared``: the
    workload's tenant expects this visitor at this port. ``ip_block``: they are open only if an ipBlock matches pods."""

    source: str
    pods: tuple[str, ...]
    target: Workload
    ports: tuple[PortRange, ...]
    why: tuple[str, ...]
    admission: Admission
    declared: bool = False
    ip_block: bool = False
    rules: tuple[AllowRule, ...] = ()
    """The rules of the target's end that give it its ``admission``."""

    @property
    def port(self) -> str:
        return in_words(self.ports)


class Reachability:
    """Evaluates reachability under a cluster's policies. ``address`` is an IP that a new pod could get."""

    def __init__(
        self, policies: Iterable[Policy], admin: Sequence[AdminPolicy] = (), *, address: str
    ) -> None:
        self.admin = list(admin)
        self.address = address
        self._by_namespace = grouped((policy.namespace, policy) for policy in policies)
        self._by_pod: dict[tuple[Pod, Direction], list[Policy]] = {}

    def policies_of(self, namespace: str) -> list[Policy]:
        return self._by_namespace.get(namespace, [])

    def only(self, direction: Direction) -> Reachability:
        """Returns a copy that evaluates only this direction and leaves the other open."""
        policies = [
            policy.model_copy(
                update={"spec": policy.spec.model_copy(update={"policy_types": [direction]})}
            )
            for in_namespace in self._by_namespace.values()
            for policy in in_namespace
            if direction in policy.directions
        ]
        admin = [
            policy.with_rules(lambda side, rule: rule if side == direction else None)
            for policy in self.admin
        ]
        return Reachability(policies, admin, address=self.address)

    @cached_property
    def _by_selectors(self) -> Reachability | None:
        """A copy in which no ipBlock matches pods; None if no policy has an ipBlock."""
        policies = [
            policy for in_namespace in self._by_namespace.values() for policy in in_namespace
        ]
        if not any(peer.ip_block for policy in policies for peer in policy.peers):
            return None
        return Reachability(without_ip_blocks(policies), self.admin, address=self.address)

    def openings(self, source: TenantPods, target: TenantPods) -> Iterator[Opening]:
        """Yields the openings through which pods of ``source`` reach workloads of ``target``."""
        may_enter: dict[tuple[int, ...], bool] = {}
        for workload in target.workloads:
            policies = tuple(map(id, self._isolating(workload.pod)))
            if policies not in may_enter:
                may_enter[policies] = self._may_enter(source, workload.pod)
            if may_enter[policies] and self._may_leave(source, workload.pod):
                yield from self._openings(source, target, workload)

    def _openings(
        self, source: TenantPods, target: TenantPods, workload: Workload
    ) -> Iterator[Opening]:
        running = [existing for existing in source.workloads if existing.count]
        selected = self._isolating(workload.pod) or any(
            self._isolating(existing.pod, "Egress") for existing in running
        )
        # fast path for pods without policies.
        if running and not (self.admin or selected or target.visitors):
            names = tuple(map(str, running))
            yield Opening(source.name, names, workload, EVERY_PORT, NOT_SELECTED, "not isolated")
            return

        segments = self._segments(source, target, workload.pod)
        reached: set[PortRange] = set()
        reached_by_address: set[PortRange] = set()
        groups: dict[tuple[tuple[str, ...], Admission, bool, bool], dict[str, list[PortRange]]] = {}
        rules: dict[object, dict[AllowRule, None]] = {}
        for name, pod in self._sources(source, workload.pod):
            if pod.name == "" and reached.issuperset(segments):
                break  # earlier pods already reach every port

            for port in segments:
                if pod.name == "" and port in reached:
                    continue

                decision = self.evaluate(pod, workload.pod, port)
                if not decision:
                    continue

                declared = any(
                    port == (TCP, v.port, v.port) and is_visitor(pod, v) for v in target.visitors
                )
                ip_block = bool(
                    self._by_selectors and not self._by_selectors.evaluate(pod, workload.pod, port)
                )
                if ip_block and pod.name == "" and port in reached_by_address:
                    continue
                if not declared:
                    (reached_by_address if ip_block else reached).add(port)

                admission, admitting = self._admission(pod, workload.pod, port)
                key = decision.why, admission, declared, ip_block
                rules.setdefault(key, {}).update(dict.fromkeys(admitting))
                groups.setdefault(key, {}).setdefault(name, []).append(port)

        for key, ports_by_pod in groups.items():
            pods_by_ports = grouped((tuple(ports), name) for name, ports in ports_by_pod.items())
            for same_ports, pods in pods_by_ports.items():
                yield Opening(
                    source.name, tuple(pods), workload, same_ports, *key, tuple(rules[key])
                )

    def _sources(self, source: TenantPods, target: Pod) -> Iterator[tuple[str, Pod]]:
        """Yields the tenant's running pods, then unnamed pods that it could create: first with only the required
        labels, then with those that the rules of either side match."""
        for workload in source.workloads:
            if workload.count:
                yield str(workload), workload.pod

        admitting = [
            policy for policy in self.policies_of(target.namespace.name) if selects(policy, target)
        ]
        for namespace in source.namespaces:
            pod = Pod("", namespace, self.address, source.labels)
            egress = rule_requirements(self.policies_of(namespace.name), pod, "Egress")
            ingress = rule_requirements(admitting, target, "Ingress")
            if self.admin:
                egress = with_admin_rules(egress, self.admin, pod, target, "Egress")
                ingress = with_admin_rules(ingress, self.admin, target, pod, "Ingress")

            tried: list[Labels] = []
            for chosen in ({**labels, **peer} for labels, _, _ in egress for _, peer, _ in ingress):
                extra_labels = {
                    key: value for key, value in chosen.items() if key not in source.labels
                }
                if extra_labels not in tried:
                    tried.append(extra_labels)
                    label_text = ", ".join(
                        f"{key}={value}" for key, value in sorted(extra_labels.items())
                    )
                    name = f"any new pod of {namespace.name}" + (
                        f" with the label {label_text}" if label_text else ""
                    )
                    yield name, replace(pod, labels={**extra_labels, **source.labels})

    def evaluate(self, source: Pod, target: Pod, port: PortRange) -> Decision:
        """Evaluates each address of the target, from a source address of the same IP family."""
        in_namespace = self.policies_of(source.namespace.name) + self.policies_of(
            target.namespace.name
        )
        decisions = []
        for address in target.ips or (target.ip,):
            version = ip_address(address).version
            source_ip = next(
                (ip for ip in source.ips if ip_address(ip).version == version), source.ip
            )
            ends = source.at(source_ip), target.at(address)
            decisions.append(
                above.evaluate(in_namespace, self.admin, *ends, port.protocol, port.start)
            )

        return next(filter(None, decisions), decisions[0])

    def _segments(self, source: TenantPods, target: TenantPods, pod: Pod) -> list[PortRange]:
        """Returns the port ranges of a pod within which all rules behave the same."""
        rule_ports = [PortRange(TCP, visitor.port, visitor.port) for visitor in target.visitors]
        egress = [
            policy for namespace in source.namespaces for policy in self.policies_of(namespace.name)
        ]
        entries = [
            entry for policy in egress for rule in policy.rules("Egress") for entry in rule.ports
        ]
        ingress = self.policies_of(pod.namespace.name)
        entries += [
            entry for policy in ingress for rule in policy.rules("Ingress") for entry in rule.ports
        ]
        for entry in entries:
            if isinstance(entry.port, str):
                rule_ports += [
                    PortRange(entry.protocol, n, n) for n in pod.number(entry.port, entry.protocol)
                ]
            elif entry.port is not None:
                rule_ports.append(
                    PortRange(entry.protocol, entry.port, entry.end_port or entry.port)
                )

        admin_ports = [
            port
            for policy in self.admin
            for rule in policy.spec.every_rule
            for port in rule.ports or []
        ]
        for port in admin_ports:
            if port.numbers:
                rule_ports.append(port.numbers)
            else:
                name = str(port.named_port)
                rule_ports += [
                    PortRange(protocol, n, n)
                    for protocol in PROTOCOLS
                    for n in pod.number(name, protocol)
                ]
        return ranges(rule_ports)

    def _isolating(self, pod: Pod, direction: Direction = "Ingress") -> list[Policy]:
        key = pod, direction
        if key not in self._by_pod:
            in_namespace = self.policies_of(pod.namespace.name)
            self._by_pod[key] = [
                p for p in in_namespace if direction in p.directions and selects(p, pod)
            ]
        return self._by_pod[key]

    def _may_enter(self, source: TenantPods, target: Pod) -> bool:
        """Whether any ingress rule of the target can match the source tenant. For most tenants, none can."""
        isolating = self._isolating(target)
        if not isolating or any(not policy.baseline for policy in self.admin):
            return True
        peers_by_rule = [rule.peers for policy in isolating for rule in policy.rules("Ingress")]
        return any(
            not peers or any(self._may_mean(peer, source) for peer in peers)
            for peers in peers_by_rule
        )

    def _may_leave(self, source: TenantPods, target: Pod) -> bool:
        """Whether the tenant's egress may reach the target: not all its pods are isolated, or a rule can match it."""
        if any(not policy.baseline for policy in self.admin):
            return True

        for namespace in source.namespaces:
            egress = [
                policy
                for policy in self.policies_of(namespace.name)
                if "Egress" in policy.directions
            ]
            if not any(policy.spec.pod_selector.everything for policy in egress):
                return True

            peers_by_rule = [rule.peers for policy in egress for rule in policy.rules("Egress")]
            if any(
                not peers or any(_may_be(peer, target) for peer in peers) for peers in peers_by_rule
            ):
                return True
        return False

    def _may_mean(self, peer: Peer, source: TenantPods) -> bool:
        if peer.ip_block is not None:
            pods = [workload.pod for workload in source.workloads]
            return any(
                peer.ip_block.holds(ip)
                for ip in {self.address, *(ip for p in pods for ip in (p.ip, *p.ips))}
            )
        # A podSelector alone matches only the policy's own namespace.
        selector = peer.namespace_selector
        return selector is not None and any(
            selector.matches(namespace.labels) for namespace in source.namespaces
        )

    def _admission(
        self, source: Pod, target: Pod, port: PortRange
    ) -> tuple[Admission, list[AllowRule]]:
        isolating = self._isolating(target)
        for baseline in (False,) if isolating else (False, True):
            tier = [policy for policy in self.admin if policy.baseline is baseline]
            deciding = above.deciding_rule(
                tier, "Ingress", source, target, port.protocol, port.start
            )
            if deciding:
                selectors = [
                    peer.namespace_selector for peer in deciding[0].peers if peer.holds(source)
                ]
                is_named = all(selector and selector.particular for selector in selectors)
                return "named" if is_named else "everybody", [
                    AllowRule(deciding[1].removeprefix("Allow by "))
                ]

        for_everybody: list[AllowRule] = []
        named: list[AllowRule] = []
        for policy in isolating:
            for number, rule in enumerate(policy.rules("Ingress")):
                port_matches = not rule.ports or any(
                    is_port(e, target, port.protocol, port.start) for e in rule.ports
                )
                peers = [peer for peer in rule.peers if is_peer(peer, policy.namespace, source)]
                if port_matches and (peers or not rule.peers):
                    is_wide = not peers or any(map(is_for_everybody, peers))
                    (for_everybody if is_wide else named).append(ingress_rule(policy, number))

        if for_everybody:
            return ("everybody", for_everybody)

        return ("named" if isolating else "not isolated", named)


def _may_be(peer: Peer, target: Pod) -> bool:
    """Whether a peer of another namespace's rule can be this pod, whatever its labels."""
    if peer.ip_block is not None:
        return any(peer.ip_block.holds(ip) for ip in (target.ip, *target.ips))
    return peer.namespace_selector is not None and peer.namespace_selector.matches(
        target.namespace.labels
    )


def is_for_everybody(peer: Peer) -> bool:
    """Whether pods of any namespace can be this peer. Pod labels restrict nothing: a pod's creator chooses them."""
    if peer.ip_block is not None:
        return not peer.ip_block.particular
    return peer.namespace_selector is not None and not peer.namespace_selector.particular


def is_visitor(pod: Pod, visitor: Visitor) -> bool:
    """Whether a pod and its namespace have the labels of a declared visitor."""
    return (
        visitor.namespace.items() <= pod.namespace.labels.items()
        and visitor.labels.items() <= pod.labels.items()
    )


def unused(
    policies: Iterable[Policy], pods: Mapping[str, Sequence[Pod]]
) -> Iterator[tuple[Policy, str]]:
    """Yields the policies that select no pod in their namespace, with the labels that the pods have instead. Skips
    namespaces without pods."""
    for policy in policies:
        in_namespace = pods.get(policy.namespace, ())
        if not in_namespace or any(selects(policy, pod) for pod in in_namespace):
            continue

        selector = policy.spec.pod_selector
        keys = [*(selector.match_labels or {}), *(e.key for e in selector.match_expressions or [])]
        existing = {
            f"{key}={pod.labels[key]}" for pod in in_namespace for key in keys if key in pod.labels
        }
        instead = f"; its pods have {', '.join(sorted(existing)[:4])}" if existing else ""
        yield policy, f"{selector} selects no pod of {policy.namespace}{instead}"
