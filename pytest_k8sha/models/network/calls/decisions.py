"""Decides whether the policies deny a declared call. A denial is certain only if nothing unknown can allow it."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from dataclasses import dataclass, replace
from functools import cached_property
from ipaddress import ip_network
from typing import TYPE_CHECKING

from pytest_k8sha.core.kubernetes.objects import labels_of
from pytest_k8sha.core.kubernetes.well_known_labels import NAMESPACE_NAME
from pytest_k8sha.models.network import evaluate, unevaluated
from pytest_k8sha.models.network.addons import NETWORK_ADDONS
from pytest_k8sha.models.network.calls.network import NO_ADDRESS, Endpoint
from pytest_k8sha.models.network.endpoints import TCP, UDP, NamedPort, Namespace, Pod
from pytest_k8sha.models.network.resolvers import Connection
from pytest_k8sha.models.workloads.custom_kinds import controller_labels

if TYPE_CHECKING:
    from pytest_k8sha.models.network.admin import Action, AdminPolicy
    from pytest_k8sha.models.network.calls.declared import Call
    from pytest_k8sha.models.network.calls.network import Network
    from pytest_k8sha.models.network.policy import Direction, IPBlock, Peer, Policy, Rule

DNS_PORT = 53
DNS_POD_PORTS = (DNS_PORT, 1053, 5353, 8053)
"""A DNS server that does not run as root listens on another port than its Service."""
_POD_ADDRESSES = ("10.244.0.1", "172.20.0.1", "192.168.0.1")


@dataclass(frozen=True)
class Denial:
    """The policies that deny one direction of a connection. ``source`` is None if it is no known pod."""

    direction: Direction
    source: Pod | None
    endpoint: Endpoint
    policies: Sequence[Policy]
    admin_rule: str = ""
    """The rule of a cluster-wide policy, if that decides instead."""
    doubt: str = ""
    """Why the connection may work all the same."""
    is_local_only: bool = False
    """Whether the port is open within its namespace, where the unknown caller might run."""

    @property
    def rules_for_port(self) -> list[Rule]:
        """The rules that would allow the port, if they had the right peer."""
        return list(rules_for(self.policies, self.direction, self.endpoint))


class Decisions:
    """Evaluates calls under the policies of a network. Each method returns None for a call that is allowed."""

    def __init__(self, network: Network) -> None:
        self._network = network
        self._evaluators: dict[tuple[int, ...], evaluate.Evaluator] = {}

    def of_call(self, call: Call) -> Denial | None:
        denials = []
        for endpoint in call.endpoints:
            for source in call.sources or (None,):
                denial = self._of_connection(source, endpoint)
                if denial is None:
                    return None
                denials.append(denial)
        return _weakest(denials)

    def of_lookups(self, pod: Pod) -> Denial | None:
        """Evaluates whether a pod may send queries to the cluster DNS."""
        policies = self._network.isolating(pod, "Egress")
        if not policies:
            return None

        denials = []
        for endpoint in self.dns_endpoints or _possible_dns_endpoints():
            for rule in rules_for(policies, "Egress", endpoint):
                if any(map(self._may_be_resolver, rule.peers)):
                    return None

            denial = self._side("Egress", pod, endpoint)
            if denial is None:
                return None

            if self._network.rules.admin:
                denial = replace(denial, doubt="a cluster-wide policy may allow a DNS cache")
            denials.append(denial)
        return _weakest(denials)

    def denies_outside(self, pod: Pod, port: int) -> bool:
        """Whether a pod certainly reaches no address outside the cluster on a TCP port, or with 0 on any."""
        policies = self._network.isolating(pod, "Egress")
        others = self._network.rules.unevaluated_in(pod.namespace, "Egress")
        if not policies or self._network.rules.admin or any(each.can_allow for each in others):
            return False

        if port:
            rules = list(rules_for(policies, "Egress", Endpoint(pod, "TCP", port)))
        else:
            rules = [rule for policy in policies for rule in policy.rules("Egress")]
        return all(rule.peers and not any(peer.ip_block for peer in rule.peers) for rule in rules)

    def admin_denial_of_outside(self, pod: Pod, port: int) -> AdminPolicy | None:
        """Returns the cluster-wide policy that certainly denies a pod all outside addresses on a TCP port."""
        others = self._network.rules.unevaluated_in(pod.namespace, "Egress")
        if pod.host_network or not port or any(each.can_allow for each in others):
            return None

        is_isolated = bool(self._network.isolating(pod, "Egress"))
        deciding = []
        for policy in self._network.rules.admin:
            action = _action_for_outside(policy, pod, port)
            if action and not (policy.baseline and is_isolated):
                deciding.append(
                    (policy.baseline, policy.spec.priority or 0, action == "Deny", policy)
                )

        # Policies of the same priority have no order, so one that does not deny comes first.
        first = min(deciding, key=lambda entry: entry[:3], default=None)
        return first[3] if first and first[2] else None

    def _may_be_resolver(self, peer: Peer) -> bool:
        if peer.ip_block or "node-local" in str(peer.pod_selector):  # a cache on the node
            return True
        return not self.dns_endpoints and peer.namespace_selector is not None

    @cached_property
    def dns_endpoints(self) -> list[Endpoint]:
        endpoints = []
        for service in self._network.services.values():
            if labels_of(service).get("k8s-app") == "kube-dns":
                endpoints += self._network.endpoints(service, DNS_PORT)
        return [endpoint for endpoint in endpoints if endpoint.protocol == UDP]

    def _of_connection(self, source: Pod | None, endpoint: Endpoint) -> Denial | None:
        if source is None:
            return self._from_anywhere(endpoint)

        sides = (self._side("Ingress", source, endpoint), self._side("Egress", source, endpoint))
        denials = [denial for denial in sides if denial]
        return min(denials, key=lambda denial: bool(denial.doubt), default=None)

    def _side(self, direction: Direction, source: Pod, endpoint: Endpoint) -> Denial | None:
        subject, other = (source, endpoint.pod) if direction == "Egress" else (endpoint.pod, source)
        policies = self._network.isolating(subject, direction)
        admin = self._network.rules.admin
        if not policies and not admin:
            return None

        # An evaluator of only these policies keeps the time linear in a namespace with many.
        key = tuple(map(id, policies))
        if key not in self._evaluators:
            self._evaluators[key] = evaluate.Evaluator(policies, admin, ip_blocks=False)
        side = self._evaluators[key].side(direction, Connection(source, *endpoint))
        if side.allowed:
            return None

        if side.by:
            denial = Denial(direction, source, endpoint, policies)
        else:
            denial = Denial(direction, source, endpoint, (), admin_rule=str(side))
        doubt = self._add_on_doubt(denial, subject) or self._peer_doubt(denial, other)
        return replace(denial, doubt=doubt)

    def _from_anywhere(self, endpoint: Endpoint) -> Denial | None:
        """Evaluates a connection from outside the namespace, of which only the destination is known."""
        policies = self._network.isolating(endpoint.pod, "Ingress")
        if not policies:
            return None

        denial = Denial("Ingress", None, endpoint, policies)
        peers = []
        for rule in denial.rules_for_port:
            if not rule.peers:
                return None
            peers += rule.peers

        if self._network.rules.admin or any(map(self._may_match_outside, peers)):
            return replace(denial, doubt="the caller's pods or addresses are not known")

        doubt = self._add_on_doubt(denial, endpoint.pod)
        is_local_only = any(peer.namespace_selector is None for peer in peers)
        return replace(denial, doubt=doubt, is_local_only=is_local_only)

    def _may_match_outside(self, peer: Peer) -> bool:
        selector = peer.namespace_selector
        if selector is None:
            return peer.ip_block is not None
        if not self._network.is_whole_cluster:
            return True
        return any(selector.matches(each.labels) for each in self._network.namespaces.values())

    def _add_on_doubt(self, denial: Denial, subject: Pod) -> str:
        others = self._network.rules.unevaluated_in(subject.namespace, denial.direction)
        allowing = [policy for policy in others if policy.can_allow and not policy.external]
        if allowing:
            return f"it may be allowed by {unevaluated.names(allowing)}"

        tunnels = {addon.tunnel_port for addon in NETWORK_ADDONS}
        for policy in denial.policies:
            for rule in policy.rules(denial.direction):
                if any(entry.port in tunnels for entry in rule.ports):
                    return "a service mesh may carry it through its tunnel"
        return ""

    def _peer_doubt(self, denial: Denial, other: Pod) -> str:
        if other.host_network:
            return "network plugins differ in how they treat a pod with hostNetwork"

        for rule in denial.rules_for_port:
            for peer in rule.peers:
                if peer.ip_block and _may_hold(peer.ip_block, other):
                    return "whether an ipBlock matches a pod depends on the network plugin"
                if self._may_get_labels(peer, other):
                    return "a rule selects by labels that are not known before the pods run"
        return ""

    def _may_get_labels(self, peer: Peer, pod: Pod) -> bool:
        pods = peer.pod_selector
        if pods and not pods.matches(pod.labels):
            return pod.ip == NO_ADDRESS and bool(pods.keys & controller_labels())

        name = pod.namespace.name
        if peer.namespace_selector is None or name in self._network.namespaces:
            return False
        # In manifests, ``default`` may stand for a namespace that is chosen later.
        return name == "default" or peer.namespace_selector.keys != {NAMESPACE_NAME}


def _action_for_outside(policy: AdminPolicy, pod: Pod, port: int) -> Action | None:
    """Returns the action of the first rule that denies all outside addresses, or may let a pod reach one."""
    selector = policy.spec.subject.pod_selector_in(pod.namespace)
    if selector is None or not selector.matches(pod.labels):
        return None

    for rule in policy.spec.egress:
        numbers = filter(None, (entry.numbers for entry in rule.ports or ()))
        if rule.ports and not any(n.protocol == TCP and n.start <= port <= n.end for n in numbers):
            continue

        if rule.action == "Deny":
            if any("0.0.0.0/0" in (peer.networks or ()) for peer in rule.peers):
                return rule.action
        elif any(peer.networks or peer.domain_names for peer in rule.peers):
            return rule.action
    return None


def _weakest(denials: Sequence[Denial]) -> Denial | None:
    """Returns the denial that is most likely not to hold."""
    return max(denials, key=lambda each: (bool(each.doubt), each.is_local_only), default=None)


def rules_for(
    policies: Sequence[Policy], direction: Direction, endpoint: Endpoint
) -> Iterator[Rule]:
    """Yields the rules that cover the port of an endpoint, whatever their peers."""
    for policy in policies:
        for rule in policy.rules(direction):
            if not rule.ports or any(evaluate.is_port(entry, *endpoint) for entry in rule.ports):
                yield rule


def _may_hold(block: IPBlock, pod: Pod) -> bool:
    """Whether a block may have the address of a pod, now or after it is replaced."""
    if pod.ip != NO_ADDRESS and block.holds(pod.ip):
        return True

    network = ip_network(block.cidr, strict=False)
    if block.particular:
        return not network.is_global and network.num_addresses > 1
    return any(map(block.holds, (*_POD_ADDRESSES, "fd00::1")))


def _possible_dns_endpoints() -> Iterator[Endpoint]:
    """Yields stand-ins for a cluster DNS whose pods are not known."""
    namespace = Namespace("kube-system", {NAMESPACE_NAME: "kube-system"})
    for port in DNS_POD_PORTS:
        named = (NamedPort("dns", port, UDP),)
        pod = Pod("the cluster DNS", namespace, NO_ADDRESS, {"k8s-app": "kube-dns"}, ports=named)
        yield Endpoint(pod, UDP, port)
