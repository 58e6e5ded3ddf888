"""Checks that a tenant's namespaces are complete, and that nothing remains of a deleted tenant."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass, replace
from typing import TYPE_CHECKING, Any

from pytest_k8sha.checks.tenancy.admission.podsecurity_workloads import pods_of
from pytest_k8sha.checks.tenancy.fixes.network import isolate, no_fix_reason
from pytest_k8sha.checks.tenancy.fixes.quotas import add_counts, decision
from pytest_k8sha.checks.tenancy.guest_clusters.pods import populate
from pytest_k8sha.checks.tenancy.provisioning.leftovers import Remains, clean, remains
from pytest_k8sha.checks.tenancy.requirements import require_created_tenants
from pytest_k8sha.core import clock
from pytest_k8sha.core.catalogue import permissions
from pytest_k8sha.core.catalogue.declaration import Cause, check
from pytest_k8sha.core.errors import NotEvaluated, RequestError, WaitTimeout
from pytest_k8sha.core.kubernetes.conditions import (
    is_condition_true,
    true_conditions,
)
from pytest_k8sha.core.kubernetes.objects import is_being_deleted, labels_of, name_of
from pytest_k8sha.core.kubernetes.owners import controller_name
from pytest_k8sha.core.kubernetes.pod_status import is_terminated
from pytest_k8sha.core.model import ObjectRef, nonce
from pytest_k8sha.core.text import listed
from pytest_k8sha.core.verdicts.judge import about
from pytest_k8sha.core.wait import eventually
from pytest_k8sha.models.network import unevaluated
from pytest_k8sha.models.network.endpoints import OUTSIDE, Namespace, Pod
from pytest_k8sha.models.network.evaluate import default_action
from pytest_k8sha.models.network.policy import DIRECTIONS, Direction, Policy
from pytest_k8sha.models.network.rules import Rules
from pytest_k8sha.models.tenants import pod_variants
from pytest_k8sha.models.tenants.guests.model import Guest
from pytest_k8sha.models.tenants.guests.session import opened
from pytest_k8sha.models.tenants.subjects import about_namespace, about_tenant

if TYPE_CHECKING:
    from pytest_k8sha.api.cluster import Cluster
    from pytest_k8sha.clusters.spec import TenantSpec
    from pytest_k8sha.core.fix import Fix
    from pytest_k8sha.core.verdicts.judge import Judge
    from pytest_k8sha.models.tenants.tenant import TenancyModel, Tenant

DEADLINE = 120.0
"""Seconds for a tenant to be deleted, the same as for any namespace (`pytest_k8sha.clusters.cluster`)."""

STUCK_AFTER = 6.0
"""Seconds without progress after which a namespace that only waits for finalizers counts as stuck."""

DELETION_START_TIMEOUT = 40.0
"""Seconds for the tenant controller to start a deletion. After a restart, the new instance takes over in about 20 s,
because a lease usually lasts 15 s."""

GARBAGE_COLLECTION_TIMEOUT = 40.0
"""Seconds for the garbage collector or a controller to delete a tenant's objects outside its namespaces. The same
restart delay applies."""

PARTS = {
    "quota": ("v1", "ResourceQuota"),
    "limits": ("v1", "LimitRange"),
    "network": ("networking.k8s.io/v1", "NetworkPolicy"),
    "": ("rbac.authorization.k8s.io/v1", "RoleBinding"),
}
"""The objects that a namespace must contain, by the promise that needs them."""

_OPEN_INGRESS = frozenset({"missing:NetworkPolicy", "no-default-deny:Ingress"})
DEFAULT_DENY = {
    direction: f"default-deny policy for {direction.lower()}" for direction in DIRECTIONS
}
"""The name of the `NamespaceRequirement` for each direction."""
_IDENTITIES = {
    name: f"{direction.lower()} is denied by default" for direction, name in DEFAULT_DENY.items()
}


@dataclass(frozen=True)
class NamespaceRequirement:
    """One requirement on a namespace. ``ok`` is None if unevaluated policies can override the result."""

    name: str
    ok: bool | None
    seen: str = "is there"
    remedy: str = ""
    code: str = ""
    suggestion: bool = False
    no_fix_reason: str = ""

    def report(self, judge: Judge, subject: str, namespace: str, fix: Fix | None = None) -> None:
        """Adds the finding for this requirement."""
        judge = about_namespace(judge, namespace)
        if self.ok is None:
            # The name identifies the finding, also in stored exceptions.
            name = subject.replace(self.name, _IDENTITIES.get(self.name, self.name))
            judge.inconclusive(subject, self.seen, name=name)
        else:
            name = f"Namespace {namespace}"
            judge.that(
                self.ok,
                subject,
                seen=self.seen,
                remedy=self.remedy,
                name=name,
                code=self.code,
                fix=fix,
                suggestion=self.suggestion,
                no_fix_reason=self.no_fix_reason,
            )


def parts(cluster: Cluster, tenant: Tenant, namespace: str) -> list[NamespaceRequirement]:
    """The objects that a namespace must have by the tenant's promises, and its default deny in both directions."""
    exists = {}
    for promise, (api_version, kind) in PARTS.items():
        if not promise or promise in tenant.promises:
            exists[kind] = bool(cluster.snapshot.current(api_version, kind, namespace))

    denials = []
    if "network" in tenant.promises:
        rules = Rules.of(cluster, namespace)
        space = Namespace(namespace)
        # Unlike a NetworkPolicy, these can apply to a namespace because of its labels.
        if rules.admin or rules.unevaluated:
            space = Namespace.of(cluster.resource("v1", "Namespace").get(namespace))
        pod = Pod("any pod", space, OUTSIDE, tenant.expects.labels)
        denials = [default_deny(rules, pod, direction) for direction in DIRECTIONS]

        # Policies of other kinds can take the place of a NetworkPolicy.
        may_be_isolated = any(denial.ok is not False for denial in denials)
        if may_be_isolated and not exists["NetworkPolicy"] and not rules.policies:
            del exists["NetworkPolicy"]

    objects = [
        NamespaceRequirement(kind, ok=True) if exists[kind] else _missing_part(kind)
        for kind in exists
    ]
    return objects + denials


