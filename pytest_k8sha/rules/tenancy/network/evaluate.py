"""Evaluates NetworkPolicies for one connection, as the API specifies
(https://kubernetes.io/docs/concepts/services-networking/network-policies/).

A connection is allowed if both the source's egress policies and the destination's ingress policies allow it. A pod that
no policy selects for a direction is not isolated in that direction. Policies are additive, and reply traffic of an
allowed connection needs no rule.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Sequence
from dataclasses import dataclass
from typing import TYPE_CHECKING, Literal

from pytest_k8sha.rules.tenancy.network.endpoints import Address, Place, Pod

if TYPE_CHECKING:
    from pytest_k8sha.rules.tenancy.network.policy import Direction, Peer, Policy, Port

ITSELF = "a pod always reaches itself"
OWN_NODE = "NetworkPolicies need not apply between a pod and its own node"


@dataclass(frozen=True)
class Side:
    """The result for one direction. ``isolated``: a policy selects the pod in this direction."""

    direction: Direction
    allowed: bool
    isolated: bool
    by: tuple[str, ...]
    """The deciding policies: those that allow the connection or, if none does, all that isolate the pod."""

    def __str__(self) -> str:
        end = "source" if self.direction == "Egress" else "destination"
        if not self.isolated:
            return f"{self.direction.lower()}: no policy selects the {end}"
        names = ", ".join(self.by)
        return f"{self.direction.lower()}: {'allowed' if self.allowed else 'isolated, and not allowed,'} by {names}"


@dataclass(frozen=True)
class Decision:
    """Whether a connection is allowed, and why: sentences that name the policies that decided."""

    allowed: bool
    why: tuple[str, ...]

    def __bool__(self) -> bool:
        return self.allowed


def evaluate(
    policies: Iterable[Policy], src: Place, dst: Place, protocol: str, port: int
) -> Decision:
    """Returns whether ``src`` may open a connection to ``port`` of ``dst``.

    For a Service, pass the backend and its target port (`Service.backends`). ``src.ip`` and ``dst.ip`` are the packet
    addresses at the time the policies apply. A hostNetwork pod is treated as its node's address, which the
    documentation describes as the most common behaviour.
    """
    exempt = exemption(src, dst)
    if exempt:
        return Decision(allowed=True, why=(exempt,))

    listed = list(policies)
    sides = [
        judge(listed, "Egress", src, dst, protocol, port),
        judge(listed, "Ingress", src, dst, protocol, port),
    ]
    deciding = [side for side in sides if not side.allowed] or sides
    return Decision(allowed=all(side.allowed for side in sides), why=tuple(map(str, deciding)))


def exemption(src: Place, dst: Place) -> str:
    """Returns why no policy can block this connection; empty if one can."""
    if isinstance(src, Pod) and src.same(dst):
        return ITSELF

    a = host_of(src)
    b = host_of(dst)
    if (a and a == node_of(dst)) or (b and b == node_of(src)):
        return OWN_NODE
    return ""


def host_of(endpoint: Place) -> str:
    """Returns the node that owns this address; empty for a pod on the pod network."""
    if isinstance(endpoint, Address) or endpoint.host_network:
        return endpoint.node
    return ""


def node_of(endpoint: Place) -> str:
    return endpoint.node


def is_subject_to_policies(endpoint: Place) -> bool:
    """Whether policies apply to the endpoint, which must be a pod without hostNetwork."""
    return isinstance(endpoint, Pod) and not endpoint.host_network


def judge(
    policies: Sequence[Policy],
    direction: Direction,
    src: Place,
    dst: Place,
    protocol: str,
    port: int,
) -> Side:
    """Evaluates the policies of one direction."""
    subject, other = (src, dst) if direction == "Egress" else (dst, src)
    selecting = [p for p in policies if selects(p, subject) and direction in p.directions]
    if not selecting:
        return Side(direction, allowed=True, isolated=False, by=())

    allowing = [p for p in selecting if lets(p, direction, other, dst, protocol, port)]
    return Side(
        direction, allowed=bool(allowing), isolated=True, by=tuple(map(str, allowing or selecting))
    )


def selects(policy: Policy, endpoint: Place) -> bool:
    if not isinstance(endpoint, Pod) or endpoint.host_network:
        return False
    return endpoint.namespace.name == policy.namespace and policy.spec.pod_selector.matches(
        endpoint.labels
    )


def lets(
    policy: Policy, direction: Direction, other: Place, dst: Place, protocol: str, port: int
) -> bool:
    """Whether a rule of the policy matches both the peer and the port. An empty list of either matches all."""
    return any(
        (not rule.peers or any(is_peer(peer, policy.namespace, other) for peer in rule.peers))
        and (not rule.ports or any(is_port(entry, dst, protocol, port) for entry in rule.ports))
        for rule in policy.rules(direction)
    )


def is_peer(peer: Peer, home: str, endpoint: Place) -> bool:
    """Whether the peer matches the endpoint. A podSelector without a namespaceSelector applies to ``home``, the
    policy's namespace."""
    if peer.ip_block is not None:
        return peer.ip_block.holds(endpoint.ip)
    if not isinstance(endpoint, Pod) or endpoint.host_network:
        return False
    if peer.namespace_selector is None:
        in_namespace = endpoint.namespace.name == home
    else:
        in_namespace = peer.namespace_selector.matches(endpoint.namespace.labels)

    return in_namespace and (
        peer.pod_selector is None or peer.pod_selector.matches(endpoint.labels)
    )


def is_port(entry: Port, dst: Place, protocol: str, port: int) -> bool:
    if entry.protocol != protocol:
        return False
    if entry.port is None:
        return True
    if isinstance(entry.port, str):
        return isinstance(dst, Pod) and port in dst.number(entry.port, protocol)

    return entry.port <= port <= (entry.end_port or entry.port)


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
    return _without_peers(policies, blanket_kind, for_all=False)


def without_ip_blocks(policies: Iterable[Policy]) -> list[Policy]:
    """Returns the policies as they apply between pods if the network plugin does not match pod IPs against ipBlocks."""
    return _without_peers(policies, lambda peer: peer.ip_block, for_all=True)


def _without_peers(
    policies: Iterable[Policy], removed: Callable[[Peer], object], *, for_all: bool
) -> list[Policy]:
    """A rule that loses its last peer is removed. ``for_all``: rules without any peer are kept."""
    kept = []
    for policy in policies:
        sides = {}
        for side, rules in (("ingress", policy.spec.ingress), ("egress", policy.spec.egress)):
            specific = [
                (rule, [peer for peer in rule.peers if not removed(peer)]) for rule in rules or []
            ]
            remaining = [
                (rule, peers) for rule, peers in specific if peers or (for_all and not rule.peers)
            ]
            sides[side] = [rule.model_copy(update={"peers": peers}) for rule, peers in remaining]

        # Set policyTypes explicitly: without egress rules, the default would no longer isolate egress.
        types = sorted(policy.directions)
        kept.append(
            policy.model_copy(
                update={"spec": policy.spec.model_copy(update={**sides, "policy_types": types})}
            )
        )
    return kept
