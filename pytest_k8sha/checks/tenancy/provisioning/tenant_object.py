"""Checks tenants that an operator manages through a Tenant object.

The object's spec lists the namespaces, and their quota, isolation, Pod Security level and users.
TEN-OBJ-001 compares the cluster with that spec. TEN-OBJ-002 compares the status that the operator
reports with the cluster. Both read the object through `normalized`, which gives the schemas of
different operators one form.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from fractions import Fraction
from typing import TYPE_CHECKING

from pytest_k8sha.checks.tenancy.fair_share.quota import factories
from pytest_k8sha.checks.tenancy.fixes.pod_security import ENFORCE
from pytest_k8sha.checks.tenancy.requirements import require_created_tenants
from pytest_k8sha.core.catalogue.declaration import Cause, check
from pytest_k8sha.core.errors import FileProblems, NotEvaluated
from pytest_k8sha.core.kubernetes.conditions import condition
from pytest_k8sha.core.kubernetes.objects import labels_of, name_of, value_at
from pytest_k8sha.core.kubernetes.quantity import format_quantity, parse, strictest
from pytest_k8sha.core.model import ObjectRef
from pytest_k8sha.core.wait import wait_at_most
from pytest_k8sha.models.network import endpoints, evaluate, policy
from pytest_k8sha.models.network.endpoints import OUTSIDE, namespaces_of
from pytest_k8sha.models.network.sample_connections import (
    USUAL,
    AllowedConnection,
    allowed_connections,
)
from pytest_k8sha.models.tenants.resource_usage.resource_limits import ALIASES
from pytest_k8sha.models.tenants.subjects import about_tenant
from pytest_k8sha.models.tenants.tenancy_models.tenant_crd import API, KIND, OWNER, messages
from pytest_k8sha.models.tenants.tenancy_models.tenant_schemas import normalized
from pytest_k8sha.models.tenants.tenant import Persona, authorize

if TYPE_CHECKING:
    from pytest_k8sha.api.cluster import Cluster
    from pytest_k8sha.core.kubernetes.objects import Object
    from pytest_k8sha.core.verdicts.judge import Judge
    from pytest_k8sha.models.tenants.tenant import Tenant

DEADLINE = 40.0
"""Seconds for the status to reflect a change. A controller may poll its tenants one by one, because quota usage does
not trigger it."""

RBAC = "rbac.authorization.k8s.io/v1"
SYSTEM = "kube-system"

_LabelsByNamespace = Mapping[str, dict[str, str]]


def _namespace_labels(cluster: Cluster) -> dict[str, dict[str, str]]:
    return {
        name_of(namespace): labels_of(namespace)
        for namespace in cluster.resource("v1", "Namespace").list()
    }


def described(cluster: Cluster, tenants: Sequence[Tenant]) -> list[tuple[Tenant, Object]]:
    """Returns each tenant with its object. Raises `NotEvaluated` if no tenant has one."""
    with_object = [tenant for tenant in tenants if "object" in tenant.promises and tenant.model]
    if not with_object:
        raise NotEvaluated(f"no tenant is described by a {KIND}")
    return [(tenant, _read_object(cluster, tenant)) for tenant in with_object]


def _read_object(cluster: Cluster, tenant: Tenant) -> Object:
    return normalized(cluster.resource(API, KIND).get(tenant.name), tenant.namespaces)


@check(
    "TEN-OBJ-001",
    "Each namespace of a tenant matches the spec of the tenant's object",
    severity="high",
    impact="observe",
    promises=["object"],
    why="Users and auditors read the object; if a controller ignores part of it, the gap goes unnoticed.",
    remedy="Read the controller's log for this tenant; compare the version of the CRD with the controller's.",
    controls=[
        "NIST-800-53r5:AC-4",
        "NIST-800-53r5:CM-6",
        "SOC2:CC6.6",
        "ISO-27001:A.8.9",
        "PCI-4:A1.1",
    ],
    causes=[
        Cause(
            "tenant-differs-from-spec",
            "exposed",
            "{object} {differs|differ} from the declared spec",
        )
    ],
)
def judge_spec(judge: Judge, cluster: Cluster, tenants: Sequence[Tenant]) -> None:
    """Compares the tenant's namespaces with the spec of its Tenant object.

    The check reads the namespaces, quotas, Pod Security labels and bindings. It evaluates the
    NetworkPolicies for isolation, and checks the users with access reviews.
    """
    for tenant, obj in described(cluster, tenants):
        scoped = about_tenant(judge, tenant, name=str(tenant))
        spec = obj["spec"]

        all_labels = _namespace_labels(cluster)
        own_labels = {name: all_labels[name] for name in spec["namespaces"] if name in all_labels}

        _judge_namespaces(scoped, tenant, spec, all_labels)
        _judge_quota(scoped, cluster, tenant, spec)
        _judge_network(scoped, cluster, tenant, spec, own_labels)
        _judge_pod_security(scoped, tenant, spec, own_labels)
        _judge_users(about_tenant(judge, tenant), cluster, tenant, spec)


def _judge_namespaces(
    judge: Judge, tenant: Tenant, spec: Object, all_labels: _LabelsByNamespace
) -> None:
    """Checks that the tenant has exactly the namespaces that the spec lists."""
    subject = f"{tenant}: namespaces"

    existing = [name for name in spec["namespaces"] if name in all_labels]
    existing_text = ", ".join(existing) or "none"
    judge.that(
        existing == spec["namespaces"],
        subject,
        seen=f"{existing_text} of {', '.join(spec['namespaces'])} are there",
        code="namespaces-missing",
    )

    owned = [name for name, labels in all_labels.items() if labels.get(OWNER) == tenant.name]
    unlisted = [name for name in owned if name not in existing]
    if unlisted:
        judge.failed(
            subject,
            seen=f"{', '.join(unlisted)} are the tenant's, and the object does not name them",
            code="namespaces-unlisted:" + ",".join(sorted(unlisted)),
        )


def _judge_quota(judge: Judge, cluster: Cluster, tenant: Tenant, spec: Object) -> None:
    """Checks that the quotas of all namespaces add up to exactly what the spec says."""
    namespaces = spec["namespaces"]
    hard = _quota_values(cluster, namespaces, "spec.hard")

    for resource, limit in (spec.get("quota") or {}).items():
        subject = f"{tenant}: quota of {resource}"
        bounds = hard.get(resource, [])

        # One namespace without a bound leaves the whole tenant without one.
        if len(bounds) < len(namespaces):
            judge.failed(
                subject,
                seen=f"{len(bounds)} of {len(namespaces)} namespaces bound it; the spec says {limit}",
                code=f"quota-missing:{resource}",
            )
            continue

        total = sum(bounds, Fraction(0))
        judge.that(
            total == parse(limit),
            subject,
            seen=f"{format_quantity(total)} in all namespaces, the spec says {limit}",
            code=f"quota-differs:{resource}",
        )


def _quota_values(
    cluster: Cluster, namespaces: Sequence[str], path: str
) -> dict[str, list[Fraction]]:
    """Returns, by resource, the value at ``path`` in each namespace whose quotas have one."""
    quantities: dict[str, list[Fraction]] = {}
    for namespace in namespaces:
        for resource, quantity in _lowest_quota_values(cluster, namespace, path).items():
            quantities.setdefault(resource, []).append(quantity)
    return quantities


def _lowest_quota_values(cluster: Cluster, namespace: str, path: str) -> dict[str, Fraction]:
    """Returns the lowest value of each resource, because a request must fit into every quota."""
    limits = []
    for quota in cluster.resource("v1", "ResourceQuota").list(namespace):
        # A quota with scopes counts only some of the pods.
        if quota["spec"].get("scopes") or quota["spec"].get("scopeSelector"):
            continue

        for key, value in (value_at(quota, path) or {}).items():
            # In a quota, "cpu" is short for "requests.cpu". The spec may use either.
            limits += [(key, value), (ALIASES.get(key, key), value)]
    return strictest(limits)


def _judge_network(
    judge: Judge, cluster: Cluster, tenant: Tenant, spec: Object, own_labels: _LabelsByNamespace
) -> None:
    """Evaluates the tenant's NetworkPolicies against `spec.networking`. Sends no traffic."""
    networking = spec.get("networking") or {}

    policies = []
    for namespace in own_labels:
        for obj in cluster.resource("networking.k8s.io/v1", "NetworkPolicy").list(namespace):
            try:
                policies.append(policy.of(obj))
            except FileProblems as error:
                subject = f"{tenant}: isolation of {namespace}"
                judge.inconclusive(subject, f"a policy cannot be read: {error}")
                return

    all_labels = _namespace_labels(cluster)
    network = _TenantNetwork(tenant, networking, policies, list(own_labels), all_labels)
    for namespace in own_labels:
        network.judge_allowed_peers(judge, namespace)
        network.judge_isolation(judge, namespace)


