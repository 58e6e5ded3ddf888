"""Checks that a ResourceQuota limits the use of every PriorityClass above the default."""

from __future__ import annotations

from collections.abc import Sequence
from typing import TYPE_CHECKING

from pytest_k8sha.checks.tenancy import controls
from pytest_k8sha.checks.tenancy.fair_share import sized_pods
from pytest_k8sha.checks.tenancy.fair_share.quota import judge_quota_denial, pod_over_quota
from pytest_k8sha.checks.tenancy.fair_share.quota_remedies import QuotaRemedies
from pytest_k8sha.checks.tenancy.forbidden_requests import creation, positive_control
from pytest_k8sha.core.catalogue.declaration import Cause, check
from pytest_k8sha.core.errors import RequestError
from pytest_k8sha.core.kubernetes.objects import name_of
from pytest_k8sha.models.rbac.writers import each_namespace
from pytest_k8sha.models.tenants.resource_usage import resource_limits
from pytest_k8sha.models.tenants.resource_usage.resource_limits import Quota, quotas
from pytest_k8sha.models.tenants.subjects import about_own_namespace

if TYPE_CHECKING:
    from pytest_k8sha.api.cluster import Cluster
    from pytest_k8sha.core.verdicts.judge import Judge
    from pytest_k8sha.models.tenants.tenant import Tenant

UNCOVERED = "insufficient quota to match these scopes"
"""The quota plugin's denial for a class that ``limitedResources`` allows only with a matching quota, as on GKE."""


@check(
    "TEN-QUO-004",
    "Each tenant has a quota for high priority classes",
    severity="high",
    impact="rehearse",
    promises=["quota"],
    why="A pod of a higher class evicts the neighbours' pods when the cluster is full. Without a quota of its own any "
    "tenant may use any class, system-cluster-critical included.",
    remedy="Add a ResourceQuota with a scopeSelector for each PriorityClass; set pods to 0 where a tenant must not use "
    "it, after moving its workloads to another class.",
    controls=controls.CAPACITY,
    causes=[Cause("no-resource-quota")],
    on_copy="admission",
)
def judge_priorities(judge: Judge, cluster: Cluster, tenants: Sequence[Tenant]) -> None:
    """For each class above the default, the quota for that class must deny a pod that exceeds it."""
    classes = cluster.resource("scheduling.k8s.io/v1", "PriorityClass").list()
    default_value = max((c["value"] for c in classes if c.get("globalDefault")), default=0)
    higher_classes = sorted(name_of(c) for c in classes if c["value"] > default_value)
    for tenant in each_namespace(tenants):
        bound = resource_limits.bounds(cluster, tenant.namespace)
        control = creation("run a small pod", sized_pods.small(tenant, bound))
        if not positive_control(judge, cluster.client, control):
            return

        namespace_quotas = quotas(cluster, tenant.namespace)
        for name in higher_classes:
            scoped = [quota for quota in namespace_quotas if name in quota.classes]
            _judge_class(judge, cluster, tenant, bound, scoped, name)


def _judge_class(
    judge: Judge,
    cluster: Cluster,
    tenant: Tenant,
    bound: resource_limits.Bounds,
    scoped: list[Quota],
    name: str,
) -> None:
    """Requests, as a dry run, a pod of the PriorityClass ``name`` that the quotas for that class must deny."""
    judge = about_own_namespace(judge, tenant)
    subject = f"{tenant.namespace}: pods of priority class {name}"
    cpu = min((q.left("requests.cpu") for q in scoped if "requests.cpu" in q.hard), default=None)
    resource = ""  # a quota that refuses a small pod bounds the class, whichever resource it names
    if cpu is None or any(q.hard.get("pods") == 0 for q in scoped):
        pod = sized_pods.small(tenant, bound, priorityClassName=name)
    else:
        resource = "requests.cpu"
        pod = pod_over_quota(tenant, bound, "requests", "cpu", cpu)
        pod["spec"]["priorityClassName"] = name

    names = [q.name for q in scoped]
    try:
        cluster.resource("v1", "Pod").create(pod, dry_run=True)
    except RequestError as error:
        if UNCOVERED in str(error):
            judge.passed(
                subject,
                "refused: the API server requires a quota for the class, and the namespace has none",
            )
        else:
            judge_quota_denial(judge, subject, error, resource, names)
        return

    if names:
        problem = f"quota {', '.join(names)} names the class and bounds neither pods to 0 nor requests.cpu"
    else:
        problem = "a pod of the class is admitted, and no quota is scoped to it: it may evict every neighbour"

    remedy = QuotaRemedies.read(cluster, tenant.namespace).add_priority_quota(name)
    code = f"missing-priority-quota:{name}"
    judge.failed(subject, seen=problem, remedy=remedy, code=code)
