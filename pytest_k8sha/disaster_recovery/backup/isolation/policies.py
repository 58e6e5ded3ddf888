"""The NetworkPolicy of a test restore, and the policies and pods that would get around it."""

from __future__ import annotations

from collections.abc import Collection, Iterable, Mapping
from typing import TYPE_CHECKING

from pytest_k8sha.core.kubernetes.objects import value_at
from pytest_k8sha.core.kubernetes.pod_status import is_terminated
from pytest_k8sha.core.kubernetes.well_known_labels import NAMESPACE_NAME
from pytest_k8sha.rules.tenancy.network import unevaluated
from pytest_k8sha.rules.tenancy.network.calls.decisions import DNS_POD_PORTS, DNS_PORT
from pytest_k8sha.rules.tenancy.network.policy import API_VERSION, DIRECTIONS

if TYPE_CHECKING:
    from pytest_k8sha.clusters.kube.discovery import Kind
    from pytest_k8sha.core.kubernetes.objects import Object
    from pytest_k8sha.disaster_recovery.backup.manifests.backup import Key
    from pytest_k8sha.rules.tenancy.network.endpoints import Namespace
    from pytest_k8sha.rules.tenancy.network.policy import Rule
    from pytest_k8sha.rules.tenancy.network.rules import Rules

NAME = "k8sha-restore-isolation"

_DNS_NAMESPACES = ("kube-system", "openshift-dns")
_SECONDARY_NETWORKS = "k8s.v1.cni.cncf.io/networks"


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


def excluded_resources(kinds: Iterable[Kind], resources: Mapping[Key, str]) -> dict[str, str]:
    """Returns the ``resources`` of a backup that hold policies which can allow traffic, each with the reason for not
    restoring it. ``kinds`` are those of the destination."""
    allowing = set()
    for kind in kinds:
        effect = unevaluated.effect_of(kind)
        if effect and effect.can_allow:
            allowing.add((kind.group, kind.kind))

    reason = "network policies add up, so it could end the isolation of the restored pods"
    return {name: reason for key, name in resources.items() if (key.group, key.kind) in allowing}


def outside_pod_network(objects: Mapping[Key, Object]) -> list[Key]:
    """Returns the objects whose pods have a network interface to which NetworkPolicies do not apply."""
    keys = []
    for key, obj in sorted(objects.items()):
        has_ended = key.qualified == "Pod" and is_terminated(obj)
        has_no_pods = has_ended or value_at(obj, "spec.replicas") == 0
        if not has_no_pods and _has_other_network(obj):
            keys.append(key)
    return keys


def _has_other_network(value: object) -> bool:
    """Searches all fields, because each operator has its own place for the settings of its pods."""
    if isinstance(value, list):
        return any(map(_has_other_network, value))
    if not isinstance(value, dict):
        return False
    if value.get("hostNetwork") is True or value.get(_SECONDARY_NETWORKS):
        return True
    return any(map(_has_other_network, value.values()))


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
