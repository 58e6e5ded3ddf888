"""Checks quotas: a request beyond the hard limit is refused, and the refusal names the quota."""

from __future__ import annotations

import re
from collections.abc import Callable, Iterable, Sequence
from dataclasses import replace
from fractions import Fraction
from functools import partial
from itertools import product
from math import ceil, floor
from typing import TYPE_CHECKING, Any

from pytest_k8sha.checks.tenancy import controls
from pytest_k8sha.checks.tenancy.fair_share import quota_coverage, sized_pods
from pytest_k8sha.checks.tenancy.fair_share.quota_remedies import QuotaRemedies
from pytest_k8sha.checks.tenancy.fixes import bindings
from pytest_k8sha.checks.tenancy.fixes.quotas import add_counts, decision
from pytest_k8sha.checks.tenancy.forbidden_requests import (
    creation,
    forbid_rights,
    positive_control,
)
from pytest_k8sha.checks.tenancy.rbac import review_control
from pytest_k8sha.checks.tenancy.rbac.access_matrix import DRY
from pytest_k8sha.checks.tenancy.requirements import require_created_tenants
from pytest_k8sha.checks.tenancy.tenant_objects import claim, manifest, service, smallest_claim
from pytest_k8sha.core.catalogue.declaration import Cause, check
from pytest_k8sha.core.errors import ApiError, RequestError
from pytest_k8sha.core.model import ObjectRef, nonce
from pytest_k8sha.core.verdicts.denial import QUOTA, WEBHOOK, attribute
from pytest_k8sha.core.verdicts.judge import about
from pytest_k8sha.core.wait import eventually, parallel_map, wait_at_most
from pytest_k8sha.models.rbac.access import THREADS
from pytest_k8sha.models.rbac.access_types import Pair
from pytest_k8sha.models.rbac.writers import each_namespace
from pytest_k8sha.models.tenants import pod_variants
from pytest_k8sha.models.tenants.discovery.namespace_owners import shared_quota_in
from pytest_k8sha.models.tenants.resource_usage import resource_limits
from pytest_k8sha.models.tenants.resource_usage.resource_limits import ALIASES, Quota, left, quotas
from pytest_k8sha.models.tenants.subjects import about_own_namespace

if TYPE_CHECKING:
    from pytest_k8sha.clusters.cluster import ConnectedCluster
    from pytest_k8sha.clusters.kube.resources import Resource
    from pytest_k8sha.core.verdicts.judge import Judge
    from pytest_k8sha.models.tenants.tenant import Tenant

CONFLICT_TIMEOUT = 30.0
"""Seconds to retry a create that conflicts with another API server's update of the quota."""

RECOUNT_TIMEOUT = 60.0
"""Seconds for the quota controller, which also serves all other namespaces, to notice deletions."""

MAX_CONTAINERS = 40
"""The maximum number of containers in a pod, if several are needed to exceed a quota."""

MAX_CREATED_OBJECTS = 25
"""The maximum number of objects that are created to exceed an object count quota."""

CHECK_LABEL = "k8sha.dev/fill"


@check(
    "TEN-QUO-003",
    "Every shared resource that a tenant can use up has a quota",
    severity="high",
    impact="observe",
    why="Load balancers cost money, node ports are few, volumes fill the storage: a resource that no quota names is "
    "unbounded.",
    remedy="First create a LimitRange with defaults, because a quota refuses pods without the requests and limits that "
    "it counts. Then add pods, compute, claims, storage, load balancers and node ports to ResourceQuotas without "
    "scopes, above the current usage.",
    controls=controls.CAPACITY,
    promises=["quota"],
    causes=[Cause("no-resource-quota")],
    reads=["storageclasses.storage.k8s.io", "priorityclasses.scheduling.k8s.io"],
    on_copy="configuration",
    on_manifests=quota_coverage.quotas,
)
def judge_bounded(judge: Judge, cluster: ConnectedCluster, tenants: Sequence[Tenant]) -> None:
    """Each namespace has a quota for every resource that a tenant can use up, or several that
    together count every pod.

    The fix is a ResourceQuota for object counts, at three times the highest use, with at least 50
    pods and 10 claims. There is no fix for CPU, memory or storage. Neither is there one if a
    program, such as an operator or a CI runner, creates pods, claims or Services in the namespace,
    or if the roles and bindings cannot be read.
    """
    for tenant in tenants:
        for namespace in tenant.namespaces:
            remedies = QuotaRemedies.read(cluster, namespace)
            results = [*quota_coverage.bounded(namespace, quotas(cluster, namespace), remedies)]
            fixes = {}
            remedy = ""
            if not all(result.is_passed for result in results):
                fixes = add_counts(cluster, tenant, namespace)
                remedy = decision(cluster, namespace)

            for result in results:
                finding = replace(result, namespace=namespace, fix=fixes.get(result.code))
                if remedy and result.is_failed:
                    finding = replace(finding, remedy=remedy)
                judge.add([finding])


