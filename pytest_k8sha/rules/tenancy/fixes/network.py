"""Closes the namespaces of a tenant to ingress from other tenants. Its own namespaces and the platform's stay open."""

from __future__ import annotations

import copy
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from typing import TYPE_CHECKING, Any

from pytest_k8sha.clusters.dependencies.declared import declared_map
from pytest_k8sha.clusters.dependencies.graph import ALLOW_POLICY, parts_of
from pytest_k8sha.clusters.kube import changes
from pytest_k8sha.clusters.kube.objects import labels_of, name_of
from pytest_k8sha.core.errors import K8shaError
from pytest_k8sha.core.fix import Change, Fix
from pytest_k8sha.rules.tenancy.fixes import known_calls, pod_specs
from pytest_k8sha.rules.tenancy.messages import listed
from pytest_k8sha.rules.tenancy.network import policy
from pytest_k8sha.rules.tenancy.network.rules import Rules

if TYPE_CHECKING:
    from pytest_k8sha.clusters.cluster import Cluster
    from pytest_k8sha.rules.tenancy.tenant import Tenant

NAME = "deny-other-tenants"


@dataclass(frozen=True)
class Isolation:
    """The fix for a tenant, and the NetworkPolicies that each changed namespace then has, except for known calls."""

    fix: Fix
    policies: Mapping[str, Sequence[policy.Policy]]


def isolate(cluster: Cluster, tenants: Sequence[Tenant], tenant: Tenant) -> Isolation | None:
    """Returns None if no namespace of the tenant can be closed without a decision."""
    if "object" in tenant.promises and tenant.model:  # the Tenant object specifies the isolation
        return None
    try:
        return cluster.snapshot.derived(
            ("isolation", tenant.name), lambda: _isolate(cluster, tenants, tenant)
        )
    except K8shaError:
        return None


def _isolate(cluster: Cluster, tenants: Sequence[Tenant], tenant: Tenant) -> Isolation | None:
    foreign = {name for other in tenants if other is not tenant for name in other.namespaces}
    labels = {
        name_of(space): labels_of(space) for space in cluster.snapshot.current("v1", "Namespace")
    }
    visitors = [visitor.namespace.items() for visitor in tenant.expects.visitors]
    if any(visitor <= labels.get(name, {}).items() for visitor in visitors for name in foreign):
        return None

    allowed = {
        "key": policy.NAME_LABEL,
        "operator": "In",
        "values": sorted(labels.keys() - foreign),
    }
    closed = {
        name: result
        for name in tenant.namespaces
        if (result := _close(cluster, name, allowed, foreign))
    }
    if not closed:
        return None

    dependencies = declared_map(cluster.snapshot)
    calls = [
        e
        for e in dependencies.edges
        if parts_of(e.target)[1] in closed and parts_of(e.caller)[1] in foreign
    ]
    if any(edge.source == "route" for edge in calls):  # its controller is unknown
        return None

    by_edge = {edge: known_calls.allow_rules(cluster, edge) for edge in calls}
    if None in by_edge.values():
        return None

    rules = [(edge, *rule) for edge, needed in by_edge.items() for rule in needed or ()]
    allowing: dict[str, dict[str, Any]] = {}
    for edge, pods, rule in rules:
        _, namespace, service = parts_of(edge.target)
        # It is created first, and must not isolate its pods from the clients that the new default deny admits.
        first = [
            change.body["spec"]["ingress"][0]
            for change in closed[namespace][0]
            if change.action == "create"
        ]
        spec = allowing.setdefault(
            edge.target, _manifest(ALLOW_POLICY + service, namespace, pods, first)
        )["spec"]
        spec["ingress"] += [] if rule in spec["ingress"] else [rule]

    kept = listed(
        f"{edge.caller.partition(' ')[2]} → {edge.target.partition(' ')[2]}" for edge, _, _ in rules
    )
    summary = (
        f"Admit connections to {listed(closed)} only from the current namespaces of {tenant} and of the "
        "platform; the pods of other tenants lose access, and so do hostNetwork pods on other nodes, such as a "
        "metrics scraper. Egress and DNS do not change. Calls of other tenants that the dependency map does not know "
        f"are not allowed{dependencies.gap_text and f' ({dependencies.gap_text})'}{kept and f'; it allows {kept}'}."
    )
    closing = (change for needed, _ in closed.values() for change in needed)
    fix = Fix(summary, (*map(changes.create, allowing.values()), *closing))
    return Isolation(fix, {name: policies for name, (_, policies) in closed.items()})


