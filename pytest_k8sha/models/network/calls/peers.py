"""Finds the parts of a NetworkPolicy rule that match nothing, although the objects show what they were meant for."""

from __future__ import annotations

from collections.abc import Iterator
from typing import TYPE_CHECKING

from pytest_k8sha.core.finding import Finding
from pytest_k8sha.core.kubernetes.well_known_labels import NAMESPACE_NAME
from pytest_k8sha.models.network.calls.decisions import rules_for
from pytest_k8sha.models.network.policy import DIRECTIONS, policy_ref
from pytest_k8sha.models.workloads.results import uncertain

if TYPE_CHECKING:
    from pytest_k8sha.models.network.calls.network import Endpoint, Network
    from pytest_k8sha.models.network.policy import Policy, Rule, Selector

CODE = "rule-matches-nothing"
_MAX_SERVICES = 20
"""Limits the Services with one port that are compared with a policy."""


def unmatched_rules(network: Network, policy: Policy) -> Iterator[Finding]:
    """Yields suggestions, because no declared call shows that the rule is needed."""
    mistakes: dict[str, tuple[str, str]] = {}
    for direction in DIRECTIONS:
        for rule in policy.rules(direction):
            mistakes.update(_misnamed_namespaces(network, rule))
    if network.is_whole_cluster:  # LNT-081 reports this in manifests
        mistakes.update(_service_ports(network, policy))

    for value, (seen, remedy) in mistakes.items():
        subject = policy_ref(str(policy))
        yield uncertain(
            Finding.failed(subject, seen, remedy=remedy, field="spec", code=f"{CODE}:{value}")
        )


def matches_no_namespace(network: Network, selector: Selector) -> bool:
    return not any(selector.matches(each.labels) for each in network.namespaces.values())


def _misnamed_namespaces(network: Network, rule: Rule) -> Iterator[tuple[str, tuple[str, str]]]:
    """Yields the namespaces that a rule names under a label that they do not have."""
    selectors = [peer.namespace_selector for peer in rule.peers if peer.namespace_selector]
    for selector in selectors:
        for key, name in (selector.match_labels or {}).items():
            namespace = network.namespaces.get(name)
            # LNT-081 reports the label ``name`` in manifests.
            if namespace is None or (key == "name" and not network.is_whole_cluster):
                continue

            is_selected = any(other.matches(namespace.labels) for other in selectors)
            if not is_selected and matches_no_namespace(network, selector):
                seen = f"the namespaceSelector {selector} matches no namespace, not even {name}"
                yield name, (seen, f"if that namespace is meant, select {NAMESPACE_NAME}: {name}")


def _service_ports(network: Network, policy: Policy) -> Iterator[tuple[str, tuple[str, str]]]:
    """Yields the ports of Services that a policy allows in place of those of its pods."""
    allowed = {entry.port for rule in policy.rules("Ingress") for entry in rule.ports}
    for port in sorted(port for port in allowed if isinstance(port, int)):
        endpoints = []
        for service in network.services_by_port.get((policy.namespace, port), ())[:_MAX_SERVICES]:
            endpoints += network.endpoints(service, port)

        own = [each for each in endpoints if policy.spec.pod_selector.matches(each.pod.labels)]
        if own and not any(_is_open(network, endpoint) for endpoint in own):
            number = own[0].port
            seen = f"it allows {port}, the port of a Service, but a policy sees the port of the pods, {number}"
            yield str(port), (seen, f"allow port {number}")


def _is_open(network: Network, endpoint: Endpoint) -> bool:
    policies = network.isolating(endpoint.pod, "Ingress")
    return not policies or any(rules_for(policies, "Ingress", endpoint))