def _missing_part(kind: str) -> NamespaceRequirement:
    remedy = f"create the {kind} together with the namespace, from one template"
    if kind in {"ResourceQuota", "LimitRange"}:
        remedy += (
            "; where pods already run, create the LimitRange before the ResourceQuota, and set both above the "
            "current usage"
        )
    return NamespaceRequirement(
        kind, ok=False, seen=f"there is no {kind}", remedy=remedy, code=f"missing:{kind}"
    )


def default_deny(rules: Rules, pod: Pod, direction: Direction) -> NamespaceRequirement:
    """Whether a new pod is isolated: by the admin tier, else by NetworkPolicies, else by the baseline tier."""
    name = DEFAULT_DENY[direction]
    code = f"no-default-deny:{direction}"
    problem, remedy = not_isolated(rules.policies, direction)
    admin_tier = [policy for policy in rules.admin if not policy.baseline]
    baseline_tier = [policy for policy in rules.admin if policy.baseline]
    action, rule = default_action(admin_tier, pod, direction)
    selected = any(
        p.spec.pod_selector.everything and direction in p.directions for p in rules.policies
    )
    baseline_action, baseline_rule = default_action(baseline_tier, pod, direction)
    if action is None and not selected and baseline_action == "Deny":
        action = baseline_action
        rule = baseline_rule
    if action == "Allow":
        problem = f"all namespaces are allowed: {rule}"
        remedy = "first allow the peers in use by name, then remove that rule"

    if action == "Deny":
        part = NamespaceRequirement(name, ok=True, seen=rule)
    else:
        part = NamespaceRequirement(name, not problem, problem or "is there", remedy, code)

    # An unevaluated policy may isolate an open pod. It can open an isolated one only if it can allow.
    internal = [p for p in rules.unevaluated_in(pod.namespace, direction) if not p.external]
    overruling = [policy for policy in internal if policy.can_allow or not part.ok]
    if overruling:
        result = "denied by the evaluated policies" if part.ok else part.seen
        return NamespaceRequirement(
            name, None, f"{result}; not evaluated: {unevaluated.names(overruling)}"
        )
    return part