def _close(
    cluster: Cluster, namespace: str, allowed: dict[str, Any], foreign: set[str]
) -> tuple[list[Change], list[policy.Policy]] | None:
    rules = Rules.of(cluster, namespace)
    templates = pod_specs.read(cluster, namespace)
    if (
        rules.admin
        or rules.unevaluated
        or templates is None
        or _is_exposed(cluster, namespace, templates, foreign)
    ):
        return None

    needed = []
    policies = []
    objects = cluster.snapshot.current(policy.API_VERSION, "NetworkPolicy", namespace)
    for obj in objects:
        ingress = obj["spec"].get("ingress") or []
        narrowed = [_narrowed(rule, allowed) for rule in ingress]
        policies.append(policy.of({**obj, "spec": {**obj["spec"], "ingress": narrowed}}))
        if narrowed != ingress:
            steps = [
                {"op": "test", "path": "/spec/ingress", "value": ingress},
                {"op": "replace", "path": "/spec/ingress", "value": narrowed},
            ]
            needed.append(changes.patch(obj, steps, "json"))

    selectors = [
        existing.spec.pod_selector for existing in policies if "Ingress" in existing.directions
    ]
    if not any(selector.everything for selector in selectors):
        # Policies add up: a new one for all pods would open those that another one isolates today.
        isolated = any(
            selector.matches(labels_of(pod)) for selector in selectors for pod in templates.values()
        )
        if isolated or any(name_of(obj) == NAME for obj in objects):
            return None

        manifest = _manifest(NAME, namespace, {}, [_narrowed({}, allowed)])
        needed.append(changes.create(manifest, next(iter(objects), None)))
        policies.append(policy.of(manifest))

    return (needed, policies) if needed else None


def _manifest(
    name: str, namespace: str, pods: dict[str, Any], rules: list[dict[str, Any]]
) -> dict[str, Any]:
    spec = {"podSelector": pods, "policyTypes": ["Ingress"], "ingress": rules}
    metadata = {"name": name, "namespace": namespace}
    return {
        "apiVersion": policy.API_VERSION,
        "kind": "NetworkPolicy",
        "metadata": metadata,
        "spec": spec,
    }


def _narrowed(rule: Mapping[str, Any], allowed: dict[str, Any]) -> dict[str, Any]:
    """Restricts the peers that are open to any namespace."""
    peers = copy.deepcopy(rule.get("from")) or [{"namespaceSelector": {}}]
    for peer in peers:
        selector = peer.get("namespaceSelector")
        if selector is not None and not policy.Selector.model_validate(selector).particular:
            expressions = [*(selector.get("matchExpressions") or ()), allowed]
            peer["namespaceSelector"] = {**selector, "matchExpressions": expressions}
    return {**rule, "from": peers}


def _is_exposed(
    cluster: Cluster, namespace: str, templates: pod_specs.Templates, foreign: set[str]
) -> bool:
    """Whether clients that are not pods may connect: no namespaceSelector matches a load balancer or the API server."""
    current = cluster.snapshot.current
    services = [service["spec"] for service in current("v1", "Service", namespace)]
    ports = [
        port
        for pod in templates.values()
        for c in pod_specs.containers(pod)
        for port in c.get("ports") or ()
    ]
    kinds = [
        k
        for k in cluster.kinds
        if k.group.endswith(policy.GROUP) and k.kind.endswith(("Ingress", "Route"))
    ]
    routes = (route for kind in kinds for route in current(kind.api_version, kind.kind, namespace))
    webhooks = [
        webhook["clientConfig"].get("service") or {}
        for kind in ("ValidatingWebhookConfiguration", "MutatingWebhookConfiguration")
        for configuration in current("admissionregistration.k8s.io/v1", kind)
        for webhook in configuration.get("webhooks") or ()
    ]
    return (
        any(
            spec.get("type") in {"LoadBalancer", "NodePort"} or spec.get("externalIPs")
            for spec in services
        )
        or any(port.get("hostPort") for port in ports)
        or not all(known_calls.is_served_by_pods(cluster, route, foreign) for route in routes)
        or any(service.get("namespace") == namespace for service in webhooks)
    )
