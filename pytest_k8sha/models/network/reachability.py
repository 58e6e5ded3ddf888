"""Computes which workloads of a tenant another tenant's pods can reach, from the policies of Kubernetes and the running
pods. No packets are sent.

A tenant chooses the labels of its pods, so a connection is also open if a NetworkPolicy or an admin policy would admit
a pod that the tenant could create. `addon_reachability` gives the same `Result` under the policies of add-ons.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field, replace
from typing import TYPE_CHECKING, Literal, NamedTuple

from pytest_k8sha.core.grouping import grouped
from pytest_k8sha.models.network import namespace_labels, resolvers
from pytest_k8sha.models.network.conditions import (
    Condition,
    End,
    Ports,
    all_of,
    any_of,
    assign,
    port_segments,
)
from pytest_k8sha.models.network.endpoints import TCP, Labels, Namespace, Pod
from pytest_k8sha.models.network.evaluate import Decision, Evaluator, selects
from pytest_k8sha.models.network.kubernetes_steps import not_isolated, ports_match
from pytest_k8sha.models.network.label_values import LabelValues
from pytest_k8sha.models.network.namespace_labels import is_protected
from pytest_k8sha.models.network.policy_gaps import (
    matching_labels,
    rule_requirements,
    with_admin_rules,
)
from pytest_k8sha.models.network.port_ranges import PortRange, in_words, ranges
from pytest_k8sha.models.network.resolvers import Connection

if TYPE_CHECKING:
    from pytest_k8sha.clusters.spec import Visitor
    from pytest_k8sha.core.kubernetes.objects import Object
    from pytest_k8sha.models.network.admin import AdminPolicy
    from pytest_k8sha.models.network.policy import Direction, Policy, Selector
    from pytest_k8sha.models.network.steps import AllowRule

Admission = Literal["not isolated", "everybody", "named"]
"""Why the target's end is open: no policy isolates it, a rule admits pods of any namespace, or a rule names the
source's namespace."""


EVERY_PORT = tuple(ranges([]))
DIRECTIONS: tuple[Direction, ...] = ("Egress", "Ingress")
NOT_SELECTED = tuple(not_isolated(direction).why for direction in DIRECTIONS)
"""Why a connection is allowed where no policy selects either end."""


@dataclass(frozen=True)
class Workload:
    """Pods of one controller that all policies treat alike; ``pod`` is one of them. An empty namespace is represented
    by a hypothetical pod (``count`` is 0)."""

    name: str
    pod: Pod
    count: int = 1
    obj: Object = field(default_factory=dict, compare=False, repr=False)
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
        """The ``ports`` as text."""
        return in_words(self.ports)


@dataclass
class Result:
    """What one tenant reaches of another."""

    openings: list[Opening] = field(default_factory=list)
    doubts: dict[Workload, list[str]] = field(default_factory=dict)
    """Why further connections to a workload may be open."""

    @property
    def possibly_reached(self) -> set[Workload]:
        """The workloads that are open to more than declared visitors, or may be."""
        undeclared = {opening.target for opening in self.openings if not opening.declared}
        return {*self.doubts, *undeclared}


class Reason(NamedTuple):
    """Why a connection is allowed. Only connections with the same reason share an `Opening`, which has these fields."""

    why: tuple[str, ...]
    admission: Admission
    declared: bool
    ip_block: bool = False


@dataclass
class AllowedPorts:
    """Collects the connections to one workload that are allowed for one `Reason`."""

    by_pods: dict[tuple[str, ...], list[PortRange]] = field(default_factory=dict)
    rules: tuple[AllowRule, ...] = ()

    def add(self, pods: tuple[str, ...], port: PortRange, rules: Iterable[AllowRule]) -> None:
        self.by_pods.setdefault(pods, []).append(port)
        self.rules = tuple(dict.fromkeys((*self.rules, *rules)))


