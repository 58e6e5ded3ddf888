"""Finds NetworkPolicies with the port of a Service. A policy sees only the port that it is translated to."""

from __future__ import annotations

from collections.abc import Iterator
from typing import TYPE_CHECKING

from pytest_k8sha.clusters.kube.objects import labels_of
from pytest_k8sha.clusters.kube.selectors import required_labels, selects
from pytest_k8sha.rules.lint.declarations import lint_rule
from pytest_k8sha.rules.lint.engine.finding import FieldPath
from pytest_k8sha.rules.lint.relations.paths import Field, find
from pytest_k8sha.rules.lint.tenants.peers import NAME_LABEL, PEERS
from pytest_k8sha.rules.workloads.workload import Workload, long_running

if TYPE_CHECKING:
    from pytest_k8sha.core.finding import Finding
    from pytest_k8sha.rules.lint.containers.pods import Scope
    from pytest_k8sha.rules.lint.manifest_set import ManifestSet


@lint_rule(PEERS, files="the Services of the pods that a NetworkPolicy selects")
def service_ports(applied: ManifestSet, scope: Scope) -> Iterator[Finding]:
    """Leaves out rules for addresses or for all pods, whose ports may be meant for something else."""
    indexes, namespaces = applied.inventory.indexes, scope.by_name("", "Namespace")
    for policy in scope.objects("networking.k8s.io", "NetworkPolicy"):
        for rule in find(Field(policy, FieldPath(policy)), "spec.{ingress[ports],egress[ports][to]}"):
            workloads: list[Workload] = []
            for peer in rule.value["to"] if rule.at.path[1] == "egress" else [policy["spec"]]:
                names, selector = [policy["metadata"]["namespace"]], peer.get("namespaceSelector")
                if name := required_labels(selector).get(NAME_LABEL):
                    names = [name]
                elif selector is not None:
                    names = [n for n in indexes.services if selects(selector, labels_of(namespaces.get(n, {})))]
                    names = names if selector or peer.get("podSelector") else []
                workloads += [w for n in names for w in indexes.template_labels(n).select(peer.get("podSelector", {}))]
            yield from () if any(find(rule, "to[ipBlock]")) else _untranslated(rule, workloads, applied)


def _untranslated(rule: Field, workloads: list[Workload], applied: ManifestSet) -> Iterator[Finding]:
    """A port is correct if any selected pod has it, or if the rule also allows the port that it is translated to."""
    allowed, in_use, translated = {port.get("port") for port in rule.value["ports"]}, set[object](), {}
    for workload in workloads:
        declared = [port for container in long_running(workload.pod) for port in container.get("ports") or []]
        numbers = {port.get("name") or port["containerPort"]: port["containerPort"] for port in declared}
        services = applied.inventory.indexes.service_selectors(workload.namespace).matching(workload.labels)
        for service, port in ((s, port) for s in services for port in s["spec"].get("ports") or []):
            in_use.add(number := numbers.get(target := port.get("targetPort") or port["port"], target))
            if not any(numbers.get(each, each) in {None, number} for each in allowed):
                translated[port["port"], port.get("protocol", "TCP")] = service["metadata"]["name"], number
        in_use.update(numbers.values())
    for port, at, _ in find(rule, "ports[port][!endPort]"):
        if (key := (port["port"], port.get("protocol", "TCP"))) in translated and key[0] not in in_use:
            name, number = translated[key]
            message = f"{key[0]} is the port of Service {name}, but a policy sees the port of its pods, {number}"
            yield PEERS.failed(f"service-port:{key[0]}", at / "port", message, f"allow port {number}")
