"""Tenants that are API objects: their namespaces match the spec, and their status is correct."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from fractions import Fraction
from functools import partial
from typing import TYPE_CHECKING

from pytest_k8sha.clusters.kube.objects import condition, labels_of, name_of, value_at
from pytest_k8sha.clusters.kube.quantity import format_quantity, parse
from pytest_k8sha.core.errors import FileProblems, NotEvaluated
from pytest_k8sha.core.model import ObjectRef
from pytest_k8sha.core.wait import wait_at_most
from pytest_k8sha.rules.catalogue import Cause, check
from pytest_k8sha.rules.tenancy.models.tenant_crd import API, KIND, OWNER, messages
from pytest_k8sha.rules.tenancy.models.tenant_schemas import normalized
from pytest_k8sha.rules.tenancy.network import endpoints, evaluate, policy
from pytest_k8sha.rules.tenancy.network.endpoints import namespaces_of
from pytest_k8sha.rules.tenancy.network.policy_gaps import (
    OUTSIDE,
    USUAL,
    Opening,
    allowed_connections,
)
from pytest_k8sha.rules.tenancy.resource_limits import ALIASES
from pytest_k8sha.rules.tenancy.subjects import about_tenant
from pytest_k8sha.rules.tenancy.tenant import Persona
from pytest_k8sha.suites.tenancy.quota import factories
from pytest_k8sha.suites.tenancy.requirements import require_created_tenants

if TYPE_CHECKING:
    from pytest_k8sha.clusters.cluster import Cluster
    from pytest_k8sha.clusters.kube.resources import Object
    from pytest_k8sha.rules.judge import Judge
    from pytest_k8sha.rules.tenancy.tenant import Tenant

DEADLINE = 40.0
"""Seconds for the status to reflect a change. A controller may poll its tenants one by one, because quota usage does
not trigger it."""

RBAC = "rbac.authorization.k8s.io/v1"
SYSTEM = "kube-system"


def _labels(cluster: Cluster) -> dict[str, dict[str, str]]:
    return {
        name_of(namespace): labels_of(namespace)
        for namespace in cluster.resource("v1", "Namespace").list()
    }


def described(cluster: Cluster, tenants: Sequence[Tenant]) -> list[tuple[Tenant, Object]]:
    """Returns each tenant with its object. Raises `NotEvaluated` if no tenant has one."""
    with_object = [tenant for tenant in tenants if "object" in tenant.promises and tenant.model]
    if not with_object:
        raise NotEvaluated(f"no tenant is described by a {KIND}")
    return [(tenant, _read(cluster, tenant)) for tenant in with_object]


def _read(cluster: Cluster, tenant: Tenant) -> Object:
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
    """Namespaces, quota, isolation, Pod Security and users match the object's spec.

    The check compares the namespaces with the Tenant's spec. It reads the quotas, Pod Security
    labels and bindings, evaluates the NetworkPolicies for isolation, and checks the users with
    access reviews.
    """
    for tenant, obj in described(cluster, tenants):
        scoped = about_tenant(judge, tenant)
        spec = obj["spec"]
        labels = _namespaces(scoped, cluster, tenant, spec)
        _quota(scoped, cluster, tenant, spec)
        _isolation(scoped, cluster, tenant, spec, labels)
        expected_level = (spec.get("security") or {}).get("podSecurity", "baseline")
        for name, namespace_labels in labels.items() if expected_level else ():
            level = namespace_labels.get("pod-security.kubernetes.io/enforce", "nothing")
            scoped.that(
                level == expected_level,
                f"{tenant}: Pod Security of {name}",
                seen=f"{level} is enforced, the spec says {expected_level}",
                name=f"{tenant}: {name}",
                code=f"pod-security-level:{level}",
                namespace=name,
            )
        _users(scoped, cluster, tenant, spec)


def _namespaces(
    judge: Judge, cluster: Cluster, tenant: Tenant, spec: Object
) -> dict[str, dict[str, str]]:
    """Checks that the tenant has exactly the namespaces of the object, and returns their labels."""
    all_labels = _labels(cluster)
    existing = [name for name in spec["namespaces"] if name in all_labels]
    subject = f"{tenant}: namespaces"
    existing_text = ", ".join(existing) or "none"
    observation = f"{existing_text} of {', '.join(spec['namespaces'])} are there"
    judge.that(
        existing == spec["namespaces"],
        subject,
        seen=observation,
        name=str(tenant),
        code="namespaces-missing",
    )
    owned = [name for name, labels in all_labels.items() if labels.get(OWNER) == tenant.name]
    unlisted = [name for name in owned if name not in existing]
    if unlisted:
        observation = f"{', '.join(unlisted)} are the tenant's, and the object does not name them"
        judge.failed(
            subject,
            seen=observation,
            name=str(tenant),
            code="namespaces-unlisted:" + ",".join(sorted(unlisted)),
        )

    return {name: all_labels[name] for name in existing}


def _quota(judge: Judge, cluster: Cluster, tenant: Tenant, spec: Object) -> None:
    """The quotas of all namespaces must add up to exactly what the object specifies for each resource."""
    hard = _sums(cluster, spec["namespaces"], "spec.hard")
    for key, limit in (spec.get("quota") or {}).items():
        bounds = hard.get(key, [])
        subject = f"{tenant}: quota of {key}"
        if len(bounds) < len(spec["namespaces"]):
            observation = f"{len(bounds)} of {len(spec['namespaces'])} namespaces bound it; the spec says {limit}"
            judge.failed(subject, seen=observation, name=str(tenant), code=f"quota-missing:{key}")
        else:
            total = sum(bounds, Fraction(0))
            observation = f"{format_quantity(total)} in all namespaces, the spec says {limit}"
            judge.that(
                total == parse(limit),
                subject,
                seen=observation,
                name=str(tenant),
                code=f"quota-differs:{key}",
            )


def _sums(cluster: Cluster, namespaces: Sequence[str], path: str) -> dict[str, list[Fraction]]:
    """Returns, by resource, the lowest value in each namespace that has one. Scoped quotas cover only some pods."""
    quantities: dict[str, list[Fraction]] = {}
    for namespace in namespaces:
        least: dict[str, Fraction] = {}
        for quota in cluster.resource("v1", "ResourceQuota").list(namespace):
            if quota["spec"].get("scopes") or quota["spec"].get("scopeSelector"):
                continue
            for key, value in (value_at(quota, path) or {}).items():
                for name in {key, ALIASES.get(key, key)}:
                    least[name] = min(parse(value), least.get(name, parse(value)))

        for key, quantity in least.items():
            quantities.setdefault(key, []).append(quantity)
    return quantities


def _isolation(
    judge: Judge,
    cluster: Cluster,
    tenant: Tenant,
    spec: Object,
    labels: Mapping[str, dict[str, str]],
) -> None:
    """Evaluates the namespaces' policies for other tenants' pods, an external address, the tenant's own pods, and
    sources that are allowed by name."""
    networking = spec.get("networking") or {}
    allowed = networking.get("allowedNamespaces") or []
    policies = []
    for name in labels:
        for obj in cluster.resource("networking.k8s.io/v1", "NetworkPolicy").list(name):
            try:
                policies.append(policy.of(obj))
            except FileProblems as error:
                judge.inconclusive(
                    f"{tenant}: isolation of {name}", f"a policy cannot be read: {error}"
                )
                return

    all_labels = _labels(cluster)
    for name in labels:
        subject = f"{tenant}: isolation of {name}"
        pod = _pod(name, all_labels[name])
        for peer in [*labels, *(other for other in allowed if other in all_labels)]:
            evaluation = evaluate.evaluate(policies, _pod(peer, all_labels[peer], 2), pod, *USUAL)
            if not evaluation.allowed and peer not in labels and networking.get("eitherDirection"):
                evaluation = evaluate.evaluate(
                    policies, pod, _pod(peer, all_labels[peer], 2), *USUAL
                )

            judge.that(
                evaluation.allowed,
                f"{tenant}: {peer} reaches {name}",
                seen="; ".join(evaluation.why),
                name=f"{tenant}: {name}",
                code=f"connection-blocked:{peer}",
                related=[ObjectRef.for_namespace(peer)],
                namespace=name,
            )

        if not networking.get("isolation", True):
            judge.skipped(subject, "the object does not request isolation")
            continue

        foreign_namespaces = [
            other for other in all_labels if other not in labels and other not in allowed
        ]
        outsiders: list[endpoints.Place] = [endpoints.Address(OUTSIDE)]
        outsiders += [_pod(other, all_labels[other], 2) for other in foreign_namespaces]
        open_paths = _open(policies, outsiders, pod)
        if networking.get("externalAccess"):
            open_paths = [
                opening
                for opening in open_paths
                if not isinstance(opening.target, endpoints.Address)
            ]

        if not open_paths:
            judge.passed(
                subject, f"no connection is allowed with any of {len(outsiders)} outside peers"
            )
            continue

        first = open_paths[0]
        judge.failed(
            subject,
            seen=f"{first} is allowed ({len(open_paths)} connections in total), and the object says isolation: true",
            name=f"{tenant}: {name}",
            code="not-isolated",
            related=namespaces_of([first.target, first.source]),
            namespace=name,
        )


DNS = 53


def _open(
    policies: list[policy.Policy], strangers: Sequence[endpoints.Place], pod: endpoints.Pod
) -> list[Opening]:
    """Returns the connections between outsiders and the tenant's pods that its policies allow, except DNS."""
    ends = [pair for stranger in strangers for pair in ((stranger, pod), (pod, stranger))]
    open_paths = [
        opening
        for source, target in ends
        for opening in allowed_connections(policies, [], source, target)
    ]
    return [
        opening for opening in open_paths if not (opening.port == DNS and _system(opening.target))
    ]