@dataclass(frozen=True)
class _TenantNetwork:
    """What a tenant's `spec.networking` asks for, and the policies that must implement it."""

    tenant: Tenant
    networking: Object
    policies: list[policy.Policy]
    own_namespaces: list[str]
    all_labels: _LabelsByNamespace

    @property
    def peers(self) -> list[str]:
        """The namespaces that may connect: the tenant's own, and those that the spec allows."""
        allowed = self.networking.get("allowedNamespaces") or []
        existing = [name for name in allowed if name in self.all_labels]
        return self.own_namespaces + existing

    def judge_allowed_peers(self, judge: Judge, namespace: str) -> None:
        """Checks that the pods of each of the `peers` can connect to the namespace."""
        pod = _generic_pod(namespace, self.all_labels[namespace])
        for peer in self.peers:
            peer_pod = _generic_pod(peer, self.all_labels[peer], 2)
            evaluation = evaluate.evaluate(self.policies, peer_pod, pod, *USUAL)

            may_be_egress = (
                self.networking.get("eitherDirection") and peer not in self.own_namespaces
            )
            if not evaluation.allowed and may_be_egress:
                evaluation = evaluate.evaluate(self.policies, pod, peer_pod, *USUAL)

            judge.that(
                evaluation.allowed,
                f"{self.tenant}: {peer} reaches {namespace}",
                seen="; ".join(evaluation.why),
                name=f"{self.tenant}: {namespace}",
                code=f"connection-blocked:{peer}",
                related=[ObjectRef.for_namespace(peer)],
                namespace=namespace,
            )

    def judge_isolation(self, judge: Judge, namespace: str) -> None:
        """Checks that no connection is allowed with other namespaces or an external address."""
        subject = f"{self.tenant}: isolation of {namespace}"
        if not self.networking.get("isolation", True):
            judge.skipped(subject, "the object does not request isolation")
            return

        peers = self.peers
        outsiders: list[endpoints.Place] = [endpoints.Address(OUTSIDE)]
        for other, labels in self.all_labels.items():
            if other not in peers:
                outsiders.append(_generic_pod(other, labels, 2))

        pod = _generic_pod(namespace, self.all_labels[namespace])
        openings = _connections_with_outsiders(self.policies, outsiders, pod)
        if self.networking.get("externalAccess"):
            openings = [o for o in openings if not isinstance(o.target, endpoints.Address)]

        if not openings:
            judge.passed(
                subject, f"no connection is allowed with any of {len(outsiders)} outside peers"
            )
            return

        first = openings[0]
        judge.failed(
            subject,
            seen=f"{first} is allowed ({len(openings)} connections in total), and the object says isolation: true",
            name=f"{self.tenant}: {namespace}",
            code="not-isolated",
            related=namespaces_of([first.target, first.source]),
            namespace=namespace,
        )