@check(
    "TEN-LIF-002",
    "Each namespace of a tenant has its quota, limits, bindings and network policy",
    severity="high",
    impact="observe",
    why="A namespace is open until quota, limits, network policy and bindings are in it; one without them stays open.",
    remedy="Create a tenant's namespaces from one template that contains all of them.",
    controls=[
        "NIST-800-53r5:AC-4",
        "NIST-800-53r5:CM-6",
        "SOC2:CC6.6",
        "ISO-27001:A.8.9",
        "PCI-4:A1.1",
        "CIS-K8s:5.3",
    ],
    causes=[
        Cause(
            "namespace-incomplete",
            "hygiene",
            "{object} {lacks|lack} objects that every tenant needs",
            object="namespace",
        ),
        Cause("no-default-deny", code="no-default-deny:Ingress"),
        Cause("no-default-deny", code="no-default-deny:Egress"),
        Cause("no-default-deny", code="missing:NetworkPolicy"),
        Cause("no-resource-quota", code="missing:ResourceQuota"),
        Cause("no-resource-quota", code="missing:LimitRange"),
    ],
    reads=permissions.of_group(
        "adminnetworkpolicies baselineadminnetworkpolicies clusternetworkpolicies",
        "policy.networking.k8s.io",
    ),
    on_copy="configuration",
)
def judge_complete(judge: Judge, cluster: Cluster, tenants: Sequence[Tenant]) -> None:
    """Each namespace has its quota, limit range, bindings, and policies that deny both directions
    by default.

    An admin policy that denies all ports between a namespace and other namespaces counts as a
    default-deny policy.

    A missing default deny is a suggestion if it is for egress, or if an ingress policy selects each
    running pod. TEN-NET-015 judges what those policies allow.
    """
    for tenant in tenants:
        if isinstance(tenant, Guest) and not tenant.model.shares_nodes:
            judge.skipped(tenant, "none of its workloads runs on the host")
            continue

        for namespace in tenant.namespaces:
            for part in parts(cluster, tenant, namespace):
                fix = None
                if part.ok is False:
                    fix = _fix_for_part(cluster, tenants, tenant, namespace, part.code)
                rated = _with_consequence(cluster, tenants, tenant, namespace, part)
                if part.code in {"missing:ResourceQuota", "missing:LimitRange"}:
                    rated = replace(rated, remedy=decision(cluster, namespace) or rated.remedy)
                if part.ok is False and part.code in _OPEN_INGRESS and not fix:
                    reason = no_fix_reason(cluster, tenants, tenant, namespace)
                    rated = replace(rated, no_fix_reason=reason)
                rated.report(judge, f"{namespace}: {part.name}", namespace, fix)


