"""The NetworkPolicy of a test restore, and the policies that would get around it."""

from __future__ import annotations

from collections.abc import Collection, Iterable, Mapping
from typing import TYPE_CHECKING

from pytest_k8sha.core.kubernetes.well_known_labels import NAMESPACE_NAME
from pytest_k8sha.models.network.calls.decisions import DNS_POD_PORTS, DNS_PORT
from pytest_k8sha.models.network.policy import API_VERSION, DIRECTIONS

if TYPE_CHECKING:
    from pytest_k8sha.core.kubernetes.objects import Object
    from pytest_k8sha.models.network.endpoints import Namespace
    from pytest_k8sha.models.network.policy import Rule
    from pytest_k8sha.models.network.rules import Rules

NAME = "k8sha-restore-isolation"

_DNS_NAMESPACES = ("kube-system", "openshift-dns")


def manifest(namespaces: Collection[str], allowed: Mapping[str, list[Object]]) -> Object:
    """Returns the policy for each of the restored namespaces. ``allowed`` has more ingress and egress rules."""
    ingress = [{"from": _peers(namespaces)}]
    egress = [
        {"to": _peers(namespaces)},
        # To any address, since a DNS cache on the node is not a pod that a selector could match.
        {"ports": _ports([DNS_PORT])},
        {"to": _peers(_DNS_NAMESPACES), "ports": _ports(DNS_POD_PORTS)},
    ]
    return {
        "apiVersion": API_VERSION,
        "kind": "NetworkPolicy",
        "metadata": {"name": NAME},
        "spec": {
            "podSelector": {},
            "policyTypes": list(DIRECTIONS),
            "ingress": [*ingress, *allowed.get("ingress", ())],
            "egress": [*egress, *allowed.get("egress", ())],
        },
    }


def _peers(namespaces: Iterable[str]) -> list[Object]:
    return [{"namespaceSelector": {"matchLabels": {NAMESPACE_NAME: name}}} for name in namespaces]


def _ports(numbers: Iterable[int]) -> list[Object]:
    return [{"protocol": name, "port": number} for number in numbers for name in ("UDP", "TCP")]


def allowing_egress(rules: Rules) -> list[str]:
    """Names the other NetworkPolicies that let pods connect to more than their namespace and DNS."""
    names = []
    for policy in rules.policies:
        is_relevant = policy.name != NAME and "Egress" in policy.directions
        if is_relevant and any(map(_leaves_namespace, policy.rules("Egress"))):
            names.append(f"NetworkPolicy {policy}")
    return names


def _leaves_namespace(rule: Rule) -> bool:
    if rule.ports and all(each.port in DNS_POD_PORTS and not each.end_port for each in rule.ports):
        return False
    if not rule.peers:
        return True
    return any(peer.ip_block or peer.namespace_selector is not None for peer in rule.peers)


def overruling(rules: Rules, namespace: Namespace) -> list[str]:
    """Names the admin policies and those of network plugins that may allow egress which a NetworkPolicy denies."""
    names = [each.name for each in rules.unevaluated_in(namespace, "Egress") if each.can_allow]
    for policy in rules.admin:
        applies = policy.spec.subject.pod_selector_in(namespace) is not None
        allows = any(rule.action == "Allow" for rule in policy.spec.egress)
        if applies and allows and not policy.baseline:
            names.append(f"{policy.kind} {policy.name}")
    return names
