"""NetworkPolicies and admin policies as conditions, which a network plugin combines with its own policies."""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass
from typing import TYPE_CHECKING, Literal, NamedTuple

from pytest_k8sha.rules.tenancy.network.admin import AdminPolicy, AdminPort, EgressPeer, Subject
from pytest_k8sha.rules.tenancy.network.conditions import (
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
from pytest_k8sha.rules.tenancy.network.evaluate import Side
from pytest_k8sha.rules.tenancy.network.policy import NAME_LABEL
from pytest_k8sha.rules.tenancy.network.steps import (
    AllowRule,
    Step,
    Steps,
    allow_all,
    tier,
    without_source,
)

if TYPE_CHECKING:
    from pytest_k8sha.rules.tenancy.network.policy import Direction, Peer, Policy, Port

ACTIONS: Mapping[str, Literal["allow", "deny", "pass"]] = {
    "Allow": "allow",
    "Deny": "deny",
    "Pass": "pass",
}


class CompiledPolicy(NamedTuple):
    """One direction of a policy. The conditions of ``steps`` include the selection of the pod."""

    name: str
    isolates: Condition
    steps: Steps


def not_isolated(direction: Direction) -> Step:
    return allow_all(str(Side(direction, allowed=True, isolated=False, by=())), default=True)


def ingress_rule(policy: Policy, number: int) -> AllowRule:
    name = f"spec.ingress[{number}] of NetworkPolicy {policy}"
    rules = policy.rules("Ingress")
    peers = rules[number].peers
    if not peers:
        return without_source(
            name, "from", "ports" if rules[number].ports and len(rules) > 1 else ""
        )

    if any(peer.namespace_selector and not peer.namespace_selector.particular for peer in peers):
        mistake = "has a namespaceSelector that names no namespace, and the creator of a pod chooses its labels"
        return AllowRule(
            name, f"{mistake}: select the namespaces that connect today by {NAME_LABEL}"
        )

    mistake = "has an ipBlock that includes the addresses of all pods"
    return AllowRule(
        name, f"{mistake}: select the pods that connect today, and exclude the pod network"
    )


@dataclass(frozen=True)
class KubernetesPolicies:
    policies_of: Callable[[str], Sequence[Policy]]
    admin: Sequence[AdminPolicy]

    def network_policies(
        self, namespace: str, direction: Direction, ip_blocks: Condition
    ) -> list[CompiledPolicy]:
        """``ip_blocks``: whether an ipBlock matches the addresses of pods."""
        subject, other = ends(direction)
        compiled = []
        for policy in (
            policy for policy in self.policies_of(namespace) if direction in policy.directions
        ):
            selects = selected(policy.spec.pod_selector, subject)
            steps = []
            why = f"{direction.lower()}: allowed by {policy}"
            for number, rule in enumerate(policy.rules(direction)):
                peers = not rule.peers or any_of(
                    _peer(peer, namespace, other, ip_blocks) for peer in rule.peers
                )
                ports = not rule.ports or any_of(map(_port, rule.ports))
                described = ingress_rule(policy, number) if direction == "Ingress" else None
                steps.append(Step(all_of([selects, peers, ports]), "allow", why, rule=described))
            compiled.append(CompiledPolicy(policy.name, selects, tuple(steps)))
        return compiled

    def admin_tier(self, direction: Direction, *, baseline: bool) -> Steps:
        subject, other = ends(direction)
        steps = []
        for policy in sorted(self.admin, key=lambda policy: policy.spec.priority or 0):
            for number, rule in enumerate(
                policy.spec.rules(direction) if policy.baseline is baseline else ()
            ):
                peers = any_of(_admin_peer(peer, other) for peer in rule.peers)
                ports = not rule.ports or any_of(map(_admin_port, rule.ports))
                name = f"{policy}, rule {rule.name or number}"
                when = all_of([_admin_peer(policy.spec.subject, subject), peers, ports])
                why = f"{direction.lower()}: {rule.action} by {name}"
                steps.append(Step(when, ACTIONS[rule.action], why, rule=AllowRule(name)))
        return tuple(tier(steps))

    def steps(self, direction: Direction, policies: Sequence[CompiledPolicy]) -> Steps:
        """Puts additive policies between the two tiers of admin policies. Their denials take precedence."""
        steps = sorted(
            (step for policy in policies for step in policy.steps),
            key=lambda step: step.action != "deny",
        )
        return (
            *self.admin_tier(direction, baseline=False),
            *steps,
            Step(any_of(policy.isolates for policy in policies), "deny"),
            *self.admin_tier(direction, baseline=True),
            not_isolated(direction),
        )


def _peer(peer: Peer, home: str, end: End, ip_blocks: Condition) -> Condition:
    if peer.ip_block is not None:
        return all_of([ip_blocks, within(end, [peer.ip_block.cidr], peer.ip_block.except_ or ())])
    if peer.namespace_selector is None:
        return all_of([equals(end, "namespace", home), selected(peer.pod_selector, end)])
    return all_of(
        [
            selected(peer.namespace_selector, end, "namespace label"),
            selected(peer.pod_selector, end),
        ]
    )


def _port(entry: Port) -> Condition:
    if isinstance(entry.port, int):
        return port_range(entry.protocol, entry.port, entry.end_port or entry.port)
    return port_range(entry.protocol, name=entry.port or "")


def _admin_peer(peer: Subject, end: End) -> Condition:
    if peer.namespace_selector is None:
        return isinstance(peer, EgressPeer) and within(end, peer.networks or ())
    pods = selected(peer.pods.pod_selector, end) if peer.pods else True
    return all_of([selected(peer.namespace_selector, end, "namespace label"), pods])


def _admin_port(entry: AdminPort) -> Condition:
    if entry.numbers:
        return port_range(*entry.numbers)
    return port_range(None, name=str(entry.named_port))