def _with_consequence(
    cluster: Cluster,
    tenants: Sequence[Tenant],
    tenant: Tenant,
    namespace: str,
    part: NamespaceRequirement,
) -> NamespaceRequirement:
    """Adds to a missing network policy which pods it leaves open. If there are none, it is a suggestion."""
    if part.code == "no-default-deny:Egress":
        return replace(part, suggestion=True)

    is_ingress = part.code in _OPEN_INGRESS
    # A tenant that the run created has no pods yet, and stands for those that will.
    if part.ok is not False or not is_ingress or tenant.owned:
        return part

    rules = Rules.of(cluster, namespace)
    selectors = [p.spec.pod_selector for p in rules.policies if "Ingress" in p.directions]
    if rules.admin:
        return part
    if any(selector.everything for selector in selectors):
        # The mistake is a rule that allows everything. With a neighbour, it is a problem of TEN-NET-015.
        if len(tenants) == 1:
            return part
        seen = f"{part.seen}; TEN-NET-015 reports the pods that other tenants reach through it"
        return replace(part, seen=seen, suggestion=True)

    unprotected = set()
    for pod in cluster.snapshot.current("v1", "Pod", namespace):
        if is_terminated(pod) or pod["spec"].get("hostNetwork"):
            continue
        if not any(selector.matches(labels_of(pod)) for selector in selectors):
            unprotected.add(controller_name(pod))

    if unprotected:
        names = listed(sorted(unprotected), 3)
        return replace(part, seen=f"{part.seen}, so other namespaces can connect to {names}")
    seen = f"{part.seen}; this leaves no running pod unprotected, only pods that are added later"
    return replace(part, seen=seen, suggestion=True)


def _fix_for_part(
    cluster: Cluster, tenants: Sequence[Tenant], tenant: Tenant, namespace: str, code: str
) -> Fix | None:
    """Returns the fix for a missing NetworkPolicy or ResourceQuota, if there is one.

    Default limits, members and the allowed egress are decisions, and have no fix.
    """
    if code in _OPEN_INGRESS:
        isolation = isolate(cluster, tenants, tenant)
        if isolation and namespace in isolation.policies:
            return isolation.fix
        return None
    if code != "missing:ResourceQuota":
        return None

    return add_counts(cluster, tenant, namespace).get(code)


def not_isolated(policies: Sequence[Policy], direction: Direction) -> tuple[str, str]:
    """Returns why a new pod in a namespace is not isolated in this direction, and the remedy; empty if it is isolated.
    A policy isolates the pods that it selects, whatever its rules allow, unless a policy allows all traffic for all
    pods."""
    isolating = [
        p for p in policies if p.spec.pod_selector.everything and direction in p.directions
    ]
    if not isolating:
        remedy = (
            "for the pods that no policy isolates yet, first allow DNS and the connections that they use today, "
            "because all other traffic is dropped at once; "
            f"then add a NetworkPolicy with podSelector {{}}, policyTypes [{direction}] and no rule"
        )
        return (
            f"there is no NetworkPolicy that restricts the {direction.lower()} of all pods",
            remedy,
        )

    for open_policy in isolating:
        if any(not rule.peers and not rule.ports for rule in open_policy.rules(direction)):
            name = open_policy.name
            return (
                f"NetworkPolicy {name} allows everything to all pods",
                f"remove that rule from {name}",
            )
    return "", ""


@dataclass(frozen=True)
class TenantTemplate:
    """Tenants of one model and template, so that a check can create another one."""

    model: TenancyModel
    order: TenantSpec

    def another(self, name: str) -> TenantSpec:
        """Returns the spec for another tenant. The original spec names its own namespaces and users."""
        update: dict[str, Any] = {
            "name": name,
            "namespaces": [],
            "personas": {},
            "expects": None,
            "promises": [],
        }
        (order,) = self.model.prepare(self.order.model_copy(update=update))
        return order


def templates_in_use(tenants: Sequence[Tenant]) -> list[TenantTemplate]:
    """Returns one entry for each model and template in use. Raises `NotEvaluated` if no model created a tenant."""
    require_created_tenants(tenants)
    templates: dict[tuple[str, ...], TenantTemplate] = {}
    for tenant in tenants:
        if tenant.spec and tenant.model and "lifecycle" in tenant.promises:
            order = tenant.spec
            key = (order.model, str(order.template), *map(str, order.overlays), str(order.keys))
            templates.setdefault(key, TenantTemplate(tenant.model, order))

    if not templates:
        raise NotEvaluated(
            "no tenant was created by a tenancy model", remedy="name a template in the fleet file"
        )
    return list(templates.values())


