"""Finds NetworkPolicy rules that select other pods or ports than their author is likely to expect."""

from __future__ import annotations

from collections.abc import Iterator
from typing import TYPE_CHECKING

from pytest_k8sha.core.kubernetes.containers import long_running
from pytest_k8sha.core.kubernetes.objects import labels_of
from pytest_k8sha.core.kubernetes.ports import (
    declared_numbers,
    numbers_by_name,
    protocol_of,
    target_of,
    target_port_number,
)
from pytest_k8sha.core.kubernetes.selectors import is_empty, required_labels, selects
from pytest_k8sha.core.kubernetes.well_known_labels import NAMESPACE_NAME
from pytest_k8sha.lint.declarations import lint_rule
from pytest_k8sha.lint.engine.finding import FieldPath, Rule
from pytest_k8sha.lint.relations.paths import Field, find

if TYPE_CHECKING:
    from pytest_k8sha.core.finding import Finding
    from pytest_k8sha.core.kubernetes.objects import Object
    from pytest_k8sha.lint.containers.pods import Scope
    from pytest_k8sha.lint.manifest_set import ManifestSet
    from pytest_k8sha.lint.whole_set import WholeSet
    from pytest_k8sha.models.workloads.workload import Workload

PEERS = Rule(
    "LNT-081",
    "warning",
    "A NetworkPolicy rule that selects other pods or ports than it seems to",
    "The policy drops traffic that the pods need, such as DNS, or allows connections with other tenants. The rule "
    "finds the label `name`, which Kubernetes does not set; a peer whose two selectors are separate list items; DNS "
    "for only one protocol; an empty `namespaceSelector`; rules that `policyTypes` leaves out; and a Service's port "
    "instead of the pods'.",
    "select each peer by kubernetes.io/metadata.name and by the labels of its pods",
    not_broken=("all-namespaces",),
)

DNS_PORT = 53
DNS_PODS = {"kube-dns", "coredns"}
"""The values of the label ``k8s-app`` on the cluster's DNS servers."""


@lint_rule(PEERS, kinds=[("networking.k8s.io", "NetworkPolicy")])
def network_policy(policy: Object, scope: Scope) -> Iterator[Finding]:
    return policy_mistakes(policy.get("spec") or {}, FieldPath(policy, ("spec",)), scope)


def policy_mistakes(spec: Object, at: FieldPath, scope: Scope) -> Iterator[Finding]:
    """Yields the mistakes in the spec of a NetworkPolicy, which may be part of a custom resource."""
    for direction, key in (("ingress", "from"), ("egress", "to")):
        rules = spec.get(direction) or []
        types = spec.get("policyTypes")
        if rules and types and direction.title() not in types:
            message = f"the {direction} rules have no effect, because policyTypes does not list {direction.title()}"
            remedy = f"first check that they allow all {direction} traffic in use, then add {direction.title()}"
            yield PEERS.failed(f"rules-ignored:{direction}", at / direction, message, remedy)
            continue

        for index, rule in enumerate(rules):
            location = at / direction / index / key
            peers = rule.get(key) or []
            is_dns = {port.get("port") for port in rule.get("ports") or []} == {DNS_PORT}
            for number, peer in enumerate(peers):
                yield from _name_label(peer, location / number, scope)
                is_every_pod = "namespaceSelector" in peer and all(map(is_empty, peer.values()))
                if is_every_pod and not is_dns and is_empty(spec.get("podSelector") or {}):
                    yield _all_namespaces(direction, location / number)

            if direction == "egress" and at.obj["metadata"].get("namespace") != "kube-system":
                yield from _dns_peers(peers, location)

    yield from _dns_protocols(spec, at, scope)


