"""Finds the connections that policies allow between two endpoints, for all ports and labels that they name.

No packets are sent. Probes listen on a few ports and have only the labels required of every tenant pod, so only static
analysis finds what a rule opens on other ports or for other labels. This module only collects the labels and ports that
are worth trying; `evaluate` decides about each.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence
from dataclasses import dataclass, replace
from itertools import product
from typing import TYPE_CHECKING

from pytest_k8sha.models.network.endpoints import TCP, UDP, NamedPort, Place, Pod
from pytest_k8sha.models.network.evaluate import Evaluator

if TYPE_CHECKING:
    from pytest_k8sha.models.network.admin import AdminPolicy, AdminRule
    from pytest_k8sha.models.network.label_values import LabelValues
    from pytest_k8sha.models.network.policy import Direction, Policy, Rule, Selector

USUAL = (TCP, 8080)
"""The port to try if a rule names none."""
OUTSIDE = "192.0.2.10"
"""An address in TEST-NET-1 (RFC 5737), which represents a peer outside the cluster."""

LabelSet = dict[str, str]
RulePorts = tuple[tuple[str, int | str], ...]
"""Protocols, each with the number or the name of a port."""
RuleRequirement = tuple[LabelSet, LabelSet, RulePorts]
"""The labels of the selected pod, the labels of the peer, and the ports."""


@dataclass(frozen=True)
class Opening:
    """A connection that the policies allow, and why."""

    source: Place
    target: Place
    protocol: str
    port: int
    why: tuple[str, ...] = ()

    @property
    def name(self) -> str:
        """The port's name, if a policy refers to it only by name. Its number is then arbitrary."""
        if isinstance(self.target, Pod) and self.target.ports:
            return self.target.ports[0].name
        return ""

    def __str__(self) -> str:
        port = self.name or self.port
        return f"{_describe(self.source)} → {_describe(self.target)} {self.protocol} {port} ({'; '.join(self.why)})"


def allowed_connections(
    policies: Sequence[Policy], admin: Sequence[AdminPolicy], source: Place, target: Place
) -> list[Opening]:
    """Returns every connection that the policies allow from ``source`` to ``target``, with the labels and ports that
    the rules of either side require. Existing labels of an endpoint are kept."""
    relevant = [p for p in policies if _in_namespace(p, source) or _in_namespace(p, target)]
    egress = rule_requirements(relevant, source, "Egress")
    egress = with_admin_rules(egress, admin, source, target, "Egress")
    ingress = rule_requirements(relevant, target, "Ingress")
    ingress = with_admin_rules(ingress, admin, target, source, "Ingress")

    evaluator = Evaluator(relevant, admin)
    allowed: list[Opening] = []
    for source_labels, target_as_peer, egress_ports in egress:
        for target_labels, source_as_peer, ingress_ports in ingress:
            client = _with_labels(source, {**source_labels, **source_as_peer})
            server = _with_labels(target, {**target_labels, **target_as_peer})
            allowed += _try_ports(evaluator, client, server, (*egress_ports, *ingress_ports))
    return list(dict.fromkeys(allowed))


def _try_ports(
    evaluator: Evaluator, source: Place, target: Place, ports: RulePorts
) -> Iterator[Opening]:
    """Yields an opening for each of the ports on which the connection is allowed."""
    # A pod's author chooses the number of a named port, so try those that the other side allows.
    numbers = [port for _, port in ports if isinstance(port, int)]
    numbers_for_names = list(dict.fromkeys([USUAL[1], *numbers]))

    for protocol, port in dict.fromkeys(ports):
        for number in numbers_for_names if isinstance(port, str) else [port]:
            server = target
            if isinstance(port, str) and isinstance(target, Pod):
                server = replace(target, ports=(NamedPort(port, number, protocol),))

            decision = evaluator.evaluate(source, server, protocol, number)
            if decision:
                yield Opening(source, server, protocol, number, decision.why)
                break


def _in_namespace(policy: Policy, endpoint: Place) -> bool:
    return isinstance(endpoint, Pod) and endpoint.namespace.name == policy.namespace


def rule_requirements(
    policies: Sequence[Policy],
    endpoint: Place,
    direction: Direction,
    label_values: LabelValues | None = None,
) -> list[RuleRequirement]:
    """Returns the labels and ports that the rules in the endpoint's namespace require. The first entry requires no
    labels, because the endpoint may not be selected by any policy."""
    requirements: list[RuleRequirement] = [({}, {}, (USUAL,))]
    for policy in policies:
        if not _in_namespace(policy, endpoint) or direction not in policy.directions:
            continue

        for labels in matching_labels(policy.spec.pod_selector, label_values):
            requirements.append((labels, {}, (USUAL,)))
            for rule in policy.rules(direction):
                ports = _ports_of(rule)
                peers = _remote_peer_labels(rule, label_values)
                requirements += [(labels, peer, ports) for peer in peers]
    return _unique(requirements)


def _ports_of(rule: Rule) -> RulePorts:
    if not rule.ports:
        return (USUAL,)
    return tuple((entry.protocol, entry.port or USUAL[1]) for entry in rule.ports)