@check(
    "TEN-LIF-001",
    "Nothing remains of a deleted tenant",
    severity="medium",
    impact="exercise",
    promises=["lifecycle"],
    why="A binding that outlives its tenant grants its permissions to the next one of the same name; a stuck finalizer "
    "keeps data that was to be erased.",
    remedy="Keep what belongs to a tenant inside its namespaces, and retire controllers only after their finalizers.",
    controls=["NIST-800-53r5:AC-2", "SOC2:CC6.2", "ISO-27001:A.5.15", "PCI-4:7.2"],
    causes=[Cause("tenant-leftovers")],
)
def judge_cascade(judge: Judge, cluster: Cluster, tenants: Sequence[Tenant]) -> None:
    """Creates a temporary tenant from each template, adds a workload, and deletes the tenant.

    The check passes when no object of any kind refers to the deleted tenant by name, label or field
    value. Examples are the subject of a binding or FlowSchema, the claim reference of a volume, and
    the Service of a webhook. If the deletion is stuck, the finding lists the finalizers.

    It matches whole field values, and does not find a name inside a longer string, such as a
    command argument.

    A guest with its own API server first gets cluster-scoped objects, and a pod if its pods run on
    the host. As the positive control, the guest must accept the objects, and the pod must arrive on
    the host. Nothing on the host may name the guest after its deletion.
    """
    for template in templates_in_use(tenants):
        tenant = template.model.create(cluster, template.another(nonce("cascade")))
        _delete_and_judge(judge, cluster, template, tenant)


def _run_pod(judge: Judge, cluster: Cluster, tenant: Tenant) -> None:
    app = pod_variants.deployment(tenant)
    cluster.resource("apps/v1", "Deployment").create(app)
    goal = f"tenant {tenant.name} runs a pod"
    started = eventually(lambda: pods_of(cluster, app), what=goal, timeout=DEADLINE, interval=0.05)
    judge.control(bool(started), f"tenant {tenant.name} was created and runs a pod")


def _delete_and_judge(
    judge: Judge, cluster: Cluster, template: TenantTemplate, tenant: Tenant
) -> None:
    """Puts objects into the tenant, deletes it, and checks that nothing remains. Removes what does."""
    cluster.resource("v1", "ConfigMap").create(
        {"metadata": {"name": nonce("data")}}, tenant.namespace
    )
    # Other hosts, such as kcp, may not serve pods.
    if not isinstance(tenant, Guest) or tenant.model.shares_nodes:
        _run_pod(judge, cluster, tenant)
    if isinstance(tenant, Guest):
        with opened(tenant) as session:
            populate(session)

    deadline = clock.Deadline(DEADLINE)
    template.model.delete(tenant)
    for namespace in tenant.namespaces:
        _judge_namespace_deletion(judge, cluster, tenant, namespace, deadline)

    judge.measure("deletion", round(deadline.spent, 2), "s")
    judge = about_tenant(judge, tenant)
    subject = f"{tenant} after its deletion"
    left = remaining_objects(cluster, tenant)
    if left.found:
        judge.failed(
            subject,
            # Cluster-scoped objects first: the rest is deleted with its namespace.
            seen=f"still there: {', '.join(map(str, sorted(left.found, key=lambda remnant: remnant.namespace)[:20]))}",
            remedy="keep what belongs to a tenant inside its namespaces, or give it an ownerReference to one of them",
            name=str(tenant),
            code="objects-remain",
        )
        clean(cluster, left)
    elif left.unread:
        judge.inconclusive(
            subject, f"{len(left.unread)} kinds could not be listed, the first: {left.unread[0]}"
        )
    else:
        judge.passed(subject, f"no object of any of {len(cluster.kinds)} kinds names it")


