"""What NetworkPolicies and admin policies mean: which pods they select, which peers and ports their rules match, and in
which order they decide. Every evaluation, with or without add-ons, uses the steps that are compiled here.

The sources are https://kubernetes.io/docs/concepts/services-networking/network-policies/ and
https://network-policy-api.sigs.k8s.io/api-overview/.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass
from typing import TYPE_CHECKING, Literal, NamedTuple

from pytest_k8sha.core.kubernetes.well_known_labels import NAMESPACE_NAME
from pytest_k8sha.models.network.admin import AdminPolicy, AdminPort, AdminRule, EgressPeer, Subject
from pytest_k8sha.models.network.conditions import (
    Condition,
    End,
    all_of,
    any_of,
    ends,
    equals,
    port_range,
    selected,
    within,
)
from pytest_k8sha.models.network.endpoints import Place, Pod
from pytest_k8sha.models.network.policy import Peer
from pytest_k8sha.models.network.steps import (
    AllowRule,
    OrderedRule,
    Steps,
    allow_all,
    tier,
    without_source,
)

if TYPE_CHECKING:
    from pytest_k8sha.models.network.policy import Direction, Policy, Port, Rule

ACTIONS: Mapping[str, Literal["allow", "deny", "pass"]] = {
    "Allow": "allow",
    "Deny": "deny",
    "Pass": "pass",
}

PeerKind = Literal["pod", "node", "external"]
"""What is at the other end of a connection. Selectors match only pods on the pod network."""

TierName = Literal["admin", "network policies", "baseline", "default"]


class CompiledPolicy(NamedTuple):
    """One direction of a policy. The conditions of ``steps`` include the selection of the pod."""

    name: str
    isolates: Condition
    steps: Steps


@dataclass(frozen=True)
class KubernetesPolicies:
    """Compiles the policies of a cluster. ``policies_of`` returns the NetworkPolicies of a namespace."""

    policies_of: Callable[[str], Sequence[Policy]]
    admin: Sequence[AdminPolicy]
    peer_kind: PeerKind = "pod"

    def network_policies(
        self, namespace: str, direction: Direction, ip_blocks: Condition
    ) -> list[CompiledPolicy]:
        """Compiles the NetworkPolicies of a namespace that isolate a direction. ``ip_blocks`` says whether an ipBlock
        matches the addresses of pods, which depends on the network plugin."""
        subject, _ = ends(direction)
        compiled = []
        for policy in self.policies_of(namespace):
            if direction not in policy.directions:
                continue

            selects = selected(policy.spec.pod_selector, subject)
            steps = []
            for step in rule_steps(policy, direction, self.peer_kind, ip_blocks):
                steps.append(step._replace(when=all_of([selects, step.when])))
            compiled.append(CompiledPolicy(policy.name, selects, tuple(steps)))
        return compiled

    def tiers(
        self, direction: Direction, policies: Sequence[CompiledPolicy]
    ) -> dict[TierName, Steps]:
        """Returns the tiers in the order in which they decide. A step that passes skips the rest of its tier."""
        rules = [step for policy in policies for step in policy.steps]
        # Policies are additive. Only those of a network plugin have rules that deny, and these take precedence.
        rules.sort(key=lambda step: step.action != "deny")
        isolation = OrderedRule(any_of(policy.isolates for policy in policies), "deny")
        return {
            "admin": self._admin_steps(direction, baseline=False),
            "network policies": (*rules, isolation),
            "baseline": self._admin_steps(direction, baseline=True),
            "default": (not_isolated(direction),),
        }

    def steps(self, direction: Direction, policies: Sequence[CompiledPolicy]) -> Steps:
        """Returns the `tiers` as one list."""
        return flatten(self.tiers(direction, policies).values())

    def admin_tier(self, direction: Direction, *, baseline: bool) -> Steps:
        """Returns one tier of admin policies without its Pass rules, for a plugin that has its own order of tiers."""
        return flatten([self._admin_steps(direction, baseline=baseline)])

    def _admin_steps(self, direction: Direction, *, baseline: bool) -> Steps:
        policies = [policy for policy in self.admin if policy.baseline is baseline]
        return tuple(admin_steps(policies, direction, self.peer_kind))


def flatten(tiers: Iterable[Steps]) -> Steps:
    """Joins tiers into one list that decides the same, and has no steps that pass."""
    return tuple(step for steps in tiers for step in tier(steps))


def not_isolated(direction: Direction) -> OrderedRule:
    """Returns the last step: a pod that no policy selects is open in this direction."""
    end = "source" if direction == "Egress" else "destination"
    return allow_all(f"{direction.lower()}: no policy selects the {end}", default=True)


def kind_of_peer(place: Place) -> PeerKind:
    """Returns whether an end is a pod, a node or external.

    A hostNetwork pod counts as its node, which the documentation describes as the most common behaviour.
    """
    if isinstance(place, Pod) and not place.host_network:
        return "pod"
    return "node" if place.node else "external"


def rule_steps(
    policy: Policy, direction: Direction, kind: PeerKind, ip_blocks: Condition
) -> Iterator[OrderedRule]:
    """Yields a step for each rule of a NetworkPolicy, whichever pods the policy selects."""
    _, other = ends(direction)
    why = f"{direction.lower()}: allowed by {policy}"
    for number, rule in enumerate(policy.rules(direction)):
        peers = [
            peer_matches(peer, policy.namespace, other, kind, ip_blocks) for peer in rule.peers
        ]
        # A rule without peers matches all of them.
        when = all_of([any_of(peers) if peers else True, ports_match(rule)])
        if direction == "Egress":
            yield OrderedRule(when, "allow", why)
        else:
            yield OrderedRule(when, "allow", why, rule=ingress_rule(policy, number))


def admin_steps(
    policies: Iterable[AdminPolicy], direction: Direction, kind: PeerKind
) -> Iterator[OrderedRule]:
    """Yields a step for each rule of the admin policies of one tier, starting with the lowest ``priority``."""
    subject, other = ends(direction)
    for policy in sorted(policies, key=lambda policy: policy.spec.priority or 0):
        selects = admin_peer_matches(policy.spec.subject, subject, "pod")
        for number, rule in enumerate(policy.spec.rules(direction)):
            peers = [admin_peer_matches(peer, other, kind) for peer in rule.peers]
            name = f"{policy}, rule {rule.name or number}"
            yield OrderedRule(
                when=all_of([selects, any_of(peers), ports_match(rule)]),
                action=ACTIONS[rule.action],
                why=f"{direction.lower()}: {rule.action} by {name}",
                rule=AllowRule(name),
            )


def peer_matches(
    peer: Peer, home: str, end: End, kind: PeerKind, ip_blocks: Condition
) -> Condition:
    """Returns when an entry of ``from`` or ``to`` matches an end. ``home`` is the namespace of the policy."""
    if peer.ip_block is not None:
        in_block = within(end, [peer.ip_block.cidr], peer.ip_block.except_ or ())
        return all_of([ip_blocks, in_block])
    if kind != "pod":
        return False

    if peer.namespace_selector is None:
        in_namespace = equals(end, "namespace", home)
    else:
        in_namespace = selected(peer.namespace_selector, end, "namespace label")
    return all_of([in_namespace, selected(peer.pod_selector, end)])


def admin_peer_matches(peer: Subject, end: End, kind: PeerKind) -> Condition:
    """Returns when the subject or a peer of an admin policy matches an end."""
    if isinstance(peer, EgressPeer) and peer.networks is not None:
        return within(end, peer.networks)
    if isinstance(peer, EgressPeer) and peer.nodes is not None:
        # Node labels are not modelled, so only a selector for all nodes can be evaluated.
        return kind == "node" and peer.nodes.everything
    if kind != "pod" or peer.namespace_selector is None:
        return False

    in_namespace = selected(peer.namespace_selector, end, "namespace label")
    pod_selector = peer.pods.pod_selector if peer.pods else None
    return all_of([in_namespace, selected(pod_selector, end)])


def ports_match(rule: Rule | AdminRule) -> Condition:
    """Returns when the ports of a rule match. A rule without ports matches all of them."""
    if not rule.ports:
        return True
    return any_of(port_matches(entry) for entry in rule.ports)


def port_matches(entry: Port | AdminPort) -> Condition:
    """Returns when an entry of ``ports`` matches."""
    if isinstance(entry, AdminPort):
        if entry.numbers:
            return port_range(*entry.numbers)
        return port_range(None, name=str(entry.named_port))  # a namedPort has no protocol

    if isinstance(entry.port, int):
        return port_range(entry.protocol, entry.port, entry.end_port or entry.port)
    return port_range(entry.protocol, name=entry.port or "")


def is_for_everybody(peer: Peer | Subject) -> bool:
    """Whether pods of any namespace can be this peer. Pod labels restrict nothing: a pod's creator chooses them."""
    if isinstance(peer, Peer) and peer.ip_block is not None:
        return not peer.ip_block.particular
    return peer.namespace_selector is not None and not peer.namespace_selector.particular


def ingress_rule(policy: Policy, number: int) -> AllowRule:
    """Names an ingress rule for a remedy, with the mistake that it has if it admits every namespace."""
    name = f"spec.ingress[{number}] of NetworkPolicy {policy}"
    rules = policy.rules("Ingress")
    rule = rules[number]
    if not rule.peers:
        # A stray dash before "ports" turns one rule into two, of which this one has no peers.
        may_be_split = bool(rule.ports) and len(rules) > 1
        return without_source(name, "from", "ports" if may_be_split else "")

    selectors = [peer.namespace_selector for peer in rule.peers if peer.namespace_selector]
    if not all(selector.particular for selector in selectors):
        mistake = "has a namespaceSelector that names no namespace, and the creator of a pod chooses its labels"
        remedy = f"select the namespaces that connect today by {NAMESPACE_NAME}"
    else:
        mistake = "has an ipBlock that includes the addresses of all pods"
        remedy = "select the pods that connect today, and exclude the pod network"
    return AllowRule(name, f"{mistake}: {remedy}")
