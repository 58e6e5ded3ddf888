"""Finds NetworkPolicy rules that select other pods or ports than their author is likely to expect."""

from __future__ import annotations

from collections.abc import Iterator
from typing import TYPE_CHECKING

from pytest_k8sha.clusters.kube.objects import labels_of
from pytest_k8sha.clusters.kube.selectors import required_labels, selects
from pytest_k8sha.rules.lint.declarations import lint_rule
from pytest_k8sha.rules.lint.engine.finding import FieldPath, Rule
from pytest_k8sha.rules.lint.relations.paths import Field, find
from pytest_k8sha.rules.workloads.workload import Workload, long_running

if TYPE_CHECKING:
    from pytest_k8sha.core.finding import Finding
    from pytest_k8sha.rules.lint.containers.pods import Scope
    from pytest_k8sha.rules.lint.manifest_set import ManifestSet
    from pytest_k8sha.rules.workloads.objects import Object

PEERS = Rule(
    "LNT-081",
    "warning",
    "A NetworkPolicy rule that selects other pods or ports than it seems to",
    "The policy drops traffic that the pods need, such as DNS, or allows connections with other tenants.",
    "select each peer by kubernetes.io/metadata.name and by the labels of its pods",
    not_broken=("all-namespaces",),
)

NAME_LABEL = "kubernetes.io/metadata.name"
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
                is_every_pod = "namespaceSelector" in peer and all(map(_is_empty, peer.values()))
                if is_every_pod and not is_dns and _is_empty(spec.get("podSelector") or {}):
                    yield _all_namespaces(direction, location / number)

            if direction == "egress" and at.obj["metadata"].get("namespace") != "kube-system":
                yield from _dns_peers(peers, location)

    yield from _dns_protocols(spec, at, scope)


@lint_rule(PEERS, files="the Services of the pods that a NetworkPolicy selects")
def service_ports(applied: ManifestSet, scope: Scope) -> Iterator[Finding]:
    """A policy sees only the port that a Service translates to. Rules for addresses or all pods are left out."""
    indexes = applied.inventory.indexes
    namespaces = scope.by_name("", "Namespace")
    for policy in scope.objects("networking.k8s.io", "NetworkPolicy"):
        for rule in find(
            Field(policy, FieldPath(policy)), "spec.{ingress[ports],egress[ports][to]}"
        ):
            workloads: list[Workload] = []
            for peer in rule.value["to"] if rule.at.path[1] == "egress" else [policy["spec"]]:
                names = [policy["metadata"]["namespace"]]
                selector = peer.get("namespaceSelector")
                name = required_labels(selector).get(NAME_LABEL)
                if name:
                    names = [name]
                elif selector is not None:
                    names = [
                        n
                        for n in indexes.services
                        if selects(selector, labels_of(namespaces.get(n, {})))
                    ]
                    names = names if selector or peer.get("podSelector") else []

                workloads += [
                    w
                    for n in names
                    for w in indexes.template_labels(n).select(peer.get("podSelector", {}))
                ]

            yield from (
                () if any(find(rule, "to[ipBlock]")) else _untranslated(rule, workloads, applied)
            )


@lint_rule(PEERS, files="the pods of a NetworkPolicy's namespace")
def separate_selectors(applied: ManifestSet, scope: Scope) -> Iterator[Finding]:
    """Finds a podSelector that selects nothing, in the list item after a namespaceSelector or in the only other one."""
    for policy in scope.objects("networking.k8s.io", "NetworkPolicy"):
        name = policy["metadata"]["namespace"]
        indexes = applied.inventory.indexes
        for peers, at, _ in find(
            Field(policy, FieldPath(policy)), "spec.{ingress[].from,egress[].to}"
        ):
            for index, peer in enumerate(peers if applied.shows_pods(name) else []):
                is_pair = (index or len(peers) == 2) and {*(peers[index - 1] or ())} == {
                    "namespaceSelector"
                }
                if is_pair and {*peer} == {"podSelector"} and not any(_dns_peers([peer], at)):
                    pods = indexes.template_labels(name), indexes.pod_labels(name)
                    if not any(any(each.select(peer["podSelector"])) for each in pods):
                        message = "it matches no pod here, and the namespaceSelector beside it allows all of its pods"
                        remedy = (
                            "if they are meant as one peer, put both selectors in one list item"
                        )
                        yield PEERS.failed(
                            "selectors-not-combined", at / index / "podSelector", message, remedy
                        )


