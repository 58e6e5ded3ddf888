"""Finds the connections that policies allow between two endpoints, for all ports and labels that they name.

No packets are sent. Probes listen on a few ports and have only the labels required of every tenant pod, so only static
analysis finds what a rule opens on other ports or for other labels.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from dataclasses import dataclass, replace
from typing import TYPE_CHECKING

from pytest_k8sha.rules.tenancy.network import admin as above
from pytest_k8sha.rules.tenancy.network.endpoints import TCP, UDP, NamedPort, Place, Pod

if TYPE_CHECKING:
    from pytest_k8sha.rules.tenancy.network.admin import AdminPolicy, AdminPort
    from pytest_k8sha.rules.tenancy.network.policy import Direction, Policy, Selector

USUAL = (TCP, 8080)
OUTSIDE = "192.0.2.10"
"""An address in TEST-NET-1 (RFC 5737), which represents a peer outside the cluster."""

LabelSet = dict[str, str]
RuleRequirement = tuple[LabelSet, LabelSet, tuple[tuple[str, int | str], ...]]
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
    relevant = [
        policy
        for policy in policies
        if any(_in_namespace(policy, endpoint) for endpoint in (source, target))
    ]
    egress_options = with_admin_rules(
        rule_requirements(relevant, source, "Egress"), admin, source, target, "Egress"
    )
    ingress_options = with_admin_rules(
        rule_requirements(relevant, target, "Ingress"), admin, target, source, "Ingress"
    )
    allowed = []
    for source_labels, egress_peer, egress_ports in egress_options:
        for pod_labels, other, ingress_ports in ingress_options:
            ports = dict.fromkeys((*egress_ports, *ingress_ports))
            numbers = dict.fromkeys(
                [USUAL[1], *(port for _, port in ports if isinstance(port, int))]
            )
            for protocol, port in ports:
                # A pod's author chooses the number of a named port, so try those that the other side allows.
                for number in numbers if isinstance(port, str) else [port]:
                    named_ports = (
                        (NamedPort(port, number, protocol),) if isinstance(port, str) else ()
                    )
                    src = _with_labels(source, {**source_labels, **other})
                    dst = _with_labels(target, {**pod_labels, **egress_peer}, named_ports)
                    decision = above.evaluate(relevant, admin, src, dst, protocol, number)
                    if decision:
                        allowed.append(Opening(src, dst, protocol, number, decision.why))
                        break
    return list(dict.fromkeys(allowed))


def _in_namespace(policy: Policy, endpoint: Place) -> bool:
    return isinstance(endpoint, Pod) and endpoint.namespace.name == policy.namespace


def rule_requirements(
    policies: Sequence[Policy], endpoint: Place, direction: Direction
) -> list[RuleRequirement]:
    """Returns the labels and ports that the rules in the endpoint's namespace require. The first entry requires no
    labels, because the endpoint may not be selected by any policy."""
    requirements: list[RuleRequirement] = [({}, {}, (USUAL,))]
    for policy in policies:
        if not _in_namespace(policy, endpoint) or direction not in policy.directions:
            continue

        for labels in matching_labels(policy.spec.pod_selector):
            requirements.append((labels, {}, (USUAL,)))
            for rule in policy.rules(direction):
                ports = tuple((entry.protocol, entry.port or USUAL[1]) for entry in rule.ports) or (
                    USUAL,
                )
                # A podSelector alone matches only the policy's namespace, which has no pods of other tenants.
                remote_peers = [
                    peer
                    for peer in rule.peers
                    if peer.namespace_selector is not None or peer.ip_block is not None
                ]
                selectors = [peer.pod_selector for peer in remote_peers] if rule.peers else [None]
                requirements += [
                    (labels, other, ports)
                    for selector in selectors
                    for other in matching_labels(selector)
                ]

    return [
        option for number, option in enumerate(requirements) if option not in requirements[:number]
    ]


def with_admin_rules(
    doors: Sequence[RuleRequirement],
    admin: Sequence[AdminPolicy],
    endpoint: Place,
    other: Place,
    direction: Direction,
) -> list[RuleRequirement]:
    """Adds the pod labels and ports that admin policies ask for. A label that matches a Pass rule or avoids a Deny rule
    opens nothing by itself, so it is combined with each of the other requirements."""
    allowing = list(doors)
    combined = []
    for policy in admin:
        subject = (
            policy.spec.subject.pod_selector_in(endpoint.namespace)
            if isinstance(endpoint, Pod)
            else None
        )
        for rule in policy.spec.rules(direction) if subject else ():
            ports = tuple(port for entry in rule.ports or [] for port in _admin_ports(entry)) or (
                USUAL,
            )
            selectors = (
                [peer.pod_selector_in(other.namespace) for peer in rule.peers]
                if isinstance(other, Pod)
                else []
            )
            peers = [
                {},
                *(
                    labels
                    for selector in selectors
                    if selector
                    for labels in matching_labels(selector)
                ),
            ]
            required = [
                (pod_labels, peer, ports)
                for pod_labels in matching_labels(subject)
                for peer in peers
            ]
            if rule.action == "Allow":
                allowing += required
            else:
                combined += [
                    option for option in required if option[0] or option[1] or rule.action == "Pass"
                ]

    merged = [
        (
            {**pod_labels, **own_labels},
            {**peer, **peer_labels},
            tuple(dict.fromkeys((*ports, *admin_ports))),
        )
        for own_labels, peer_labels, admin_ports in combined
        for pod_labels, peer, ports in allowing
    ]
    unique = {
        (frozenset(o[0].items()), frozenset(o[1].items()), o[2]): o for o in (*allowing, *merged)
    }
    return list(unique.values())


def _admin_ports(entry: AdminPort) -> list[tuple[str, int | str]]:
    if entry.numbers:
        return [(entry.numbers.protocol, entry.numbers.start)]
    return [(protocol, str(entry.named_port)) for protocol in (TCP, UDP)]


def matching_labels(selector: Selector | None) -> Iterator[LabelSet]:
    """Yields labels that the selector matches, then a variant for each label in its expressions, matching or not."""
    labels = dict(selector.match_labels or {}) if selector else {}
    expressions = (selector.match_expressions or []) if selector else []
    for expression in expressions:
        if expression.operator in {"In", "Exists"}:
            labels.setdefault(expression.key, (expression.values or ["any"])[0])

    yield labels
    for expression in expressions:
        for value in expression.values or ["any"]:
            yield {**labels, expression.key: value}


def _with_labels(endpoint: Place, labels: LabelSet, ports: tuple[NamedPort, ...] = ()) -> Place:
    if not isinstance(endpoint, Pod):
        return endpoint
    return replace(endpoint, labels={**labels, **endpoint.labels}, ports=ports)


def _describe(endpoint: Place) -> str:
    if isinstance(endpoint, Pod):
        return endpoint.namespace.name + (f" {dict(endpoint.labels)}" if endpoint.labels else "")
    return f"{endpoint.ip} outside"