def _remote_peer_labels(rule: Rule, label_values: LabelValues | None) -> Iterator[LabelSet]:
    """Yields the labels with which a peer outside the policy's namespace can match a rule."""
    if not rule.peers:
        yield {}
    for peer in rule.peers:
        # A podSelector alone matches only the policy's namespace, which has no pods of other tenants.
        if peer.namespace_selector is not None or peer.ip_block is not None:
            yield from matching_labels(peer.pod_selector, label_values)


def with_admin_rules(
    doors: Sequence[RuleRequirement],
    admin: Sequence[AdminPolicy],
    endpoint: Place,
    other: Place,
    direction: Direction,
    label_values: LabelValues | None = None,
) -> list[RuleRequirement]:
    """Adds the pod labels and ports that admin policies ask for to ``doors``, the result of `rule_requirements`."""
    allowing = list(doors)
    passing_or_denying = []
    for rule, requirement in _admin_requirements(admin, endpoint, other, direction, label_values):
        labels, peer_labels, _ = requirement
        if rule.action == "Allow":
            allowing.append(requirement)
        elif labels or peer_labels or rule.action == "Pass":
            passing_or_denying.append(requirement)

    # A label that matches a Pass rule or avoids a Deny rule opens nothing by itself, so it is combined with each of the
    # other requirements.
    combined = [_combine(first, second) for second, first in product(passing_or_denying, allowing)]
    return _unique(allowing + combined, keep_last=True)


def _admin_requirements(
    admin: Sequence[AdminPolicy],
    endpoint: Place,
    other: Place,
    direction: Direction,
    label_values: LabelValues | None,
) -> Iterator[tuple[AdminRule, RuleRequirement]]:
    """Yields what each rule requires, of the admin policies that select the endpoint's namespace."""
    if not isinstance(endpoint, Pod):
        return

    for policy in admin:
        subject = policy.spec.subject.pod_selector_in(endpoint.namespace)
        if subject is None:
            continue

        for rule in policy.spec.rules(direction):
            ports = _admin_ports(rule)
            peers = _admin_peer_labels(rule, other, label_values)
            for labels, peer in product(matching_labels(subject, label_values), peers):
                yield rule, (labels, peer, ports)


def _admin_peer_labels(
    rule: AdminRule, other: Place, label_values: LabelValues | None
) -> Iterator[LabelSet]:
    yield {}
    if not isinstance(other, Pod):
        return

    for peer in rule.peers:
        selector = peer.pod_selector_in(other.namespace)
        if selector:
            yield from matching_labels(selector, label_values)


def _admin_ports(rule: AdminRule) -> RulePorts:
    if not rule.ports:
        return (USUAL,)

    ports: list[tuple[str, int | str]] = []
    for entry in rule.ports:
        if entry.numbers:
            ports.append((entry.numbers.protocol, entry.numbers.start))
        else:
            ports += [(TCP, str(entry.named_port)), (UDP, str(entry.named_port))]
    return tuple(ports)


def _combine(first: RuleRequirement, second: RuleRequirement) -> RuleRequirement:
    """Requires both. For the same label, the value of ``second`` wins."""
    labels, peer_labels, ports = first
    more_labels, more_peer_labels, more_ports = second
    all_ports = tuple(dict.fromkeys(ports + more_ports))
    return labels | more_labels, peer_labels | more_peer_labels, all_ports


def _unique(
    requirements: Iterable[RuleRequirement], *, keep_last: bool = False
) -> list[RuleRequirement]:
    """Drops duplicates. They can differ in the order of their labels, which messages show, hence ``keep_last``."""
    unique: dict[object, RuleRequirement] = {}
    for labels, peer_labels, ports in requirements:
        key = frozenset(labels.items()), frozenset(peer_labels.items()), ports
        if keep_last or key not in unique:
            unique[key] = labels, peer_labels, ports
    return list(unique.values())


def matching_labels(
    selector: Selector | None, label_values: LabelValues | None = None
) -> Iterator[LabelSet]:
    """Yields labels that the selector matches, then variants for the values of its expressions, matching or not.

    The combinations of values grow exponentially with the keys. ``label_values`` omits those that are equivalent.
    """
    if selector is None:
        yield {}
        return

    labels = dict(selector.match_labels or {})
    expressions = selector.match_expressions or []
    for expression in expressions:
        if not expression.negated:
            labels.setdefault(expression.key, (expression.values or ["any"])[0])

    yield labels
    for expression in expressions:
        for value in expression.values or ["any"]:
            yield {**labels, expression.key: value}

    # The selectors at the two ends of a connection may agree only in later values of several labels.
    choices = {
        each.key: each.values
        for each in expressions
        if each.operator == "In" and each.values and each.values[1:]
    }
    if len(choices) > 1:
        if label_values:
            choices = {key: label_values.distinct(key, listed) for key, listed in choices.items()}
        for values in product(*choices.values()):
            yield labels | dict(zip(choices, values, strict=True))


def _with_labels(endpoint: Place, labels: LabelSet) -> Place:
    """Returns the endpoint with further labels, and without named ports."""
    if not isinstance(endpoint, Pod):
        return endpoint
    return replace(endpoint, labels={**labels, **endpoint.labels}, ports=())


def _describe(endpoint: Place) -> str:
    if isinstance(endpoint, Pod):
        return endpoint.namespace.name + (f" {dict(endpoint.labels)}" if endpoint.labels else "")
    return f"{endpoint.ip} outside"