def _system(endpoint: endpoints.Place) -> bool:
    return isinstance(endpoint, endpoints.Pod) and endpoint.namespace.name == SYSTEM


def _pod(namespace: str, labels: dict[str, str], number: int = 1) -> endpoints.Pod:
    """Returns a generic pod of a namespace, with a TEST-NET-2 address (RFC 5737)."""
    return endpoints.Pod(
        f"pod-{number}", endpoints.Namespace(namespace, labels), f"198.51.100.{number}"
    )


def _users(judge: Judge, cluster: Cluster, tenant: Tenant, spec: Object) -> None:
    """Every user that the object names can read each namespace. Other than them, only service accounts are bound
    there."""
    declared = [
        rbac_subject for users in (spec.get("users") or {}).values() for rbac_subject in users or []
    ]
    for namespace in spec["namespaces"]:
        for rbac_subject in declared:
            kind = rbac_subject["kind"]
            name = rbac_subject["name"]
            user, groups = (name, ()) if kind == "User" else ("k8sha:somebody", (name,))
            member = Persona(cluster, "member", user=user, groups=groups)
            may, reason = member.may("list", resource="pods", namespace=namespace)
            subject = f"{tenant}: {kind} {name} in {namespace}"
            observation = reason or "may not even list pods"
            judge.that(may, subject, seen=observation, code="user-not-bound", namespace=namespace)

        bound = {
            (s.get("kind"), s.get("name"))
            for binding in cluster.resource(RBAC, "RoleBinding").list(namespace)
            for s in binding.get("subjects") or []
            if s.get("kind") != "ServiceAccount" or s.get("namespace") not in spec["namespaces"]
        }
        outsiders = sorted(
            f"{kind} {name}" for kind, name in bound - {(w["kind"], w["name"]) for w in declared}
        )
        judge.that(
            not outsiders,
            f"{tenant}: who is bound in {namespace}",
            seen=f"{', '.join(outsiders)} are not named by the object"
            if outsiders
            else f"{len(declared)} are named",
            name=f"{tenant}: {namespace}",
            code="undeclared-subjects:" + ",".join(outsiders),
            namespace=namespace,
        )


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
    """Phase and conditions agree with each other, with the generation and with the cluster; the
    usage equals that of the quotas, and follows them when a ConfigMap or a pod is created.

    The check compares the Tenant's status with the cluster: `Ready` with the quotas, the conditions
    with the phase, and, after creating a ConfigMap or a pod, the usage with the status of the
    quotas.
    """
    require_created_tenants(tenants)
    for tenant, obj in described(cluster, tenants):
        scoped = about_tenant(judge, tenant)
        status = obj.get("status") or {}
        _phase(scoped, cluster, tenant, obj, status)
        limited = obj["spec"].get("quota") or {}
        resource = "pods" if "pods" in limited and "configmaps" not in limited else "configmaps"
        body = factories(cluster, tenant)[resource]()
        objects = cluster.resource("v1", body["kind"])
        before = _used(cluster, obj)
        objects.create(body)
        try:
            _usage(scoped, cluster, tenant, before, body["kind"])
        finally:
            objects.delete(name_of(body), tenant.namespace, grace=0)