class Reachability:
    """Evaluates reachability under a cluster's policies. ``address`` is an IP that a new pod could get."""

    def __init__(
        self, policies: Iterable[Policy], admin: Sequence[AdminPolicy] = (), *, address: str
    ) -> None:
        self.admin = list(admin)
        self.address = address
        self._policies = list(policies)
        self._evaluator = Evaluator(self._policies, self.admin)
        self._isolated: dict[tuple[Pod, Direction], bool] = {}
        self._ports: dict[tuple[str, Direction], set[Condition]] = {}

        # Shows which connections only an ipBlock allows.
        self._without_ip_blocks: Evaluator | None = None
        peers = (peer for policy in self._policies for peer in policy.peers)
        if any(peer.ip_block for peer in peers):
            self._without_ip_blocks = Evaluator(self._policies, self.admin, ip_blocks=False)

    def policies_of(self, namespace: str) -> list[Policy]:
        return self._evaluator.policies_of(namespace)

    def only(self, direction: Direction) -> Reachability:
        """Returns a copy that evaluates only this direction and leaves the other open."""
        isolating = [policy for policy in self._policies if direction in policy.directions]
        policies = [policy.only(direction) for policy in isolating]
        admin = [policy.only(direction) for policy in self.admin]
        return Reachability(policies, admin, address=self.address)

    def evaluate(self, source: Pod, target: Pod, port: PortRange) -> Decision:
        """Returns whether the source reaches any address of the target."""
        return _evaluate_each_family(self._evaluator, source, target, port)

    def open_ports(self, source: Pod, target: Pod) -> list[PortRange]:
        """Returns the ports of the target that the source reaches, cut where a rule begins or ends."""
        client = TenantPods("", (source.namespace,), ())
        server = TenantPods("", (target.namespace,), ())
        segments = self._segments(client, server, target)
        return [ports for ports in segments if self.evaluate(source, target, ports)]

    def labels_that_reach_more(
        self, pod: Pod, targets: Sequence[Pod], in_use: Iterable[Labels]
    ) -> Iterator[Labels]:
        """Yields labels with which a new pod reaches a port that it reaches neither with its own nor with those
        before. It tries the labels that the rules match, and then those ``in_use`` by running pods."""

        def reached_with(labels: Labels) -> set[tuple[Pod, PortRange]]:
            source = replace(pod, labels=labels)
            return {(each, ports) for each in targets for ports in self.open_ports(source, each)}

        candidates: list[Labels] = []
        for target in targets:
            candidates += [{**added, **pod.labels} for added in self._labels_to_try(pod, target)]
        distinct = {frozenset(labels.items()): labels for labels in (*candidates, *in_use)}

        reached = reached_with(pod.labels)
        for labels in distinct.values():
            further = reached_with(labels) - reached
            if further:
                reached |= further
                yield labels

    def between(self, source: TenantPods, target: TenantPods) -> Result:
        """Returns what the running and the new pods of one tenant reach of another."""
        return Result(list(self.openings(source, target)))

    def after_relabelling(
        self, source: TenantPods, namespace: Namespace, target: TenantPods
    ) -> set[Workload]:
        """Returns the workloads that the source may reach if it changes the labels of one of its namespaces."""
        policies = []
        for target_namespace in target.namespaces:
            policies += self.policies_of(target_namespace.name)

        selectors = namespace_labels.selectors(policies, self.admin)
        if not selectors:
            return set()

        variants = relabelled(source, namespace, selectors)
        return self.between(variants, target).possibly_reached

    def openings(self, source: TenantPods, target: TenantPods) -> Iterator[Opening]:
        """Yields the openings through which pods of ``source`` reach workloads of ``target``."""
        # Most tenants are isolated from each other. That shows without trying any pod or port.
        by_namespace: dict[str, Condition] = {}
        for workload in target.workloads:
            pod = workload.pod
            if pod.namespace.name not in by_namespace:
                by_namespace[pod.namespace.name] = self._when_reached(source, pod.namespace)

            if _may_hold_for(by_namespace[pod.namespace.name], pod):
                yield from self._openings_into(source, target, workload)

    def _when_reached(self, source: TenantPods, target: Namespace) -> Condition:
        """Returns when any pod of a tenant, whether running or new, can connect to a pod of a namespace."""
        alternatives = []
        for namespace in source.namespaces:
            ingress = self._evaluator.condition(target, "Ingress")
            ingress = assign(ingress, resolvers.of_namespace("source", namespace))
            if ingress is False:
                continue

            egress = self._evaluator.condition(namespace, "Egress")
            egress = assign(egress, resolvers.of_namespace("target", target))
            alternatives.append(all_of([ingress, egress]))

        condition = any_of(alternatives)
        if isinstance(condition, bool) or not self._without_ip_blocks:
            return condition

        addresses = {self.address}
        for workload in source.workloads:
            addresses.update((workload.pod.ip, *workload.pod.ips))
        return _at_any_address(condition, "source", addresses)

    def _openings_into(
        self, source: TenantPods, target: TenantPods, workload: Workload
    ) -> Iterator[Opening]:
        running = [existing for existing in source.workloads if existing.count]
        if running and not target.visitors and self._has_no_policy(running, workload):
            # The result is that of the search, which takes long on a large cluster without policies.
            names = tuple(map(str, running))
            yield Opening(source.name, names, workload, EVERY_PORT, NOT_SELECTED, "not isolated")
            return

        for reason, allowed in self._search(source, target, workload.pod).items():
            pods_by_ports = grouped(
                (tuple(ports), pods[0]) for pods, ports in allowed.by_pods.items()
            )
            for ports, pods in pods_by_ports.items():
                yield Opening(source.name, tuple(pods), workload, ports, *reason, allowed.rules)

    def _has_no_policy(self, sources: Iterable[Workload], target: Workload) -> bool:
        if self.admin or self._is_isolated(target.pod, "Ingress"):
            return False
        return not any(self._is_isolated(source.pod, "Egress") for source in sources)

    def _is_isolated(self, pod: Pod, direction: Direction) -> bool:
        key = pod, direction
        if key not in self._isolated:
            policies = self.policies_of(pod.namespace.name)
            self._isolated[key] = any(
                direction in policy.directions and selects(policy, pod) for policy in policies
            )
        return self._isolated[key]

    def _search(
        self, source: TenantPods, target: TenantPods, server: Pod
    ) -> dict[Reason, AllowedPorts]:
        """Tries each pod of the source on each port of ``server``, which is a pod of the target."""
        segments = self._segments(source, target, server)
        found: dict[Reason, AllowedPorts] = defaultdict(AllowedPorts)
        reached: set[PortRange] = set()
        reached_by_ip_block: set[PortRange] = set()
        for name, pod in self._sources(source, server, target.visitors):
            # Every running pod is reported, but a new pod only where it reaches more than the pods before it.
            is_new = pod.name == ""
            if is_new and reached.issuperset(segments):
                break

            for port in segments:
                if is_new and port in reached:
                    continue

                decision = self.evaluate(pod, server, port)
                if not decision:
                    continue

                ip_block = self._needs_ip_block(pod, server, port)
                if ip_block and is_new and port in reached_by_ip_block:
                    continue

                declared = _is_declared(target.visitors, pod, port)
                if ip_block and not declared:
                    reached_by_ip_block.add(port)
                elif not declared:
                    reached.add(port)

                admission, rules = self._admission(pod, server, port)
                found[Reason(decision.why, admission, declared, ip_block)].add((name,), port, rules)
        return found

    def _sources(
        self, source: TenantPods, target: Pod, visitors: Sequence[Visitor]
    ) -> Iterator[tuple[str, Pod]]:
        """Yields the tenant's running pods, then unnamed pods that it could create, each with a description."""
        for workload in source.workloads:
            if workload.count:
                yield str(workload), workload.pod

        for namespace in source.namespaces:
            pod = Pod("", namespace, self.address, source.labels)
            for labels in self._labels_to_try(pod, target, visitors):
                description = _describe_new_pod(namespace, labels)
                yield description, replace(pod, labels={**labels, **source.labels})

    def _labels_to_try(
        self, pod: Pod, target: Pod, visitors: Sequence[Visitor] = ()
    ) -> Iterator[Labels]:
        """Yields the labels to add to a new pod: first none, then those that the rules of either end match."""
        in_namespace = self.policies_of(target.namespace.name)
        admitting = [policy for policy in in_namespace if selects(policy, target)]
        of_source = self.policies_of(pod.namespace.name)
        values = LabelValues([*of_source, *admitting], self.admin, visitors)

        egress = rule_requirements(of_source, pod, "Egress", values)
        ingress = rule_requirements(admitting, target, "Ingress", values)
        if self.admin:
            egress = with_admin_rules(egress, self.admin, pod, target, "Egress", values)
            ingress = with_admin_rules(ingress, self.admin, target, pod, "Ingress", values)

        tried: set[frozenset[tuple[str, str]]] = set()
        for to_leave, _, _ in egress:
            for _, to_enter, _ in ingress:
                wanted = {**to_leave, **to_enter}
                # The labels that the pod has are required, so the tenant cannot change them.
                labels = {key: value for key, value in wanted.items() if key not in pod.labels}
                pairs = frozenset(labels.items())
                if pairs not in tried:
                    tried.add(pairs)
                    yield labels

    def _segments(self, source: TenantPods, target: TenantPods, server: Pod) -> list[PortRange]:
        """Returns the port ranges of a pod within which all rules behave the same."""
        ports: set[Condition] = {Ports(TCP, each.port, each.port) for each in target.visitors}
        ports |= self._rule_ports(server.namespace, "Ingress")
        for namespace in source.namespaces:
            ports |= self._rule_ports(namespace, "Egress")

        of_server = resolvers.of_pod("target", server)
        return port_segments(assign(condition, of_server) for condition in ports)

    def _rule_ports(self, namespace: Namespace, direction: Direction) -> set[Condition]:
        """Returns the ports of each rule of the namespace's NetworkPolicies, and of the admin policies."""
        key = namespace.name, direction
        if key not in self._ports:
            ports: set[Condition] = set()
            for policy in self.policies_of(namespace.name):
                ports.update(ports_match(rule) for rule in policy.rules(direction))
            for admin_policy in self.admin:
                ports.update(ports_match(rule) for rule in admin_policy.spec.rules(direction))
            self._ports[key] = ports
        return self._ports[key]

    def _needs_ip_block(self, source: Pod, target: Pod, port: PortRange) -> bool:
        """Whether an allowed connection would be denied if no ipBlock matched pods."""
        if self._without_ip_blocks is None:
            return False
        return not _evaluate_each_family(self._without_ip_blocks, source, target, port)

    def _admission(
        self, source: Pod, target: Pod, port: PortRange
    ) -> tuple[Admission, list[AllowRule]]:
        """Returns why the target's end allows a connection, and the rules that a remedy must change."""
        connection = Connection(source, target, port.protocol, port.start)
        side = self._evaluator.side("Ingress", connection)
        if not side.isolated:
            return "not isolated", []

        wide = [step.rule for step in side.steps if step.rule and connection.satisfies(step.wide)]
        if wide:
            return "everybody", wide
        return "named", [step.rule for step in side.steps if step.rule]