@lint_rule(PEERS, manifests="the Services of the pods that a NetworkPolicy selects")
def service_ports(whole_set: WholeSet) -> Iterator[Finding]:
    """Reports a rule that allows the port of a Service. A policy sees only the port that the Service translates it to.

    Rules for addresses, or for all pods of the cluster, are left out.
    """
    indexes = whole_set.applied.inventory.indexes
    for policy in whole_set.scope.objects("networking.k8s.io", "NetworkPolicy"):
        root = Field(policy, FieldPath(policy))
        for rule in find(root, "spec.{ingress[ports],egress[ports][to]}"):
            # The ports are those of the destination. For ingress, that is what the policy itself selects.
            is_egress = rule.at.path[1] == "egress"
            destinations = rule.value["to"] if is_egress else [policy["spec"]]

            workloads: list[Workload] = []
            for peer in destinations:
                for namespace in _namespaces_of(peer, policy, whole_set):
                    workloads += indexes.template_labels(namespace).select(
                        peer.get("podSelector", {})
                    )

            if not any(find(rule, "to[ipBlock]")):
                yield from _untranslated(rule, workloads, whole_set.applied)


def _namespaces_of(peer: Object, policy: Object, whole_set: WholeSet) -> list[str]:
    """Returns the namespaces in which a peer selects pods. Empty if it selects all pods of the cluster."""
    selector = peer.get("namespaceSelector")
    if selector is None:
        return [policy["metadata"]["namespace"]]
    if not selector and not peer.get("podSelector"):
        return []

    name = required_labels(selector).get(NAMESPACE_NAME)
    if name:
        return [name]

    namespaces = whole_set.scope.by_name("", "Namespace")
    with_services = whole_set.applied.inventory.indexes.services
    return [
        each for each in with_services if selects(selector, labels_of(namespaces.get(each, {})))
    ]


@lint_rule(PEERS, manifests="the pods of a NetworkPolicy's namespace")
def separate_selectors(whole_set: WholeSet) -> Iterator[Finding]:
    """Reports a podSelector that selects nothing, and was probably meant for the namespaceSelector beside it."""
    applied = whole_set.applied
    indexes = applied.inventory.indexes
    for policy in whole_set.scope.objects("networking.k8s.io", "NetworkPolicy"):
        namespace = policy["metadata"]["namespace"]
        root = Field(policy, FieldPath(policy))
        for peers, at, _ in find(root, "spec.{ingress[].from,egress[].to}"):
            if not applied.shows_pods(namespace):
                continue

            for index, peer in enumerate(peers):
                if not is_split_peer(peers, index) or list(_dns_peers([peer], at)):
                    continue

                pods = indexes.template_labels(namespace), indexes.pod_labels(namespace)
                if not any(any(each.select(peer["podSelector"])) for each in pods):
                    message = "it matches no pod here, and the namespaceSelector beside it allows all of its pods"
                    remedy = "if they are meant as one peer, put both selectors in one list item"
                    yield PEERS.failed(
                        "selectors-not-combined", at / index / "podSelector", message, remedy
                    )


def is_split_peer(peers: list[Object], index: int) -> bool:
    """Whether a peer has only a podSelector, and the one before it, or the only other one, only a namespaceSelector."""
    if index == 0 and len(peers) != 2:
        return False

    neighbor = peers[index - 1] or {}
    return set(neighbor) == {"namespaceSelector"} and set(peers[index]) == {"podSelector"}


def _untranslated(
    rule: Field, workloads: list[Workload], applied: ManifestSet
) -> Iterator[Finding]:
    """Reports the ports of a rule that are those of a Service, and not those of its pods.

    A port is correct if any selected pod has it, or if the rule also allows the port that it is translated to.
    """
    allowed = {port.get("port") for port in rule.value["ports"]}
    pod_ports = set[object]()
    translated = {}
    for workload in workloads:
        containers = long_running(workload.pod)
        numbers = numbers_by_name(containers)
        pod_ports.update(declared_numbers(containers))
        allowed_numbers = {numbers.get(port, port) for port in allowed}

        selectors = applied.inventory.indexes.service_selectors(workload.namespace)
        for service in selectors.matching(workload.labels):
            for port in service["spec"].get("ports") or []:
                number = target_port_number(port, workload.pod) or target_of(port)
                pod_ports.add(number)

                # An entry without a port allows all ports.
                if None not in allowed_numbers and number not in allowed_numbers:
                    key = (port["port"], protocol_of(port))
                    translated[key] = (service["metadata"]["name"], number)

    for port, at, _ in find(rule, "ports[port][!endPort]"):
        written = port["port"]
        key = (written, protocol_of(port))
        if key in translated and written not in pod_ports:
            name, number = translated[key]
            message = f"{written} is the port of Service {name}, but a policy sees the port of its pods, {number}"
            remedy = f"allow port {number}"
            yield PEERS.failed(f"service-port:{written}", at / "port", message, remedy)