def _phase(judge: Judge, cluster: Cluster, tenant: Tenant, obj: Object, status: Object) -> None:
    phase = status.get("phase")
    generation = obj["metadata"]["generation"]
    that = partial(judge.that, name=str(tenant))
    observed = status.get("observedGeneration")
    subject = f"{tenant}: status.observedGeneration"
    observation = f"{observed}, and the object is at {generation}"
    that(observed == generation, subject, seen=observation, code="observed-generation-stale")
    agrees = condition(obj, "Ready").get("status") == str(phase == "Ready")
    subject = f"{tenant}: phase and conditions"
    observation = f"phase {phase}; {messages(status)}"
    that(agrees, subject, seen=observation, code="phase-contradicts-conditions")
    if phase != "Ready":
        return

    hard = _sums(cluster, obj["spec"]["namespaces"], "spec.hard")
    absent = [
        key
        for key in obj["spec"].get("quota") or {}
        if len(hard.get(key, [])) < len(obj["spec"]["namespaces"])
    ]
    observation = (
        f"no quota bounds {', '.join(absent[:5])}"
        if absent
        else "every resource of the quota is bounded"
    )
    that(
        not absent,
        f"{tenant}: phase Ready",
        seen=observation,
        code="ready-without-quota:" + ",".join(sorted(absent)),
    )


