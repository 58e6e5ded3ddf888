"""Closes the namespaces of a tenant to ingress from other tenants. Its own namespaces and the platform's stay open.

In each namespace, the fix narrows the ingress rules that admit any namespace, and adds the policy `NAME` if none
selects all pods. Calls from other tenants that the dependency map knows get policies of their own.
"""

from __future__ import annotations

import copy
from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass
from typing import TYPE_CHECKING, Any, NamedTuple

from pytest_k8sha.checks.tenancy.fixes import known_calls, pod_specs
from pytest_k8sha.clusters.dependencies.declared import declared_map
from pytest_k8sha.clusters.dependencies.graph import ALLOW_POLICY, parts_of
from pytest_k8sha.clusters.kube import changes
from pytest_k8sha.core.errors import K8shaError
from pytest_k8sha.core.fix import Change, Fix
from pytest_k8sha.core.grouping import grouped
from pytest_k8sha.core.kubernetes.containers import all_containers
from pytest_k8sha.core.kubernetes.objects import labels_of, name_of
from pytest_k8sha.core.kubernetes.well_known_labels import NAMESPACE_NAME
from pytest_k8sha.models.network import policy
from pytest_k8sha.models.network.rules import Rules
from pytest_k8sha.models.routes import routes
from pytest_k8sha.models.tenants.messages import listed

if TYPE_CHECKING:
    from pytest_k8sha.api.cluster import Cluster
    from pytest_k8sha.clusters.dependencies.edges import Edge
    from pytest_k8sha.models.tenants.tenant import Tenant

NAME = "deny-other-tenants"
_NAMED_CALLS = 20
"""The maximum number of known calls that the reason for a missing fix names."""


@dataclass(frozen=True)
class Isolation:
    """The fix for a tenant, and the NetworkPolicies that each changed namespace then has, except for known calls."""

    fix: Fix
    policies: Mapping[str, Sequence[policy.Policy]]


class _Closing(NamedTuple):
    """The changes that close one namespace, and the NetworkPolicies that it then has."""

    changes: list[Change]
    policies: list[policy.Policy]


class _Call(NamedTuple):
    """A call from another tenant that stays allowed: the ingress ``rule`` for it, and the ``pods`` that get it."""

    edge: Edge
    pods: dict[str, Any]
    rule: dict[str, Any]

    def __str__(self) -> str:
        return _describe(self.edge)


class _NeedsDecision(K8shaError):
    """The effect of a fix is not certain. The message says why."""


class _Attempt(NamedTuple):
    """The fix for a tenant, if there is one, and why it leaves out each other namespace."""

    isolation: Isolation | None
    reasons: dict[str, str]


def isolate(cluster: Cluster, tenants: Sequence[Tenant], tenant: Tenant) -> Isolation | None:
    """Returns the fix that isolates a tenant; None if none of its namespaces can be closed without a decision."""
    return _attempt(cluster, tenants, tenant).isolation


def no_fix_reason(
    cluster: Cluster, tenants: Sequence[Tenant], tenant: Tenant, namespace: str
) -> str:
    """Returns why `isolate` leaves a namespace open, and the calls that a policy must allow. Empty if it does not."""
    reason = _attempt(cluster, tenants, tenant).reasons.get(namespace)
    if not reason:
        return ""

    try:
        calls = cluster.snapshot.derived("calls by namespace", lambda: _calls_by_namespace(cluster))
    except K8shaError:
        return reason

    if namespace not in calls:
        return reason
    return f"{reason}. Your policy must allow at least these declared calls: {listed(calls[namespace], _NAMED_CALLS)}"


def _calls_by_namespace(cluster: Cluster) -> dict[str, list[str]]:
    """Returns the declared calls of workloads, by the namespace of their target."""
    edges = [edge for edge in declared_map(cluster.snapshot).edges if edge.source != "route"]
    return grouped((parts_of(edge.target)[1], _describe(edge)) for edge in edges)


def _describe(edge: Edge) -> str:
    _, _, caller = edge.caller.partition(" ")
    _, _, target = edge.target.partition(" ")
    return f"{caller} → {target}"