@check(
    "TEN-QUO-006",
    "No user of a tenant can change its quotas and limits",
    severity="high",
    impact="observe",
    why="A quota does not restrict a user who may delete or raise it. (Network policies are not checked: Kubernetes' "
    "own role edit lets tenants write them.)",
    remedy="Leave resourcequotas and limitranges to the platform; tenant roles get, list and watch them.",
    controls=controls.CAPACITY,
    promises=["quota"],
    causes=[Cause("excess-permissions")],
    on_copy="authorization",
)
def judge_write_access(judge: Judge, tenants: Sequence[Tenant]) -> None:
    """No persona of a tenant, and no ServiceAccount in its namespaces, may write its ResourceQuotas
    and LimitRanges, or the status of a quota. NetworkPolicies are left out, because the built-in
    `edit` role lets tenants write them.
    """
    pairs = [
        Pair(verb, "", resource) for resource in ("resourcequotas", "limitranges") for verb in DRY
    ]
    # The quota admission plugin enforces the status, so that must not be writable either.
    pairs += [Pair(verb, "", "resourcequotas", "status") for verb in ("update", "patch")]

    control = review_control.run(judge, tenants)
    questions = []
    for tenant in tenants:
        questions += [
            (person, tenant.namespaces) for person in tenant.people() if control.covers(person)
        ]

    forbid_rights(judge, questions, pairs)
    bindings.attach(judge, tenants)
    control.require_users(judge, tenants)


@check(
    "TEN-QUO-001",
    "CPU and memory beyond the quota are refused, and the refusal names the quota",
    severity="high",
    impact="rehearse",
    why="A tenant without a quota on requests and limits can use up the nodes that its neighbours need, by mistake or "
    "on purpose.",
    remedy="First create a LimitRange with defaults, because a quota refuses pods without the requests and limits that "
    "it counts. Then add requests.cpu, requests.memory, limits.cpu and limits.memory to a ResourceQuota without "
    "scopes, above the current usage.",
    controls=controls.CAPACITY,
    promises=["quota"],
    causes=[Cause("no-resource-quota")],
    on_copy="admission",
)
def judge_compute(judge: Judge, cluster: ConnectedCluster, tenants: Sequence[Tenant]) -> None:
    """Sends a pod that requests more CPU or memory than is left. The denial must name the quota. A dry run is enough:
    the quota plugin evaluates it like a real request, but does not update the usage."""
    for tenant in each_namespace(tenants):
        bound = resource_limits.bounds(cluster, tenant.namespace)
        control = creation("run a small pod", sized_pods.small(tenant, bound))
        if not positive_control(judge, cluster.client, control):
            return
        for part, name in product(("requests", "limits"), sized_pods.COMPUTE):
            _judge_pod_over_quota(judge, cluster, tenant, bound, part, name)