DNS = 53


def _connections_with_outsiders(
    policies: list[policy.Policy], outsiders: Sequence[endpoints.Place], pod: endpoints.Pod
) -> list[AllowedConnection]:
    """Returns the connections that the policies allow in either direction, except to cluster DNS."""
    evaluator = evaluate.Evaluator(policies)
    openings: list[AllowedConnection] = []
    for outsider in outsiders:
        openings.extend(allowed_connections(evaluator, outsider, pod))
        openings.extend(allowed_connections(evaluator, pod, outsider))

    return [o for o in openings if not (o.port == DNS and _is_system_pod(o.target))]


def _is_system_pod(endpoint: endpoints.Place) -> bool:
    return isinstance(endpoint, endpoints.Pod) and endpoint.namespace.name == SYSTEM


def _generic_pod(namespace: str, labels: dict[str, str], number: int = 1) -> endpoints.Pod:
    """Returns a generic pod of a namespace, with a TEST-NET-2 address (RFC 5737)."""
    return endpoints.Pod(
        f"pod-{number}", endpoints.Namespace(namespace, labels), f"198.51.100.{number}"
    )


def _judge_pod_security(
    judge: Judge, tenant: Tenant, spec: Object, own_labels: _LabelsByNamespace
) -> None:
    """Checks that each namespace enforces the Pod Security level of the spec."""
    expected = (spec.get("security") or {}).get("podSecurity", "baseline")
    if not expected:
        return

    for namespace, labels in own_labels.items():
        level = labels.get(ENFORCE, "nothing")
        judge.that(
            level == expected,
            f"{tenant}: Pod Security of {namespace}",
            seen=f"{level} is enforced, the spec says {expected}",
            name=f"{tenant}: {namespace}",
            code=f"pod-security-level:{level}",
            namespace=namespace,
        )