def _used(cluster: Cluster, obj: Object) -> dict[str, Fraction]:
    sums = _sums(cluster, obj["spec"]["namespaces"], "status.used")
    return {key: sum(quantities, Fraction(0)) for key, quantities in sums.items()}


def _usage(
    judge: Judge, cluster: Cluster, tenant: Tenant, before: Mapping[str, Fraction], kind: str
) -> None:
    counted: dict[str, Fraction] = {}
    reported: dict[str, Fraction | None] = {}

    def usage_is_current() -> bool:
        obj = _read(cluster, tenant)
        counted.clear()
        counted.update(
            {k: v for k, v in _used(cluster, obj).items() if k in (obj["spec"].get("quota") or {})}
        )
        usage = (obj.get("status") or {}).get("usage") or {}
        reported.clear()
        reported.update(
            {key: parse(usage[key].get("used", "-1")) if key in usage else None for key in counted}
        )
        changed = any(value != before.get(key) for key, value in counted.items())
        return changed and reported == counted

    wait_at_most(
        usage_is_current, goal="the reported usage is correct", timeout=DEADLINE, interval=0.2
    )
    changed = any(value != before.get(key) for key, value in counted.items())
    if not judge.control(
        changed, f"a quota of {tenant} counts a {kind} that is created in {tenant.namespace}"
    ):
        return

    for key, value in counted.items():
        quantity = reported.get(key)
        shown = "nothing" if quantity is None else format_quantity(quantity)
        subject = f"{tenant}: status.usage of {key}"
        code = f"status-usage-wrong:{key}"
        observation = f"{shown} is reported, but the quotas count {format_quantity(value)}"
        judge.that(quantity == value, subject, seen=observation, name=str(tenant), code=code)