def pod_over_quota(
    tenant: Tenant,
    bound: resource_limits.Bounds,
    part: str,
    name: str,
    rest: Fraction | None,
    requestable: Fraction | None = None,
) -> dict[str, Any]:
    """Returns a pod that exceeds ``rest``, with containers that the LimitRange admits. Without a quota, it requests as
    much as possible. When testing limits, the requests stay as small as the ratio allows; if nothing bounds the limits,
    their sum stays within ``requestable``."""
    most = bound.most.get(name)
    enough = (rest + sized_pods.STEP[name]) if rest is not None else None
    each = max(most or (enough if enough is not None else sized_pods.HUGE[name]), bound.small(name))
    copies = MAX_CONTAINERS if most else 1
    if enough is not None:
        copies = min(MAX_CONTAINERS, max(1, ceil(enough / each)))

    small = {resource: bound.small(resource) for resource in sized_pods.COMPUTE}
    limits = {**small, name: each}
    requests = {**small, name: each}
    if part == "limits":
        ratio = bound.ratio.get(name)
        requests[name] = (
            max(bound.small(name), Fraction(ceil(each / ratio * 1000), 1000))
            if ratio
            else small[name]
        )
        if rest is None and requestable is not None:
            copies = max(1, min(copies, floor(requestable / requests[name])))

    return sized_pods.sized(tenant, limits, requests, copies=copies)


def _judge_pod_over_quota(
    judge: Judge,
    cluster: ConnectedCluster,
    tenant: Tenant,
    bound: resource_limits.Bounds,
    part: str,
    name: str,
) -> None:
    """Checks that a quota denies a pod that asks for more of ``part.name``, such as limits.cpu, than is left."""
    judge = about_own_namespace(judge, tenant)
    resource = f"{part}.{name}"
    subject = f"{tenant.namespace}: more {resource} than is left"
    namespace_quotas = quotas(cluster, tenant.namespace)
    while True:
        remaining = left(namespace_quotas, resource)
        bounding = [q for q in namespace_quotas if resource in q.hard]
        names = [q.name for q in bounding if q.counts_ordinary_pods]
        pod = pod_over_quota(
            tenant, bound, part, name, remaining, left(namespace_quotas, f"requests.{name}")
        )
        try:
            cluster.resource("v1", "Pod").create(pod, dry_run=True)
        except RequestError as error:
            if names and (uncounted_pods := resource_limits.unbounded(bounding, resource)):
                judge.inconclusive(
                    subject,
                    f"refused by quota {', '.join(names)}, and no quota counts {uncounted_pods[0]}",
                )
            else:
                judge_quota_denial(judge, subject, error, resource, names)
            return

        # A recount frees the usage of deleted pods, which may be why this pod was admitted.
        namespace_quotas = quotas(cluster, tenant.namespace)
        if left(namespace_quotas, resource) == remaining:
            break

    count = len(pod["spec"]["containers"])
    requested = pod["spec"]["containers"][0]["resources"][part][name]
    bounds = f"although quota {', '.join(names)} names it" if names else "no quota bounds it"
    judge.failed(
        subject,
        seen=f"a pod of {count} containers that ask for {requested} each is admitted: {bounds}",
        remedy=QuotaRemedies.read(cluster, tenant.namespace).add_quota(resource),
        code=f"quota-not-enforced:{resource}",
    )


def judge_quota_denial(
    judge: Judge, subject: str, error: RequestError, resource: str, names: list[str]
) -> None:
    """Passes if one of the named quotas denied the request because of this resource."""
    denial = attribute(error)
    if denial is None:
        judge.inconclusive(subject, f"an error is not a denial: {error}")
        return

    names_resource = _names_resource(denial.message, resource)
    shared = shared_quota_in(denial)
    if names_resource and denial.by == QUOTA and denial.name in names:
        judge.passed(subject, f"refused by quota {denial.name}")
    elif names_resource and shared:
        judge.passed(
            subject, f"refused by quota {shared}, which the namespaces of the tenant share"
        )
    else:
        expected = f"quota {', '.join(names)}" if names else "a quota of the namespace"
        judge.inconclusive(subject, f"refused by {denial}, not by {expected}: {denial.message}")