def _judge_users(judge: Judge, cluster: Cluster, tenant: Tenant, spec: Object) -> None:
    """Checks that the users and groups of the spec, and no others, have access to each namespace."""
    declared: list[tuple[str, str]] = []
    for users in (spec.get("users") or {}).values():
        declared.extend((user["kind"], user["name"]) for user in users or [])

    for namespace in spec["namespaces"]:
        for kind, name in declared:
            # A group is represented by a user who is in no other.
            user, groups = (name, ()) if kind == "User" else ("k8sha:somebody", (name,))
            member = Persona(cluster, "member", user=user, groups=groups)
            may, reason = authorize(member, "list", resource="pods", namespace=namespace)
            judge.that(
                may,
                f"{tenant}: {kind} {name} in {namespace}",
                seen=reason or "may not even list pods",
                code="user-not-bound",
                namespace=namespace,
            )

        bound = _bound_subjects(cluster, namespace, spec["namespaces"])
        outsiders = sorted(f"{kind} {name}" for kind, name in bound.difference(declared))
        if outsiders:
            observation = f"{', '.join(outsiders)} are not named by the object"
        else:
            observation = f"{len(declared)} are named"
        judge.that(
            not outsiders,
            f"{tenant}: who is bound in {namespace}",
            seen=observation,
            name=f"{tenant}: {namespace}",
            code="undeclared-subjects:" + ",".join(outsiders),
            namespace=namespace,
        )


def _bound_subjects(
    cluster: Cluster, namespace: str, own_namespaces: Sequence[str]
) -> set[tuple[str, str]]:
    """Returns the kind and name of each RoleBinding subject, except the tenant's service accounts."""
    bound = set()
    for binding in cluster.resource(RBAC, "RoleBinding").list(namespace):
        for subject in binding.get("subjects") or []:
            kind = subject.get("kind")
            if kind != "ServiceAccount" or subject.get("namespace") not in own_namespaces:
                bound.add((kind, subject.get("name")))
    return bound


@check(
    "TEN-OBJ-002",
    "Phase, conditions and usage in the status of a tenant's object are correct",
    severity="medium",
    impact="exercise",
    promises=["object"],
    why="Alerts, bills and the next step of a pipeline rest on the status; a wrong one is worse than none.",
    remedy="Have the controller report Ready only for what it has observed, with the observed generation, and sum the "
    "usage from the status of the quotas.",
    controls=["NIST-800-53r5:CM-6", "NIST-800-53r5:AU-2", "SOC2:CC7.2", "ISO-27001:A.8.6"],
    causes=[Cause("tenant-status-wrong", "hygiene", "{object} {reports|report} a wrong status")],
)
def judge_status(judge: Judge, cluster: Cluster, tenants: Sequence[Tenant]) -> None:
    """Compares the status of each Tenant object with the cluster.

    The observed generation must be current, and the `Ready` condition must agree with the phase. In
    the phase `Ready`, every resource of the spec must have a quota in each namespace. The check then
    creates a ConfigMap or a pod, and the reported usage must follow the status of the quotas.
    """
    require_created_tenants(tenants)
    for tenant, obj in described(cluster, tenants):
        scoped = about_tenant(judge, tenant, name=str(tenant))
        _judge_phase(scoped, cluster, tenant, obj)

        # Only an object that the quota counts changes the usage.
        limited = obj["spec"].get("quota") or {}
        resource = "pods" if "pods" in limited and "configmaps" not in limited else "configmaps"
        body = factories(cluster, tenant)[resource]()
        objects = cluster.resource("v1", body["kind"])

        before = _quota_usage(cluster, obj)
        objects.create(body)
        try:
            _judge_usage(scoped, cluster, tenant, before, body["kind"])
        finally:
            objects.delete(name_of(body), tenant.namespace, grace=0)


