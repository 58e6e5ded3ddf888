"""Evaluates the host's NetworkPolicies for the connections that a vcluster needs, or must not have."""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass
from typing import TYPE_CHECKING

from pytest_k8sha.core.kubernetes.well_known_labels import NAMESPACE_NAME
from pytest_k8sha.models.network.endpoints import Namespace, Pod
from pytest_k8sha.models.network.evaluate import Evaluator, evaluate, is_port, selects
from pytest_k8sha.models.network.resolvers import Connection

if TYPE_CHECKING:
    from pytest_k8sha.models.network.policy import Policy

MANAGED_BY = "vcluster.loft.sh/managed-by"
"""The label of the guest's pods on the host. Its value is the name of the vcluster."""
API_PORT = 8443
DNS_PORT = 1053
_NO_ADDRESS = "::"
"""Stands for a pod's address, which no ipBlock is meant to match."""


@dataclass(frozen=True)
class Gap:
    """A connection that the policies wrongly block or allow."""

    code: str
    message: str
    remedy: str


class HostNetwork:
    """One vcluster among the NetworkPolicies of its namespace. ``labels`` are those of its control plane's pods."""

    def __init__(
        self, name: str, namespace: Namespace, labels: Mapping[str, str], policies: Sequence[Policy]
    ) -> None:
        self.policies = policies
        self.name = name
        self.control_plane = Pod("control plane", namespace, _NO_ADDRESS, labels)
        self.workload = Pod("workload", namespace, _NO_ADDRESS, {MANAGED_BY: name})
        self.dns = Pod(
            "DNS", namespace, _NO_ADDRESS, {MANAGED_BY: name, "k8s-app": "vcluster-kube-dns"}
        )

    def blocked(self) -> Iterator[Gap]:
        """Yields the connections that the vcluster needs and does not get."""
        if not self._may_reach_host_api():
            yield Gap(
                "host-api-blocked",
                "the control plane cannot reach the host's API server, which is not on the pod network, so that no "
                "pod or namespace selector matches it",
                "allow egress to the addresses and the port of the EndpointSlice default/kubernetes, with an ipBlock",
            )

        if not evaluate(self.policies, self.workload, self.control_plane, "TCP", API_PORT):
            message = "the guest's pods cannot reach the guest's API server"
            remedy = f"allow TCP {API_PORT} from the pods with {MANAGED_BY}={self.name} to the control plane"
            yield Gap("guest-api-blocked", message, remedy)

        servers = (self.dns, self.control_plane)
        if not any(evaluate(self.policies, self.workload, dns, "UDP", DNS_PORT) for dns in servers):
            message = f"the guest's pods cannot reach the guest's DNS server, which listens on {DNS_PORT} and not on 53"
            remedy = f"allow UDP and TCP {DNS_PORT} among the guest's pods"
            yield Gap("guest-dns-blocked", message, remedy)

    def _may_reach_host_api(self) -> bool:
        """Whether the control plane may connect to some address on a usual port of an API server."""
        selecting = [policy for policy in self.policies if selects(policy, self.control_plane)]
        isolating = [policy for policy in selecting if "Egress" in policy.directions]
        if not isolating:
            return True

        rules = [rule for policy in isolating for rule in policy.rules("Egress")]
        for rule in rules:
            if rule.peers and not any(peer.ip_block for peer in rule.peers):
                continue  # selectors match only pods
            if not rule.ports:
                return True
            for entry in rule.ports:
                if any(is_port(entry, self.workload, "TCP", port) for port in (443, 6443, 8443)):
                    return True
        return False

    def open(self) -> Iterator[Gap]:
        """Yields the directions in which the guest's pods are not isolated from other namespaces."""
        stranger = Pod("stranger", Namespace("other", {NAMESPACE_NAME: "other"}), _NO_ADDRESS)
        remedy = (
            "set policies.networkPolicy.enabled: true, list the connections that the pods need under "
            "policies.networkPolicy.workload, and remove rules that allow every peer"
        )
        evaluator = Evaluator(self.policies)
        if evaluator.side("Egress", Connection(self.workload, stranger, "TCP", 8080)).allowed:
            yield Gap(
                "pods-not-isolated:Egress",
                "the guest's pods may connect to pods of any namespace",
                remedy,
            )

        if evaluator.side("Ingress", Connection(stranger, self.workload, "TCP", 8080)).allowed:
            yield Gap(
                "pods-not-isolated:Ingress",
                "pods of any namespace may connect to the guest's pods",
                remedy,
            )