def _attempt(cluster: Cluster, tenants: Sequence[Tenant], tenant: Tenant) -> _Attempt:
    if "object" in tenant.promises and tenant.model:  # the Tenant object specifies the isolation
        return _Attempt(None, {})

    def attempt() -> _Attempt:
        try:
            return _isolate(cluster, tenants, tenant)
        except _NeedsDecision as error:
            return _Attempt(None, dict.fromkeys(tenant.namespaces, str(error)))

    try:
        return cluster.snapshot.derived(("isolation", tenant.name), attempt)
    except K8shaError:
        reason = "the objects that show its clients could not be read; `k8sha rbac` prints the permissions"
        return _Attempt(None, dict.fromkeys(tenant.namespaces, reason))


def _isolate(cluster: Cluster, tenants: Sequence[Tenant], tenant: Tenant) -> _Attempt:
    """Closes each namespace that it can. Raises `_NeedsDecision` for a reason that concerns the whole tenant."""
    foreign: set[str] = set()
    for other in tenants:
        if other is not tenant:
            foreign.update(other.namespaces)

    namespaces = cluster.snapshot.current("v1", "Namespace")
    labels = {name_of(namespace): labels_of(namespace) for namespace in namespaces}
    for visitor in tenant.expects.visitors:
        if any(visitor.namespace.items() <= labels.get(name, {}).items() for name in foreign):
            raise _NeedsDecision(
                "it would shut out a declared visitor that belongs to another tenant"
            )

    admitted = sorted(labels.keys() - foreign)
    allowed = {"key": NAMESPACE_NAME, "operator": "In", "values": admitted}
    closed: dict[str, _Closing] = {}
    reasons = {}
    for name in tenant.namespaces:
        try:
            closing = _close(cluster, name, allowed, foreign)
        except _NeedsDecision as error:
            reasons[name] = str(error)
            continue
        if closing:
            closed[name] = closing

    if not closed:
        return _Attempt(None, reasons)

    dependencies = declared_map(cluster.snapshot)
    calls = _calls_to_keep(cluster, dependencies.edges, closed, foreign)

    needed = [changes.create(manifest) for manifest in _allow_policies(calls, closed)]
    for closing in closed.values():
        needed += closing.changes

    fix = Fix(_summary(tenant, closed, calls, dependencies.gap_text), tuple(needed))
    policies = {name: closing.policies for name, closing in closed.items()}
    return _Attempt(Isolation(fix, policies), reasons)


def _calls_to_keep(
    cluster: Cluster, edges: Iterable[Edge], closed: Collection[str], foreign: Collection[str]
) -> list[_Call]:
    """Returns the known calls from other tenants into the closed namespaces.

    Raises `_NeedsDecision` if one cannot be allowed exactly.
    """
    crossing = []
    for edge in edges:
        _, target_namespace, _ = parts_of(edge.target)
        if target_namespace not in closed:
            continue

        _, caller_namespace, _ = parts_of(edge.caller)
        if caller_namespace in foreign:
            crossing.append(edge)

    calls = []
    for edge in crossing:
        if edge.source == "route":
            raise _NeedsDecision(
                f"{edge.caller} of another tenant leads to {edge.target}, from unknown pods"
            )

        rules = known_calls.allow_rules(cluster, edge)
        if rules is None:
            raise _NeedsDecision(
                f"the port or the caller's labels are unknown for the call {_describe(edge)}"
            )
        calls += [_Call(edge, pods, rule) for pods, rule in rules]
    return calls


def _allow_policies(calls: Iterable[_Call], closed: Mapping[str, _Closing]) -> list[dict[str, Any]]:
    """Returns a NetworkPolicy for each Service that is called."""
    by_service: dict[str, dict[str, Any]] = {}
    for edge, pods, rule in calls:
        if edge.target not in by_service:
            _, namespace, service = parts_of(edge.target)
            # It is created first, and must not isolate its pods from the clients that the new default deny admits.
            created = [change for change in closed[namespace].changes if change.action == "create"]
            default_rules = [change.body["spec"]["ingress"][0] for change in created]
            by_service[edge.target] = _manifest(
                ALLOW_POLICY + service, namespace, pods, default_rules
            )

        ingress = by_service[edge.target]["spec"]["ingress"]
        if rule not in ingress:
            ingress.append(rule)
    return list(by_service.values())


def _summary(tenant: Tenant, closed: Iterable[str], calls: Iterable[_Call], gaps: str) -> str:
    other_calls = "Calls of other tenants that the dependency map does not know are not allowed"
    if gaps:
        other_calls = f"{other_calls} ({gaps})"

    kept = listed(str(call) for call in calls)
    if kept:
        other_calls = f"{other_calls}; it allows {kept}"

    return (
        f"Admit connections to {listed(closed)} only from the current namespaces of {tenant} and of the "
        "platform; the pods of other tenants lose access, and so do hostNetwork pods on other nodes, such as a "
        f"metrics scraper. Egress and DNS do not change. {other_calls}."
    )


