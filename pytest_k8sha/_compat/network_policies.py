"""Functions and methods of earlier releases that evaluate a part of a network policy."""

from __future__ import annotations

from typing import Any

from pytest_k8sha.rules.tenancy.network import kubernetes_steps
from pytest_k8sha.rules.tenancy.network.evaluate import Evaluator, is_subject_to_policies
from pytest_k8sha.rules.tenancy.network.kubernetes_steps import kind_of_peer
from pytest_k8sha.rules.tenancy.network.resolvers import Connection


def _at(place: Any) -> Connection:
    """Returns a connection for a condition about only one end."""
    return Connection(place, place, "TCP", 1)


def evaluate(policies: Any, admin: Any, src: Any, dst: Any, protocol: str, port: int) -> Any:
    return Evaluator(policies, admin).evaluate(src, dst, protocol, port)


def side(
    plain: Any, admin: Any, direction: Any, src: Any, dst: Any, protocol: str, port: int
) -> tuple[bool, str]:
    result = Evaluator(plain, admin).side(direction, Connection(src, dst, protocol, port))
    return result.allowed, str(result)


def deciding_rule(
    tier: Any, direction: Any, src: Any, dst: Any, protocol: str, port: int
) -> tuple[Any, str] | None:
    subject, other = (src, dst) if direction == "Egress" else (dst, src)
    if not is_subject_to_policies(subject):
        return None

    connection = Connection(src, dst, protocol, port)
    for policy in sorted(tier, key=lambda policy: policy.spec.priority or 0):
        steps = kubernetes_steps.admin_steps([policy], direction, kind_of_peer(other))
        for rule, step in zip(policy.spec.rules(direction), steps, strict=True):
            if not connection.satisfies(step.when):
                continue
            if step.action == "pass" or step.rule is None:
                return None
            return rule, f"{rule.action} by {step.rule.name}"
    return None


def without_ip_blocks(policies: Any) -> list[Any]:
    def narrowed(rule: Any) -> Any:
        peers = [peer for peer in rule.peers if not peer.ip_block]
        if rule.peers and not peers:
            return None
        return rule.model_copy(update={"peers": peers})

    return [policy.with_rules(narrowed) for policy in policies]


def subject_holds(subject: Any, endpoint: Any) -> bool:
    matches = kubernetes_steps.admin_peer_matches(subject, "source", kind_of_peer(endpoint))
    return _at(endpoint).satisfies(matches)


def port_holds(entry: Any, dst: Any, protocol: str, port: int) -> bool:
    return Connection(dst, dst, protocol, port).satisfies(kubernetes_steps.port_matches(entry))