def _names_resource(message: str, resource: str) -> bool:
    """Returns whether a denial names the resource as its cause. Any denial does for an empty ``resource``."""
    if not resource:
        return True

    # Each denial of a pod begins with "pods", and a quota may be named after a resource.
    # So remove a prefix such as: pods "x" is forbidden: exceeded quota: compute,
    cause = re.sub(r"^.*? is forbidden: ((exceeded|failed) quota: \S+)?", "", message)

    # "services" is not "services.nodeports".
    if re.search(rf"(?<![\w.-]){re.escape(resource)}(?![\w-]|\.\w)", cause):
        return True

    short = {full: alias for alias, full in ALIASES.items()}.get(resource, resource)
    return f" {short}=" in cause


@check(
    "TEN-QUO-002",
    "One object more than the quota allows is refused, and the refusal names the quota",
    severity="medium",
    impact="exercise",
    why="A quota that is written and not enforced goes unnoticed until the cluster is full. Only an object beyond the "
    "limit shows it.",
    remedy="Check whether the ResourceQuota admission plugin is on, and whether the resource is spelled as the API "
    "server counts it (count/deployments.apps).",
    controls=controls.CAPACITY,
    promises=["quota"],
    causes=[Cause("no-resource-quota")],
    on_copy="admission",
)
def judge_objects(judge: Judge, cluster: ConnectedCluster, tenants: Sequence[Tenant]) -> None:
    """Creates objects until the quota is full; the next one must be refused, and the refusal must name the quota. Then
    the objects are deleted."""
    require_created_tenants(tenants)
    for tenant in each_namespace(tenants):
        makers = factories(cluster, tenant)
        tag = nonce("fill")
        before = quotas(cluster, tenant.namespace)
        counted = [
            (q, r)
            for q in before
            if q.counts_ordinary_pods
            for r in sorted(q.hard.keys() & makers.keys())
        ]
        if not counted:
            about_own_namespace(judge, tenant).failed(
                f"{tenant.namespace}: objects",
                seen="no quota limits the number of objects of any kind",
                remedy=QuotaRemedies().add_quota(
                    "pods", "services", "secrets", "configmaps", "persistentvolumeclaims"
                ),
                code="missing-object-quota",
            )
            continue

        samples = [makers[resource]() for _, resource in counted]
        try:
            for quota, resource in counted:
                _judge_object_count(judge, cluster, tenant, quota, resource, makers[resource], tag)
        finally:
            delete_tagged(
                cluster, tenant, {(sample["apiVersion"], sample["kind"]) for sample in samples}, tag
            )
        await_recount(cluster, tenant, before)


def _judge_object_count(
    judge: Judge,
    cluster: ConnectedCluster,
    tenant: Tenant,
    quota: Quota,
    resource: str,
    make: Callable[[], dict[str, Any]],
    tag: str,
) -> None:
    """Fills the quota's count of one resource with objects from ``make``, and checks that the next is denied."""
    ref = ObjectRef("ResourceQuota", quota.name, tenant.namespace)
    judge = about(judge.within(tenant.namespace), ref)
    subject = f"{tenant.namespace}: one more of {resource} than quota {quota.name} allows"
    current = next((q for q in quotas(cluster, tenant.namespace) if q.name == quota.name), quota)
    room = int(current.left(resource))
    if room > MAX_CREATED_OBJECTS:
        judge.skipped(
            subject, f"{room} objects would have to be created; the limit is {MAX_CREATED_OBJECTS}"
        )
        return

    sample = make()
    target = cluster.resource(sample["apiVersion"], sample["kind"])
    # The usage may still include deleted objects, so a later recount can make room for that many more.
    uncounted = min(int(current.hard[resource]) - room, MAX_CREATED_OBJECTS)
    try:
        parallel_map(
            lambda _: create_counted(target, tagged(make(), tag)), range(room), workers=THREADS
        )
        for _ in range(uncounted + 1):
            create_counted(target, tagged(make(), tag))
    except RequestError as error:
        judge_quota_denial(judge, subject, error, resource, [quota.name])
    else:
        text = f"one more was created, although the quota had room for only {room} and at most {uncounted} were freed"
        judge.failed(subject, seen=text, name=str(ref), code=f"quota-not-enforced:{resource}")