def remaining_objects(cluster: Cluster, tenant: Tenant) -> Remains:
    """The remaining objects once no deletion is in progress, or after `GARBAGE_COLLECTION_TIMEOUT` seconds."""
    try:
        return eventually(
            lambda: remains(cluster, tenant),
            what="the tenant's objects are deleted",
            timeout=GARBAGE_COLLECTION_TIMEOUT,
            accept=lambda remnants: not any(remnant.going for remnant in remnants.found),
        )
    except WaitTimeout:
        return remains(cluster, tenant)


def _judge_namespace_deletion(
    judge: Judge, cluster: Cluster, tenant: Tenant, namespace: str, deadline: clock.Deadline
) -> None:
    """Checks that a namespace of a deleted tenant disappears.

    If it is stuck, reports that and removes the finalizers of its objects, so that the run leaves
    nothing behind.
    """
    namespaces = cluster.resource("v1", "Namespace")
    message = ""
    since = deadline.spent

    def gone_or_stuck() -> str:
        nonlocal message, since
        current = namespaces.find(namespace)
        if current is None:
            return "gone"

        waiting = "; ".join(c["message"] for c in true_conditions(current))
        if waiting != message:
            message = waiting
            since = deadline.spent

        if not is_being_deleted(current):
            return "untouched" if deadline.spent > DELETION_START_TIMEOUT else ""

        stuck = is_condition_true(current, "NamespaceFinalizersRemaining")
        if not stuck or deadline.spent - since <= STUCK_AFTER:
            return ""

        since = deadline.spent
        # The condition is only updated on the controller's next sync, so it may name deleted objects.
        return "stuck" if _objects_with_finalizers(cluster, namespace) else ""

    try:
        end = eventually(
            gone_or_stuck,
            what=f"namespace {namespace} is gone",
            timeout=deadline.left,
            interval=0.03,
        )
    except WaitTimeout:
        end = "stuck"

    judge = about(judge.within(namespace), tenant, ObjectRef.for_namespace(namespace))
    subject = f"{tenant}: namespace {namespace}"
    if end == "gone":
        judge.passed(subject, "is deleted with all its objects")
        return

    if end == "untouched":
        observation = f"its deletion did not begin within {DELETION_START_TIMEOUT:.0f} s after the tenant was deleted"
        remedy = (
            "check whether the tenant controller is running, and whether it watches for deletions"
        )
        judge.failed(subject, observation, remedy=remedy, code="deletion-not-started")
        return

    holders = _objects_with_finalizers(cluster, namespace)
    judge.failed(
        subject,
        seen=f"is stuck: {message or cluster.deletion_blockers(namespace)}"
        + "".join(f"; {obj['kind']} {name_of(obj)} waits for {', '.join(f)}" for obj, f in holders),
        code="deletion-stuck",
        remedy="start the controller of these finalizers; remove them only if it is uninstalled, and then delete its "
        "external resources, such as volumes and load balancers, yourself",
    )
    for obj, _ in holders:
        cluster.resource(obj["apiVersion"], obj["kind"]).patch(
            name_of(obj), {"metadata": {"finalizers": None}}, namespace
        )

    eventually(
        lambda: namespaces.find(namespace) is None,
        what=f"namespace {namespace} is gone",
        timeout=DEADLINE,
    )


def _objects_with_finalizers(
    cluster: Cluster, namespace: str
) -> list[tuple[dict[str, Any], list[str]]]:
    """Returns the terminating objects in the namespace that wait for finalizers."""
    holders = []
    for kind in cluster.kinds:
        if not kind.namespaced or "list" not in kind.verbs:
            continue

        try:
            for obj in cluster.client.get(kind.path(namespace)).get("items") or []:
                if obj["metadata"].get("finalizers") and is_being_deleted(obj):
                    typed = {**obj, "apiVersion": kind.api_version, "kind": kind.kind}
                    holders.append((typed, list(obj["metadata"]["finalizers"])))
        except RequestError:
            continue
    return holders