def _untranslated(
    rule: Field, workloads: list[Workload], applied: ManifestSet
) -> Iterator[Finding]:
    """A port is correct if any selected pod has it, or if the rule also allows the port that it is translated to."""
    allowed = {port.get("port") for port in rule.value["ports"]}
    in_use = set[object]()
    translated = {}
    for workload in workloads:
        declared = [
            port
            for container in long_running(workload.pod)
            for port in container.get("ports") or []
        ]
        numbers = {
            port.get("name") or port["containerPort"]: port["containerPort"] for port in declared
        }
        services = applied.inventory.indexes.service_selectors(workload.namespace).matching(
            workload.labels
        )
        for service, port in ((s, port) for s in services for port in s["spec"].get("ports") or []):
            in_use.add(
                number := numbers.get(target := port.get("targetPort") or port["port"], target)
            )
            if not any(numbers.get(each, each) in {None, number} for each in allowed):
                translated[port["port"], port.get("protocol", "TCP")] = (
                    service["metadata"]["name"],
                    number,
                )
        in_use.update(numbers.values())

    for port, at, _ in find(rule, "ports[port][!endPort]"):
        key = (port["port"], port.get("protocol", "TCP"))
        if key in translated and key[0] not in in_use:
            name, number = translated[key]
            message = f"{key[0]} is the port of Service {name}, but a policy sees the port of its pods, {number}"
            yield PEERS.failed(
                f"service-port:{key[0]}", at / "port", message, f"allow port {number}"
            )


def _is_empty(selector: Object) -> bool:
    return not (selector.get("matchLabels") or selector.get("matchExpressions"))


def _all_namespaces(direction: str, at: FieldPath) -> Finding:
    message = "an empty namespaceSelector selects the pods of all namespaces, including those of other tenants"
    remedy = f"select the namespaces by {NAME_LABEL}"
    if direction == "egress":
        message += ", and no address outside the cluster"
        remedy += (
            "; for the internet, use an ipBlock that excepts the pod, node and link-local ranges"
        )

    return PEERS.failed(f"all-namespaces:{direction}", at / "namespaceSelector", message, remedy)


def _name_label(peer: Object, at: FieldPath, scope: Scope) -> Iterator[Finding]:
    """Helm sets the label ``name`` on a namespace that it creates, so it may exist on one that is not in the files."""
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
    remedy = f"select {NAME_LABEL}: {name}, which every namespace has"
    yield PEERS.failed(
        code,
        field,
        message,
        remedy,
        None if name in namespaces or name.startswith("kube-") else "note",
    )


def _dns_peers(peers: list[Object], at: FieldPath) -> Iterator[Finding]:
    for number, peer in enumerate(peers):
        if (
            peer.keys() == {"podSelector"}
            and required_labels(peer["podSelector"]).get("k8s-app") in DNS_PODS
        ):
            message = "a podSelector without a namespaceSelector selects pods of the policy's own namespace, not DNS"
            if any(other.keys() == {"namespaceSelector"} for other in peers):
                message += "; the separate namespaceSelector allows all pods of its namespaces"
            remedy = f"put the podSelector and a namespaceSelector for {NAME_LABEL}: kube-system in one list item"
            yield PEERS.failed(
                "selectors-not-combined", at / number / "podSelector", message, remedy
            )


def _dns_protocols(spec: Object, at: FieldPath, scope: Scope) -> Iterator[Finding]:
    """Another policy of the namespace may allow the other protocol."""
    namespace = at.obj["metadata"].get("namespace", "")
    policies = scope.by_name("networking.k8s.io", "NetworkPolicy", namespace).values()
    specs = [spec, *(policy.get("spec") or {} for policy in policies)]
    rules = [rule for each in specs for rule in each.get("egress") or []]
    ports = (port for rule in rules for port in rule.get("ports") or [])
    protocols = {port.get("protocol", "TCP") for port in ports if port.get("port") == DNS_PORT}
    if len(protocols) != 1 or not all(rules):
        return

    missing, effect = (
        ("TCP", "large answers fail") if "UDP" in protocols else ("UDP", "ordinary lookups fail")
    )
    for index, rule in enumerate(spec.get("egress") or []):
        if any(port.get("port") == DNS_PORT for port in rule.get("ports") or []):
            message = f"port {DNS_PORT} is not allowed for {missing}, so {effect}"
            remedy = f"allow port {DNS_PORT} for both UDP and TCP"
            yield PEERS.failed(
                f"dns-without:{missing}", at / "egress" / index / "ports", message, remedy
            )
            return