def _judge_phase(judge: Judge, cluster: Cluster, tenant: Tenant, obj: Object) -> None:
    """Checks that the status is current, agrees with itself, and is Ready only with all quotas."""
    status = obj.get("status") or {}

    generation = obj["metadata"]["generation"]
    observed = status.get("observedGeneration")
    judge.that(
        observed == generation,
        f"{tenant}: status.observedGeneration",
        seen=f"{observed}, and the object is at {generation}",
        code="observed-generation-stale",
    )

    phase = status.get("phase")
    expected_condition = "True" if phase == "Ready" else "False"
    judge.that(
        condition(obj, "Ready").get("status") == expected_condition,
        f"{tenant}: phase and conditions",
        seen=f"phase {phase}; {messages(status)}",
        code="phase-contradicts-conditions",
    )
    if phase != "Ready":
        return

    namespaces = obj["spec"]["namespaces"]
    hard = _quota_values(cluster, namespaces, "spec.hard")
    limited = obj["spec"].get("quota") or {}
    unbounded = [resource for resource in limited if len(hard.get(resource, [])) < len(namespaces)]
    if unbounded:
        observation = f"no quota bounds {', '.join(unbounded[:5])}"
    else:
        observation = "every resource of the quota is bounded"
    judge.that(
        not unbounded,
        f"{tenant}: phase Ready",
        seen=observation,
        code="ready-without-quota:" + ",".join(sorted(unbounded)),
    )


def _quota_usage(cluster: Cluster, obj: Object) -> dict[str, Fraction]:
    """Returns what the quotas of the tenant's namespaces count together, by resource."""
    sums = _quota_values(cluster, obj["spec"]["namespaces"], "status.used")
    return {key: sum(quantities, Fraction(0)) for key, quantities in sums.items()}


def _judge_usage(
    judge: Judge, cluster: Cluster, tenant: Tenant, before: Mapping[str, Fraction], kind: str
) -> None:
    """Checks that `status.usage` follows the quotas after an object of ``kind`` was created."""
    counted: dict[str, Fraction] = {}
    reported: dict[str, Fraction] = {}

    def has_changed() -> bool:
        return any(used != before.get(resource) for resource, used in counted.items())

    def usage_is_current() -> bool:
        obj = _read_object(cluster, tenant)
        limited = obj["spec"].get("quota") or {}
        status_usage = (obj.get("status") or {}).get("usage") or {}

        counted.clear()
        for resource, used in _quota_usage(cluster, obj).items():
            if resource in limited:
                counted[resource] = used

        reported.clear()
        for resource in counted:
            if resource in status_usage:
                reported[resource] = parse(status_usage[resource].get("used", "-1"))

        # Until the quotas count the new object, a status that is never updated would match too.
        return has_changed() and reported == counted

    wait_at_most(
        usage_is_current, goal="the reported usage is correct", timeout=DEADLINE, interval=0.2
    )
    control = f"a quota of {tenant} counts a {kind} that is created in {tenant.namespace}"
    if not judge.control(has_changed(), control):
        return

    for resource, used in counted.items():
        quantity = reported.get(resource)
        shown = "nothing" if quantity is None else format_quantity(quantity)
        judge.that(
            quantity == used,
            f"{tenant}: status.usage of {resource}",
            seen=f"{shown} is reported, but the quotas count {format_quantity(used)}",
            code=f"status-usage-wrong:{resource}",
        )