def _close(
    cluster: Cluster, namespace: str, allowed: dict[str, Any], foreign: set[str]
) -> _Closing | None:
    """Closes one namespace to all but the namespaces that the expression ``allowed`` selects. Returns None if it is
    closed already. Raises `_NeedsDecision` if the effect of a change is not certain."""
    rules = Rules.of(cluster, namespace)
    templates = pod_specs.read(cluster, namespace)
    if rules.admin or rules.unevaluated:
        raise _NeedsDecision("admin policies, or those of a network plugin or mesh, may apply too")
    if templates is None:
        raise _NeedsDecision(
            "the workloads could not be listed; `k8sha rbac` prints the permissions"
        )

    entry_points = listed(_entry_points(cluster, namespace, templates, foreign))
    if entry_points:
        raise _NeedsDecision(
            f"it could cut off the clients of {entry_points}. Allow them on the pods and target ports "
            "that they use, with an ipBlock or with a rule without `from`"
        )
    if known_calls.has_discovering_client(cluster, namespace, foreign):
        raise _NeedsDecision(
            "a pod of another tenant may list the endpoints here, as a metrics scraper does, and its calls are unknown"
        )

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

    selectors = [each.spec.pod_selector for each in policies if "Ingress" in each.directions]
    if not any(selector.everything for selector in selectors):
        # Policies add up: a new one for all pods would open those that another one isolates today.
        for workload, pod in templates.items():
            if any(selector.matches(labels_of(pod)) for selector in selectors):
                raise _NeedsDecision(
                    f"it would admit more clients to {workload}, which another policy isolates"
                )
        if any(name_of(obj) == NAME for obj in objects):
            raise _NeedsDecision(f"NetworkPolicy {NAME} exists, and does not isolate all pods")

        manifest = _manifest(NAME, namespace, {}, [_narrowed({}, allowed)])
        like = objects[0] if objects else None
        needed.append(changes.create(manifest, like))
        policies.append(policy.of(manifest))

    return _Closing(needed, policies) if needed else None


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
    """Returns an ingress rule in which the peers that are open to any namespace also require ``allowed``."""
    # A rule without peers admits everybody.
    peers = copy.deepcopy(rule.get("from")) or [{"namespaceSelector": {}}]
    for peer in peers:
        selector = peer.get("namespaceSelector")
        if selector is not None and not policy.Selector.model_validate(selector).particular:
            expressions = [*(selector.get("matchExpressions") or ()), allowed]
            peer["namespaceSelector"] = {**selector, "matchExpressions": expressions}
    return {**rule, "from": peers}


def _entry_points(
    cluster: Cluster, namespace: str, templates: pod_specs.Templates, foreign: set[str]
) -> Iterator[str]:
    """Yields what has clients that no namespaceSelector matches, such as a load balancer or the API server."""
    for service in cluster.snapshot.current("v1", "Service", namespace):
        spec = service["spec"]
        if spec.get("type") in {"LoadBalancer", "NodePort"}:
            yield f"Service {namespace}/{name_of(service)} (type {spec['type']})"
        elif spec.get("externalIPs"):
            yield f"Service {namespace}/{name_of(service)} (externalIPs)"

    for workload, pod in templates.items():
        if any(pod_specs.has_host_port(container) for container in all_containers(pod["spec"])):
            yield f"{workload} (hostPort)"

    for route in routes.in_namespace(cluster, namespace):
        if not known_calls.is_served_by_pods(cluster, route, foreign):
            yield f"{route['kind']} {namespace}/{name_of(route)}"

    if namespace in _namespaces_of_webhooks(cluster):
        yield "an admission webhook"


def _namespaces_of_webhooks(cluster: Cluster) -> set[str]:
    namespaces = set()
    for kind in ("ValidatingWebhookConfiguration", "MutatingWebhookConfiguration"):
        for configuration in cluster.snapshot.current("admissionregistration.k8s.io/v1", kind):
            for webhook in configuration.get("webhooks") or ():
                service = webhook["clientConfig"].get("service") or {}
                namespaces.add(service.get("namespace", ""))
    return namespaces