def relabelled(tenant: TenantPods, namespace: Namespace, used: Iterable[Selector]) -> TenantPods:
    """Returns the tenant with one variant of the namespace for each set of labels that a selector matches, and an
    unlabelled one, which a Deny rule may miss."""
    choices: list[dict[str, str]] = [{}]
    for selector in used:
        choices += [{**namespace.labels, **labels} for labels in matching_labels(selector)]

    protected = {key: value for key, value in namespace.labels.items() if is_protected(key)}
    variants = []
    for labels in choices:
        free = {key: value for key, value in labels.items() if not is_protected(key)}
        variants.append(Namespace(namespace.name, free | protected))

    return replace(tenant, namespaces=tuple(dict.fromkeys(variants)), workloads=())


def _may_hold_for(condition: Condition, target: Pod) -> bool:
    """Whether a condition is still possible with this pod as the target."""
    if isinstance(condition, bool):
        return condition
    condition = assign(condition, resolvers.of_pod("target", target))
    return _at_any_address(condition, "target", {target.ip, *target.ips}) is not False


def _at_any_address(condition: Condition, end: End, addresses: Iterable[str]) -> Condition:
    return any_of(assign(condition, resolvers.of_address(end, ip)) for ip in addresses)


def _evaluate_each_family(
    evaluator: Evaluator, source: Pod, target: Pod, port: PortRange
) -> Decision:
    """Returns the decision for the first address of the target that is open, or else for its first address."""
    denials = []
    for address in target.ips or (target.ip,):
        client = source.at(_address_towards(source, address))
        decision = evaluator.evaluate(client, target.at(address), port.protocol, port.start)
        if decision:
            return decision
        denials.append(decision)
    return denials[0]


def _address_towards(source: Pod, address: str) -> str:
    """Returns the pod's address in the IP family of ``address``, or else its primary one."""
    version = resolvers.parse_address(address).version
    for ip in source.ips:
        if resolvers.parse_address(ip).version == version:
            return ip
    return source.ip


def _describe_new_pod(namespace: Namespace, labels: Labels) -> str:
    if not labels:
        return f"any new pod of {namespace.name}"
    pairs = ", ".join(f"{key}={value}" for key, value in sorted(labels.items()))
    return f"any new pod of {namespace.name} with the label {pairs}"


def _is_declared(visitors: Iterable[Visitor], source: Pod, port: PortRange) -> bool:
    """Whether the target's tenant expects this pod on this port."""
    return any(
        port == (TCP, visitor.port, visitor.port) and is_visitor(source, visitor)
        for visitor in visitors
    )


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
        reason = f"{selector} selects no pod of {policy.namespace}"
        existing = set()
        for pod in in_namespace:
            existing |= {f"{key}={pod.labels[key]}" for key in selector.keys & pod.labels.keys()}

        if existing:
            yield policy, f"{reason}; its pods have {', '.join(sorted(existing)[:4])}"
        else:
            yield policy, reason