def _all_namespaces(direction: str, at: FieldPath) -> Finding:
    message = "an empty namespaceSelector selects the pods of all namespaces, including those of other tenants"
    remedy = f"select the namespaces by {NAMESPACE_NAME}"
    if direction == "egress":
        message += ", and no address outside the cluster"
        remedy += (
            "; for the internet, use an ipBlock that excepts the pod, node and link-local ranges"
        )

    return PEERS.failed(f"all-namespaces:{direction}", at / "namespaceSelector", message, remedy)


def _name_label(peer: Object, at: FieldPath, scope: Scope) -> Iterator[Finding]:
    """Reports a peer that selects namespaces by the label ``name``, which no manifest sets.

    Helm sets the label ``name`` on a namespace that it creates, so it may exist on one that is not in the files.
    """
    name = required_labels(peer.get("namespaceSelector")).get("name")
    namespaces = scope.by_name("", "Namespace")
    if not name or any(
        labels_of(namespace).get("name") == name for namespace in namespaces.values()
    ):
        return

    code = f"namespace-name-label:{name}"
    field = at / "namespaceSelector" / "matchLabels" / "name"
    cause = f"neither Kubernetes nor these manifests set the label name={name}"
    message = f"{cause}, and without it the peer selects nothing"
    remedy = f"select {NAMESPACE_NAME}: {name}, which every namespace has"
    yield PEERS.failed(
        code,
        field,
        message,
        remedy,
        None if name in namespaces or name.startswith("kube-") else "note",
    )


def _dns_peers(peers: list[Object], at: FieldPath) -> Iterator[Finding]:
    """Reports a peer that selects the DNS pods without their namespace."""
    for number, peer in enumerate(peers):
        if (
            peer.keys() == {"podSelector"}
            and required_labels(peer["podSelector"]).get("k8s-app") in DNS_PODS
        ):
            message = "a podSelector without a namespaceSelector selects pods of the policy's own namespace, not DNS"
            if any(other.keys() == {"namespaceSelector"} for other in peers):
                message += "; the separate namespaceSelector allows all pods of its namespaces"
            remedy = f"put the podSelector and a namespaceSelector for {NAMESPACE_NAME}: kube-system in one list item"
            yield PEERS.failed(
                "selectors-not-combined", at / number / "podSelector", message, remedy
            )


def _dns_protocols(spec: Object, at: FieldPath, scope: Scope) -> Iterator[Finding]:
    """Reports a policy that allows DNS over only one of UDP and TCP."""
    # Another policy of the namespace may allow the other protocol.
    namespace = at.obj["metadata"].get("namespace", "")
    rules = list(spec.get("egress") or [])
    for policy in scope.by_name("networking.k8s.io", "NetworkPolicy", namespace).values():
        rules += (policy.get("spec") or {}).get("egress") or []

    protocols = {protocol_of(port) for rule in rules for port in _dns_ports(rule)}
    allows_everything = not all(rules)  # an empty rule does
    if len(protocols) != 1 or allows_everything:
        return

    missing = "TCP" if "UDP" in protocols else "UDP"
    effect = "large answers fail" if missing == "TCP" else "ordinary lookups fail"
    for index, rule in enumerate(spec.get("egress") or []):
        if _dns_ports(rule):
            message = f"port {DNS_PORT} is not allowed for {missing}, so {effect}"
            remedy = f"allow port {DNS_PORT} for both UDP and TCP"
            yield PEERS.failed(
                f"dns-without:{missing}", at / "egress" / index / "ports", message, remedy
            )
            return


def _dns_ports(rule: Object) -> list[Object]:
    return [port for port in rule.get("ports") or [] if port.get("port") == DNS_PORT]
