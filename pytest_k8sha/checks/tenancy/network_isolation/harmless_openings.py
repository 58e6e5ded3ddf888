"""Tells the open connections between tenants that expose nothing, or that somebody chose, from the others."""

from __future__ import annotations

from collections.abc import Collection, Iterator, Mapping, Sequence
from typing import TYPE_CHECKING

from pytest_k8sha.checks.tenancy.network_isolation import published_ports
from pytest_k8sha.core.errors import RequestError
from pytest_k8sha.core.kubernetes.well_known_labels import NAMESPACE_NAME
from pytest_k8sha.models.network.evaluate import selects

if TYPE_CHECKING:
    from pytest_k8sha.api.cluster import Cluster
    from pytest_k8sha.models.network.endpoints import Pod
    from pytest_k8sha.models.network.openings import Opening
    from pytest_k8sha.models.network.policy import Selector
    from pytest_k8sha.models.network.port_ranges import PortRange
    from pytest_k8sha.models.network.tenant_connections import TenantConnections

MAX_PORTS = 16
"""A rule with more ports opens a range, and not the ports of one server."""


class HarmlessOpenings:
    """Decides which openings are suggestions. When in doubt, an opening is a problem.

    ``created`` are the namespaces that the run created from a template. They have no pods yet, and stand for those
    that will.
    """

    def __init__(
        self, cluster: Cluster, connections: TenantConnections, created: Collection[str] = ()
    ) -> None:
        self._cluster = cluster
        self._connections = connections
        self._created = created
        self._tenants = {tenant.name: tenant for tenant in connections.tenants}
        self._published: dict[Pod, dict[PortRange, str]] = {}

    def reason(self, opening: Opening, by_source: Mapping[str, Sequence[Opening]]) -> str:
        """Returns why an opening is harmless; empty if it is not. ``by_source`` has all openings into its tenant."""
        namespace = opening.target.pod.namespace.name
        if not opening.target.count and namespace not in self._created:
            return f"no pod runs in {namespace}"
        if opening.admission == "not isolated":
            return ""

        publisher = self._publisher(opening)
        if publisher:
            return f"{publisher} publishes this port anyway"
        if opening.admission == "named" and self._is_deliberate(opening, by_source):
            return "the rule names this client and its ports, so the access seems to be intended"
        return ""

    def _publisher(self, opening: Opening) -> str:
        """Returns an object that publishes a port of the opening, provided that all of them are published."""
        pod = opening.target.pod
        if pod not in self._published:
            try:
                self._published[pod] = published_ports.of_pod(self._cluster, pod)
            except RequestError:
                self._published[pod] = {}

        published = self._published[pod]
        if not all(port in published for port in opening.ports):
            return ""
        return published[opening.ports[0]]

    def _is_deliberate(self, opening: Opening, by_source: Mapping[str, Sequence[Opening]]) -> bool:
        """Whether the rules of an opening were written for its source, and for single ports."""
        port_count = sum(port.end - port.start + 1 for port in opening.ports)
        if opening.ip_block or port_count > MAX_PORTS:
            return False

        selectors = list(self._admitting_selectors(opening))
        if selectors:
            return all(self._selects_only(selector, opening.source) for selector in selectors)

        # The rule is that of an admin policy or an add-on, so only its effect is known.
        for source, openings in by_source.items():
            shares_rule = any(set(other.rules) & set(opening.rules) for other in openings)
            if source != opening.source and shares_rule:
                return False
        return bool(opening.rules)

    def _admitting_selectors(self, opening: Opening) -> Iterator[Selector]:
        """Yields the namespace selectors by which the NetworkPolicies of the target single out the source."""
        pod = opening.target.pod
        namespaces = self._tenants[opening.source].namespaces
        for policy in self._connections.reachability.kubernetes.policies_of(pod.namespace.name):
            if not selects(policy, pod):
                continue

            peers = [peer for rule in policy.rules("Ingress") for peer in rule.peers]
            for selector in (peer.namespace_selector for peer in peers):
                if selector is None or not selector.particular:
                    continue
                if any(selector.matches(namespace.labels) for namespace in namespaces):
                    yield selector

    def _selects_only(self, selector: Selector, source: str) -> bool:
        """Whether a selector lists namespaces by name, or matches those of one tenant. ``env=prod`` does neither."""
        if NAMESPACE_NAME in (selector.match_labels or {}):
            return True
        for expression in selector.match_expressions or ():
            if expression.key == NAMESPACE_NAME and expression.operator == "In":
                return True

        others = [tenant for tenant in self._connections.tenants if tenant.name != source]
        namespaces = [namespace for tenant in others for namespace in tenant.namespaces]
        return not any(selector.matches(namespace.labels) for namespace in namespaces)
