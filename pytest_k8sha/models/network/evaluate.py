"""Decides whether the policies of Kubernetes allow one connection, of which both ends and the port are known.

A connection is allowed if both the source's egress and the destination's ingress allow it. The replies on an allowed
connection need no rule. `kubernetes_steps` defines how each direction decides.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from typing import TYPE_CHECKING, Literal, NamedTuple

from pytest_k8sha.core.grouping import grouped
from pytest_k8sha.core.kubernetes.well_known_labels import NAMESPACE_NAME
from pytest_k8sha.models.network import resolvers
from pytest_k8sha.models.network.conditions import (
    assign,
    ends,
    port_segments,
)
from pytest_k8sha.models.network.endpoints import TCP, Address, Namespace, Place, Pod
from pytest_k8sha.models.network.kubernetes_steps import (
    CompiledPolicy,
    KubernetesPolicies,
    PeerKind,
    TierName,
    admin_steps,
    kind_of_peer,
    not_isolated,
    port_matches,
    ports_match,
    rule_steps,
)
from pytest_k8sha.models.network.resolvers import Connection
from pytest_k8sha.models.network.steps import OrderedRule, Steps, assign_steps

if TYPE_CHECKING:
    from pytest_k8sha.models.network.admin import Action, AdminPolicy, AdminRule
    from pytest_k8sha.models.network.policy import Direction, Peer, Policy, Port, Rule
    from pytest_k8sha.models.network.port_ranges import PortRange

ITSELF = "a pod always reaches itself"
OWN_NODE = "NetworkPolicies need not apply between a pod and its own node"

STRANGER = Namespace("any-other-namespace", {NAMESPACE_NAME: "any-other-namespace"})
"""A namespace that no policy names."""


@dataclass(frozen=True)
class Side:
    """The result for one direction of a connection."""

    direction: Direction
    allowed: bool
    isolated: bool
    """Whether a policy decides, and not the default."""
    by: tuple[str, ...]
    """The deciding NetworkPolicies: those that allow the connection or, if none does, all that isolate the pod."""
    steps: Steps = field(default=(), compare=False, repr=False)
    """The rules that decide: one of an admin policy, or all that match of the NetworkPolicies."""

    def __str__(self) -> str:
        if not self.isolated:
            return not_isolated(self.direction).why
        if self.steps and not self.by:
            return self.steps[0].why  # an admin policy

        result = "allowed" if self.allowed else "isolated, and not allowed,"
        return f"{self.direction.lower()}: {result} by {', '.join(self.by)}"


@dataclass(frozen=True)
class Decision:
    """Whether a connection is allowed, and why: sentences that name the policies that decided."""

    allowed: bool
    why: tuple[str, ...]

    def __bool__(self) -> bool:
        return self.allowed


class _Compiled(NamedTuple):
    """One direction of the policies that apply in a namespace."""

    policies: Sequence[CompiledPolicy]
    tiers: Mapping[TierName, Steps]


class Evaluator:
    """Evaluates connections under a set of policies. It compiles those of a namespace once, so keep it for a loop.

    With ``ip_blocks=False``, no ipBlock matches, as between pods under some network plugins.
    """

    def __init__(
        self,
        policies: Iterable[Policy],
        admin: Iterable[AdminPolicy] = (),
        *,
        ip_blocks: bool = True,
    ) -> None:
        self._by_namespace = grouped((policy.namespace, policy) for policy in policies)
        self._admin = list(admin)
        self._ip_blocks = ip_blocks
        self._compiled: dict[tuple[Namespace, Direction, PeerKind], _Compiled] = {}

    def policies_of(self, namespace: str) -> list[Policy]:
        return self._by_namespace.get(namespace, [])

    def evaluate(self, src: Place, dst: Place, protocol: str, port: int) -> Decision:
        """Returns whether ``src`` may open a connection to ``port`` of ``dst``.

        For a Service, pass the backend and its target port (`Service.backends`). ``src.ip`` and ``dst.ip`` are the
        packet addresses at the time the policies apply.
        """
        exempt = exemption(src, dst)
        if exempt:
            return Decision(allowed=True, why=(exempt,))

        connection = Connection(src, dst, protocol, port)
        sides = [self.side("Egress", connection), self.side("Ingress", connection)]
        denying = [side for side in sides if not side.allowed]
        why = tuple(str(side) for side in denying or sides)
        return Decision(allowed=not denying, why=why)

    def side(self, direction: Direction, connection: Connection) -> Side:
        """Evaluates one direction, without the `exemption`."""
        subject, peer = _subject_and_peer(direction, connection)
        if not isinstance(subject, Pod) or subject.host_network:
            return Side(direction, allowed=True, isolated=False, by=())

        compiled = self._compile(subject.namespace, direction, kind_of_peer(peer))
        for name, steps in compiled.tiers.items():
            step = deciding_step(steps, connection)
            if step is None or step.default:
                continue
            if name == "network policies":
                return _by_network_policies(direction, subject, compiled.policies, connection)
            return Side(direction, step.action == "allow", isolated=True, by=(), steps=(step,))

        return Side(direction, allowed=True, isolated=False, by=())

    def open_ports(self, source: Pod, target: Pod) -> list[PortRange]:
        """Returns the ports that the source reaches at any address of the target, cut where a rule begins or ends."""
        addresses = ends_by_family(source, target)
        return [
            ports
            for ports in self.segments(source.namespace, target)
            if any(self.evaluate(*pair, ports.protocol, ports.start) for pair in addresses)
        ]

    def segments(self, source: Namespace, target: Pod) -> list[PortRange]:
        """Returns the port ranges of a pod within which all rules between it and a namespace behave the same."""
        rules: list[Rule | AdminRule] = []
        for policy in self.policies_of(source.name):
            rules += policy.rules("Egress")
        for policy in self.policies_of(target.namespace.name):
            rules += policy.rules("Ingress")
        for admin_policy in self._admin:
            rules += admin_policy.spec.every_rule

        of_target = resolvers.of_pod("target", target)
        return port_segments(assign(ports_match(rule), of_target) for rule in rules)

    def steps(self, direction: Direction, subject: Place, peer: Place) -> Steps:
        """Returns the steps that decide one direction at ``subject``, with nothing filled in."""
        if not isinstance(subject, Pod) or subject.host_network:
            return (not_isolated(direction),)

        kubernetes = KubernetesPolicies(self.policies_of, self._admin, kind_of_peer(peer))
        policies = kubernetes.network_policies(subject.namespace.name, direction, self._ip_blocks)
        return kubernetes.steps(direction, policies)

    def _compile(self, namespace: Namespace, direction: Direction, kind: PeerKind) -> _Compiled:
        key = namespace, direction, kind
        compiled = self._compiled.get(key)
        if compiled:
            return compiled

        kubernetes = KubernetesPolicies(self.policies_of, self._admin, kind)
        policies = kubernetes.network_policies(namespace.name, direction, self._ip_blocks)

        # This drops the rules of the admin policies that select other namespaces.
        subject, _ = ends(direction)
        in_namespace = resolvers.of_namespace(subject, namespace)
        tiers = {}
        for name, steps in kubernetes.tiers(direction, policies).items():
            tiers[name] = assign_steps(steps, in_namespace)

        self._compiled[key] = _Compiled(policies, tiers)
        return self._compiled[key]


def ends_by_family(source: Pod, target: Pod) -> list[tuple[Pod, Pod]]:
    """Returns both pods for each address of the target. The source uses its address of that IP family, if any."""
    by_version = {resolvers.parse_address(ip).version: ip for ip in source.ips}
    pairs = []
    for address in target.ips or (target.ip,):
        version = resolvers.parse_address(address).version
        pairs.append((source.at(by_version.get(version, source.ip)), target.at(address)))
    return pairs


def deciding_step(tier: Iterable[OrderedRule], connection: Connection) -> OrderedRule | None:
    """Returns the first matching step of a tier; None if there is none, or if it passes."""
    for step in tier:
        if connection.satisfies(step.when):
            return None if step.action == "pass" else step
    return None


def _by_network_policies(
    direction: Direction, subject: Pod, policies: Sequence[CompiledPolicy], connection: Connection
) -> Side:
    """Names all NetworkPolicies that decide about an isolated pod. They have no order, so none is the first."""
    isolating = []
    allowing = []
    steps: list[OrderedRule] = []
    for policy in policies:
        if not connection.satisfies(policy.isolates):
            continue

        name = f"{subject.namespace.name}/{policy.name}"
        isolating.append(name)
        matching = [step for step in policy.steps if connection.satisfies(step.when)]
        if matching:
            allowing.append(name)
            steps += matching

    by = tuple(allowing or isolating)
    return Side(direction, allowed=bool(allowing), isolated=True, by=by, steps=tuple(steps))


def _subject_and_peer(direction: Direction, connection: Connection) -> tuple[Place, Place]:
    if direction == "Egress":
        return connection.source, connection.target
    return connection.target, connection.source


def evaluate(
    policies: Iterable[Policy], src: Place, dst: Place, protocol: str, port: int
) -> Decision:
    """Evaluates a single connection under NetworkPolicies alone; see `Evaluator.evaluate`."""
    return Evaluator(policies).evaluate(src, dst, protocol, port)


def exemption(src: Place, dst: Place) -> str:
    """Returns why no policy can block this connection; empty if one can."""
    if isinstance(src, Pod) and src.same(dst):
        return ITSELF

    for host, other in ((src, dst), (dst, src)):
        node = host_of(host)
        if node and node == other.node:
            return OWN_NODE
    return ""


def host_of(endpoint: Place) -> str:
    """Returns the node that owns this address; empty for a pod on the pod network."""
    if isinstance(endpoint, Address) or endpoint.host_network:
        return endpoint.node
    return ""


def is_subject_to_policies(endpoint: Place) -> bool:
    """Whether policies apply to the endpoint, which must be a pod without hostNetwork."""
    return kind_of_peer(endpoint) == "pod"


def selects(policy: Policy, endpoint: Place) -> bool:
    """Whether the endpoint is one of the pods to which a NetworkPolicy applies."""
    if not isinstance(endpoint, Pod) or endpoint.host_network:
        return False
    if endpoint.namespace.name != policy.namespace:
        return False
    return policy.spec.pod_selector.matches(endpoint.labels)


def lets(
    policy: Policy, direction: Direction, other: Place, dst: Place, protocol: str, port: int
) -> bool:
    """Whether a rule of the policy matches both the peer ``other`` and the port, whichever pods the policy selects."""
    # The peer of an egress rule is the destination, so the source does not matter then.
    connection = Connection(other, dst, protocol, port)
    steps = rule_steps(policy, direction, kind_of_peer(other), ip_blocks=True)
    return deciding_step(steps, connection) is not None


def is_port(entry: Port, dst: Place, protocol: str, port: int) -> bool:
    """Whether an entry of a rule's ``ports`` matches a port of ``dst``."""
    return Connection(dst, dst, protocol, port).satisfies(port_matches(entry))


