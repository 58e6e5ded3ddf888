"""Checks that the quota of a tenant limits all of its namespaces together."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass
from typing import TYPE_CHECKING

from pytest_k8sha.checks.tenancy import controls
from pytest_k8sha.checks.tenancy.fair_share import quota
from pytest_k8sha.checks.tenancy.forbidden_requests import author
from pytest_k8sha.checks.tenancy.requirements import namespace_groups
from pytest_k8sha.core.catalogue.declaration import Cause, check
from pytest_k8sha.core.errors import RequestError
from pytest_k8sha.core.kubernetes.pod_status import is_terminated
from pytest_k8sha.core.model import nonce
from pytest_k8sha.core.verdicts.denial import QUOTA, attribute
from pytest_k8sha.core.wait import parallel_map
from pytest_k8sha.models.rbac.writers import each_namespace
from pytest_k8sha.models.tenants.discovery.namespace_owners import shared_quota_in
from pytest_k8sha.models.tenants.resource_usage.resource_limits import quotas
from pytest_k8sha.models.tenants.subjects import about_tenant

if TYPE_CHECKING:
    from pytest_k8sha.clusters.cluster import ConnectedCluster
    from pytest_k8sha.core.verdicts.judge import Judge
    from pytest_k8sha.models.tenants.tenant import Tenant

COUNTED = ("configmaps", "count/configmaps", "secrets", "count/secrets", "pods")
"""The resources that the check can fill, in the order of preference. The pods are never scheduled."""

MAX_OBJECTS = 100


@dataclass
class Filling:
    """The objects that were created in one namespace, and the error that ended the filling, if any."""

    tenant: Tenant
    created: int = 0
    error: RequestError | None = None

    def fill(self, resource: str, most: int, tag: str) -> None:
        """Creates up to ``most`` objects, and stops at the first error. ``tag`` marks them for deletion."""
        make = quota.factories(self.tenant.cluster, self.tenant)[resource]
        client = author(self.tenant, resource.removeprefix("count/"))
        for _ in range(most):
            body = quota.tagged(make(), tag)
            try:
                quota.create_counted(client.resource("v1", body["kind"]), body)
            except RequestError as error:
                self.error = error
                return
            self.created += 1

    def refused_by(self) -> str:
        """Returns the quota that ended the filling; empty after any other end."""
        denial = attribute(self.error)
        if denial is None:
            return ""
        if denial.by == QUOTA:
            return denial.name
        return shared_quota_in(denial)


@check(
    "TEN-GRP-001",
    "The quota of a tenant holds for all of its namespaces together",
    severity="high",
    impact="exercise",
    promises=["quota", "lifecycle"],
    why="A ResourceQuota counts one namespace. If each namespace gets the whole quota, or the sum is only corrected "
    "afterwards, a tenant with several namespaces uses a multiple of its quota.",
    remedy="Use a quota that the operator enforces at admission, and check that its webhook is registered; or divide "
    "the quota among the namespaces.",
    controls=controls.CAPACITY,
    causes=[
        Cause(
            "tenant-quota-not-shared",
            "exposed",
            "{object} can exceed the quota by using several namespaces",
        )
    ],
)
def judge_total(judge: Judge, cluster: ConnectedCluster, tenants: Sequence[Tenant]) -> None:
    """Creates ConfigMaps, Secrets or unscheduled pods in all namespaces of a tenant at once, and
    deletes them afterwards.

    The check passes when a quota stops each namespace, and the total is within the tenant's quota.
    It needs two namespaces, and a total of at most 100 objects.
    """
    for tenant, model in namespace_groups(tenants):
        limits = model.total_quota(tenant)
        resource = next((name for name in COUNTED if 0 < limits.get(name, 0) <= MAX_OBJECTS), None)
        if len(tenant.namespaces) < 2:
            judge.skipped(tenant, "it has only one namespace")
        elif resource is None:
            judge.skipped(
                tenant, f"it declares no total of at most {MAX_OBJECTS} ConfigMaps, Secrets or pods"
            )
        else:
            _judge_tenant(
                about_tenant(judge, tenant), cluster, tenant, resource, int(limits[resource])
            )


def _judge_tenant(
    judge: Judge, cluster: ConnectedCluster, tenant: Tenant, resource: str, limit: int
) -> None:
    """Fills all namespaces of the tenant at the same time, and checks that their total stays within ``limit``."""
    fillings = [Filling(scoped) for scoped in each_namespace([tenant])]
    tag = nonce("fill")
    objects = cluster.resource("v1", quota.factories(cluster, tenant)[resource]()["kind"])
    before = {namespace: quotas(cluster, namespace) for namespace in tenant.namespaces}

    def count(namespace: str) -> int:
        return sum(not is_terminated(obj) for obj in objects.list(namespace))

    def missed(namespace: str) -> int:
        """Returns how many existing objects the namespace's quotas have not counted.

        Until its next resync, a new quota misses the objects that were created before it had a status.
        """
        used = [
            int(limits.used[resource]) for limits in before[namespace] if resource in limits.used
        ]
        return max(0, count(namespace) - max(used)) if used else 0

    uncounted = sum(map(missed, tenant.namespaces))
    subject = f"{tenant}: {resource} in {', '.join(tenant.namespaces)}"
    try:
        parallel_map(
            lambda filling: filling.fill(resource, limit + 1, tag), fillings, workers=len(fillings)
        )
        total = sum(map(count, tenant.namespaces)) - uncounted
        created = sum(filling.created for filling in fillings)
        judge.measure(f"{resource} of {tenant.name}", total, f"of {limit}")
        if created and total > limit:
            observation = f"{total} exist, although the tenant's quota is {limit}: each namespace counted only its own"
            judge.failed(
                subject, seen=observation, name=str(tenant), code=f"total-exceeded:{resource}"
            )
        elif unexplained := [filling for filling in fillings if not filling.refused_by()]:
            judge.inconclusive(
                subject,
                f"in {unexplained[0].tenant.namespace}, no quota refused it: {unexplained[0].error}",
            )
        elif judge.control(created > 0, f"{tenant} has room for one more of {resource}"):
            names = ", ".join(sorted({filling.refused_by() for filling in fillings}))
            judge.passed(
                subject,
                f"{total} of {limit} exist, and quota {names} refuses the next one in each namespace",
            )
    finally:
        for filling in fillings:
            quota.delete_tagged(cluster, filling.tenant, [("v1", objects.kind.kind)], tag)

    for filling in fillings:
        quota.await_recount(cluster, filling.tenant, before[filling.tenant.namespace])
