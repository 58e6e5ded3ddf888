"""Evaluates the connections of a pod that does not exist yet, under the policies of Kubernetes and of plugins."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from functools import cached_property
from ipaddress import ip_network
from typing import TYPE_CHECKING, NamedTuple, cast

from pytest_k8sha.core.kubernetes.objects import Object, labels_of
from pytest_k8sha.core.kubernetes.well_known_labels import NAMESPACE_NAME
from pytest_k8sha.models.network import evaluate, resolvers
from pytest_k8sha.models.network.addon_policies import AddonPolicies
from pytest_k8sha.models.network.calls.decisions import DNS_POD_PORTS, Decisions, Denial
from pytest_k8sha.models.network.calls.declared import Call
from pytest_k8sha.models.network.calls.network import NO_ADDRESS, Endpoint, Network
from pytest_k8sha.models.network.cluster_view import ClusterView
from pytest_k8sha.models.network.conditions import Ports, assign, atoms
from pytest_k8sha.models.network.endpoints import TCP, Address, Namespace, Pod
from pytest_k8sha.models.network.kubernetes_steps import KubernetesPolicies
from pytest_k8sha.models.network.openings import Workload
from pytest_k8sha.models.network.reachability import Reachability
from pytest_k8sha.models.network.steps import allowed, assign_steps

if TYPE_CHECKING:
    from pytest_k8sha.clusters.cluster import ConnectedCluster
    from pytest_k8sha.models.network.policy import IPBlock, Rule
    from pytest_k8sha.models.network.unevaluated import Unevaluated

ANYWHERE = "any address"


class EgressResult(NamedTuple):
    """Whether a connection is allowed, or None if that is unknown. ``reason`` explains anything but True."""

    is_allowed: bool | None
    reason: str = ""
    is_ingress: bool = False
    """Whether the policies of the destination deny it."""


class Destination(NamedTuple):
    """A server whose pods, if it has any, are not known. Without ``ports``, it may have any but that of DNS."""

    ports: Sequence[int] = ()
    ips: Sequence[str] = ()
    is_public: bool = False
    is_api_server: bool = False
    may_be_pod: bool = False


class Egress:
    """The policies of a cluster, or of manifests if ``cluster`` is None."""

    def __init__(self, network: Network, cluster: ConnectedCluster | None) -> None:
        self.network = network
        self._cluster = cluster
        self._decisions = Decisions(network)

    def client(self, template: Object, namespace: str) -> Workload:
        """Returns the source of connections for a pod or a template."""
        known = self.network.namespaces.get(namespace)
        home = known or Namespace(namespace, {NAMESPACE_NAME: namespace})
        pod = Pod("client", home, NO_ADDRESS, labels_of(template))
        return Workload(pod.name, pod, obj=template)

    def to_pods(self, client: Workload, endpoints: Sequence[Endpoint]) -> EgressResult:
        """Evaluates whether a client reaches any of the endpoints."""
        others = self.network.rules.overruling(client.pod, endpoints[0].pod, allowed=True)
        denial = self._decisions.of_call(Call("", "", "", endpoints, [client.pod]))
        if not others or (denial and not denial.doubt):
            return _result(denial)

        names = ", ".join(sorted({policy.name for policy in others}))
        if not self._can_evaluate(others):
            return EgressResult(None, f"{names} cannot be evaluated")

        answers = {self._allows(self._reachability, client, each) for each in endpoints}
        if True in answers:
            return EgressResult(is_allowed=True)
        if None in answers:
            return EgressResult(None, f"a part of {names} cannot be evaluated")

        may_leave = self._allows(self._reachability.only("Egress"), client, endpoints[0])
        reason = f"it is not allowed by {names}"
        return EgressResult(is_allowed=False, reason=reason, is_ingress=bool(may_leave))

    def to_dns(self, client: Workload) -> EgressResult:
        if not self._other_policies(client):
            return _result(self._decisions.of_lookups(client.pod))
        if self._decisions.dns_endpoints:
            return self.to_pods(client, self._decisions.dns_endpoints)
        return EgressResult(None, "the pods of the cluster DNS are not known")

    def peers(self, client: Workload, destination: Destination) -> set[str] | None:
        """Describes the peers that a client may reach, and that may be the destination. None if they are unknown.

        The result has `ANYWHERE` if one of them certainly is the destination.
        """
        others = self._other_policies(client)
        if others and not self._can_evaluate(others):
            return None

        if self.network.rules.admin:
            return self._under_admin_policies(client, destination, has_others=bool(others))

        policies = self.network.isolating(client.pod, "Egress")
        peers: set[str] = set()
        for policy in policies:
            for rule in policy.rules("Egress"):
                peers.update(_peers_of(rule, destination))

        if not others:
            return peers if policies else {ANYWHERE}
        of_plugins = self._peers_of_plugins(client, destination)
        return None if of_plugins is None else peers | of_plugins

    def restricting(self, client: Workload) -> str:
        """Names the policies that may restrict the egress of a client."""
        names = [f"NetworkPolicy {each}" for each in self.network.isolating(client.pod, "Egress")]
        names += sorted(policy.name for policy in self._other_policies(client))
        return ", ".join(names) or "the cluster-wide policies"

    def _under_admin_policies(
        self, client: Workload, destination: Destination, *, has_others: bool
    ) -> set[str] | None:
        """Their rules are ordered, so only a known address and port can be evaluated."""
        if has_others or not (destination.ips and destination.ports):
            return None

        evaluator = self.network.rules.evaluator()
        for ip in destination.ips:
            for port in destination.ports:
                if evaluator.evaluate(client.pod, Address(ip), TCP, port).allowed:
                    return {ANYWHERE}
        return set()

    def _peers_of_plugins(self, client: Workload, destination: Destination) -> set[str] | None:
        of_namespace = resolvers.of_namespace("source", client.pod.namespace)
        of_client = self._addons.facts.of_workload("source", client)
        peers = set()
        for plugin in self._addons.plugins:
            variants = plugin.steps(client.pod.namespace.name, "Egress", self._kubernetes)
            own_steps = [
                assign_steps(steps, of_namespace, of_client) for steps in variants.values()
            ]
            if all(steps and steps[-1].default and allowed(steps) is True for steps in own_steps):
                peers.add(ANYWHERE)  # no policy selects it
                continue

            rules = plugin.external_egress(
                client.pod.namespace.name, to_api_server=destination.is_api_server
            )
            if rules is None:
                return None

            for peer, condition in rules:
                own = assign(assign(condition, of_namespace), of_client)
                ports = destination.ports or [a.end for a in atoms(own) if isinstance(a, Ports)]
                results = [
                    assign(own, resolvers.of_port(TCP, p)) for p in ports if p not in DNS_POD_PORTS
                ]
                if own is True or any(result is not False for result in results):
                    peers.add(peer)

        # A client that reaches a pod that no policy can name is not restricted to listed peers.
        stranger = Workload("stranger", Pod("stranger", Namespace(""), NO_ADDRESS))
        egress = self._reachability.only("Egress")
        for port in destination.ports or [1]:
            if egress.allows(client, stranger, TCP, port) is not False:
                peers.add("any pod")
        return peers

    def _allows(self, rules: Reachability, client: Workload, to: Endpoint) -> bool | None:
        obj = {"metadata": {"labels": to.pod.labels}, "spec": self.network.spec_of(to.pod.name)}
        return rules.allows(client, Workload(to.pod.name, to.pod, obj=obj), to.protocol, to.port)

    def _other_policies(self, client: Workload) -> list[Unevaluated]:
        return self.network.rules.unevaluated_in(client.pod.namespace, "Egress")

    def _can_evaluate(self, policies: Sequence[Unevaluated]) -> bool:
        """Whether network plugins account for all policies. Whether a new pod joins a mesh is not known."""
        if self._cluster is None:
            return False
        return all(each.can_allow and each.group in self._addons.groups for each in policies)

    @cached_property
    def _addons(self) -> AddonPolicies:
        """Only for policies that `_can_evaluate` accepts."""
        view = ClusterView(
            cast("ConnectedCluster", self._cluster), {}, self.network.objects("", "Pod")
        )
        addons = AddonPolicies(view, NO_ADDRESS, self.network.rules.cilium)
        addons.read()
        return addons

    @cached_property
    def _reachability(self) -> Reachability:
        return Reachability(self._addons, self._kubernetes)

    @cached_property
    def _kubernetes(self) -> KubernetesPolicies:
        rules = self.network.rules
        return KubernetesPolicies(rules.evaluator().policies_of, rules.admin)


def _result(denial: Denial | None) -> EgressResult:
    if denial is None:
        return EgressResult(is_allowed=True)
    if denial.doubt:
        return EgressResult(None, denial.doubt)

    names = ", ".join(map(str, denial.policies))
    reason = denial.admin_rule or f"it is not allowed by NetworkPolicy {names}"
    return EgressResult(is_allowed=False, reason=reason, is_ingress=denial.direction == "Ingress")


def _peers_of(rule: Rule, destination: Destination) -> Iterator[str]:
    """Describes the peers of a rule that may be the destination."""
    is_certain = _covers_port(rule, destination)
    if is_certain is False:
        return

    ports = "" if is_certain else str(rule.ports)
    if not rule.peers:
        yield ANYWHERE + ports

    for peer in rule.peers:
        block = peer.ip_block
        if block and _may_hold(block, destination):
            holds = destination.ips or (destination.is_public and not block.particular)
            yield (ANYWHERE if holds else str(block)) + ports
        elif not block and destination.may_be_pod:
            yield f"{peer}{ports}"


def _covers_port(rule: Rule, destination: Destination) -> bool | None:
    if not rule.ports:
        return True

    # Behind a Service, a pod may have another port.
    if not destination.ports or (destination.may_be_pod and _selects_pods(rule)):
        is_only_dns = all(entry.port in DNS_POD_PORTS for entry in rule.ports)
        return False if is_only_dns else None

    address = Address(NO_ADDRESS)
    return any(
        evaluate.is_port(entry, address, TCP, port)
        for entry in rule.ports
        for port in destination.ports
    )


def _selects_pods(rule: Rule) -> bool:
    return any(not peer.ip_block for peer in rule.peers)


def _may_hold(block: IPBlock, destination: Destination) -> bool:
    if destination.ips:
        return any(map(block.holds, destination.ips))
    if destination.is_public and block.particular:
        return ip_network(block.cidr, strict=False).is_global
    return True