def default_action(
    tier: Sequence[AdminPolicy], pod: Pod, direction: Direction
) -> tuple[Action | None, str]:
    """Returns the action of one tier on all ports between a pod and an arbitrary namespace, and the deciding rule.
    Ignores a policy that the pod could escape by adding a label."""

    def for_all_ports(_: Direction, rule: AdminRule) -> AdminRule:
        # A rule without peers never matches. It is not removed, because a rule without a name is known by its position.
        return rule.model_copy(update={"peers": []}) if rule.ports else rule

    covering = []
    for policy in tier:
        selector = policy.spec.subject.pod_selector_in(pod.namespace)
        if selector and selector.keys <= pod.labels.keys():
            covering.append(policy.with_rules(for_all_ports))

    other = Pod("any pod", STRANGER, "192.0.2.1")
    src, dst = (pod, other) if direction == "Egress" else (other, pod)
    step = deciding_step(admin_steps(covering, direction, "pod"), Connection(src, dst, TCP, 1))
    if step is None or step.rule is None or pod.host_network:
        return None, ""

    action: Action = "Allow" if step.action == "allow" else "Deny"
    return action, f"{action} by {step.rule.name}"


Blanket = Literal["everybody", "every namespace", "every address"]


def blanket_kind(peer: Peer | None) -> Blanket | None:
    """Classifies a catch-all peer: an absent list (None), all or all but some namespaces, or about a whole address
    family. Returns None for a specific peer."""
    if peer is None:
        return "everybody"
    if peer.ip_block is not None:
        return None if peer.ip_block.particular else "every address"

    wide = peer.namespace_selector is not None and not peer.namespace_selector.particular
    if wide and not (peer.pod_selector and peer.pod_selector.particular):
        return "every namespace"
    return None


def without_blanket_rules(policies: Iterable[Policy]) -> list[Policy]:
    """Returns the policies without their catch-all rules.

    A catch-all rule allows a destination without declaring it, so the result allows only what a user listed explicitly.
    A catch-all rule is removed even if it is limited to certain ports.
    """

    def without_blanket_peers(rule: Rule) -> Rule | None:
        peers = [peer for peer in rule.peers if not blanket_kind(peer)]
        return rule.model_copy(update={"peers": peers}) if peers else None

    return [policy.with_rules(without_blanket_peers) for policy in policies]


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