def create_counted(target: Resource, body: dict[str, Any]) -> None:
    """Creates an object, and retries on a conflict over the *quota*. That happens when several API servers update it at
    once, and nothing is created then (k8s.io/apiserver/pkg/admission/plugin/resourcequota). Raises any other error."""

    def refusal() -> RequestError | None:
        try:
            target.create(body)
        except RequestError as error:
            return error
        return None

    def is_final(error: RequestError | None) -> bool:
        denial = attribute(error)
        if denial and denial.by == WEBHOOK:
            # A conflict over the webhook's own count.
            return "Operation cannot be fulfilled" not in denial.message

        return not (
            isinstance(error, ApiError)
            and error.status == 409
            and "resourcequotas" in error.message
        )

    error = eventually(
        refusal,
        what="the quota is counted",
        timeout=CONFLICT_TIMEOUT,
        interval=0.05,
        accept=is_final,
    )
    if error is not None:
        raise error


def tagged(body: dict[str, Any], tag: str) -> dict[str, Any]:
    """Labels an object in place, so that `delete_tagged` finds it."""
    body["metadata"].setdefault("labels", {})[CHECK_LABEL] = tag
    return body


def delete_tagged(
    cluster: ConnectedCluster, tenant: Tenant, kinds: Iterable[tuple[str, str]], tag: str
) -> None:
    """Deletes the objects with this tag in the tenant's namespace. ``kinds`` are API versions with kinds."""
    options = {
        "kind": "DeleteOptions",
        "apiVersion": "v1",
        "gracePeriodSeconds": 0,
        "propagationPolicy": "Background",
    }
    for api_version, kind in sorted(kinds):
        path = cluster.client.discovery.find(api_version, kind).path(tenant.namespace)
        cluster.client.request(
            "DELETE", path, query={"labelSelector": f"{CHECK_LABEL}={tag}"}, body=options
        )


def await_recount(cluster: ConnectedCluster, tenant: Tenant, before: Sequence[Quota]) -> None:
    """Waits for the quota controller to recount after a deletion. Later checks rely on the remaining quota."""
    used = {quota.name: quota.used for quota in before}

    def recounted() -> bool:
        current = quotas(cluster, tenant.namespace)
        return all(
            number <= used.get(q.name, {}).get(name, 0)
            for q in current
            for name, number in q.used.items()
        )

    wait_at_most(recounted, goal="the quota is recounted", timeout=RECOUNT_TIMEOUT, interval=0.05)


def factories(cluster: ConnectedCluster, tenant: Tenant) -> dict[str, Callable[[], dict[str, Any]]]:
    """Returns a factory for each kind of object that a quota counts. The objects have no side effects."""
    bound = resource_limits.bounds(cluster, tenant.namespace)
    gate = [{"name": "k8sha.dev/never"}]

    def job() -> dict[str, Any]:
        template = pod_variants.pod(tenant, restartPolicy="Never")
        labels = template["metadata"]["labels"]
        spec = {
            "suspend": True,
            "template": {"metadata": {"labels": labels}, "spec": template["spec"]},
        }
        return manifest(tenant, "batch/v1", "Job", "fill", spec=spec)

    config_map = partial(manifest, tenant, "v1", "ConfigMap", "fill")
    secret = partial(manifest, tenant, "v1", "Secret", "fill")
    claim_size = smallest_claim(cluster, tenant.namespace)
    return {
        # A quota counts a pod with a scheduling gate, although it never runs.
        "pods": partial(sized_pods.small, tenant, bound, schedulingGates=gate),
        "configmaps": config_map,
        "count/configmaps": config_map,
        "secrets": secret,
        "count/secrets": secret,
        "services": partial(service, tenant, type="ClusterIP"),
        "services.nodeports": partial(service, tenant, type="NodePort"),
        "services.loadbalancers": partial(service, tenant, type="LoadBalancer"),
        "persistentvolumeclaims": partial(claim, tenant, claim_size),
        "count/deployments.apps": partial(pod_variants.deployment, tenant, replicas=0),
        "count/jobs.batch": job,
    }
