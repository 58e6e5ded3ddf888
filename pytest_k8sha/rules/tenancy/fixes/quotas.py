"""Adds the missing object counts to the quotas of a namespace. CPU, memory and storage are budgets, and get no fix."""

from __future__ import annotations

from collections import Counter
from typing import TYPE_CHECKING

from pytest_k8sha.clusters.kube import changes
from pytest_k8sha.clusters.kube.objects import is_terminated, name_of
from pytest_k8sha.core.errors import K8shaError
from pytest_k8sha.core.fix import Fix
from pytest_k8sha.rules.tenancy.resource_limits import bounded, quotas

if TYPE_CHECKING:
    from pytest_k8sha.clusters.cluster import Cluster
    from pytest_k8sha.rules.tenancy.tenant import Tenant

NAME = "object-counts"
MINIMUM = {
    "pods": 50,
    "persistentvolumeclaims": 10,
    "services.loadbalancers": 0,
    "services.nodeports": 0,
}
"""The lowest limit that a fix sets. Load balancers and node ports stay closed to a namespace that uses none."""
HEADROOM = 3
"""A rollout can double the number of pods, and the quota must not be nearly full then."""


def add_counts(cluster: Cluster, tenant: Tenant, namespace: str) -> dict[str, Fix]:
    """Returns one fix for the counts that no quota limits, by the cause code of each finding that it resolves. A limit
    is that of the tenant's other namespaces if it is high enough."""
    if "object" in tenant.promises and tenant.model:  # the Tenant object specifies the quota
        return {}

    try:
        existing = quotas(cluster, namespace)
        codes = {result.code for result in bounded(namespace, existing) if not result.is_passed}
        missing = [resource for resource in MINIMUM if f"missing-quota:{resource}" in codes]
        if not missing or any(quota.name == NAME for quota in existing):
            return {}

        # The union of counters has the larger count of each.
        peak = _counts_at_largest_scale(cluster, namespace) | _current_counts(cluster, namespace)
        unscoped = []
        for other in tenant.namespaces:
            unscoped += [quota for quota in quotas(cluster, other) if not quota.scoped]
        objects = cluster.snapshot.current("v1", "ResourceQuota", namespace)
    except K8shaError:
        return {}

    hard = {}
    for resource in missing:
        elsewhere = [int(quota.hard[resource]) for quota in unscoped if resource in quota.hard]
        usual = max(elsewhere, default=MINIMUM[resource])
        hard[resource] = str(max(HEADROOM * peak[resource], usual))

    manifest = {
        "apiVersion": "v1",
        "kind": "ResourceQuota",
        "metadata": {"name": NAME, "namespace": namespace},
        "spec": {"hard": hard},
    }
    like = objects[0] if objects else None
    limits = ", ".join(
        f"{resource} to {limit} (needed now: {peak[resource]})" for resource, limit in hard.items()
    )
    summary = f"Limit {limits} in namespace {namespace}; any more are refused."
    fix = Fix(summary, (changes.create(manifest, like),))

    resolved = [f"missing-quota:{resource}" for resource in missing]
    return dict.fromkeys(["missing:ResourceQuota", *resolved], fix)


def _counts_at_largest_scale(cluster: Cluster, namespace: str) -> Counter[str]:
    """Counts the pods and claims that the workloads of a namespace can ask for."""
    current = cluster.snapshot.current
    max_replicas = {}
    for autoscaler in current("autoscaling/v2", "HorizontalPodAutoscaler", namespace):
        target = autoscaler["spec"]["scaleTargetRef"]
        max_replicas[target["kind"], target["name"]] = autoscaler["spec"]["maxReplicas"]

    counts: Counter[str] = Counter()
    for kind in ("Deployment", "StatefulSet"):
        for obj in current("apps/v1", kind, namespace):
            autoscaled = max_replicas.pop((kind, name_of(obj)), 0)
            replicas = max(obj["spec"].get("replicas", 1), autoscaled)
            claims = obj["spec"].get("volumeClaimTemplates") or ()
            counts["pods"] += replicas
            counts["persistentvolumeclaims"] += replicas * len(claims)

    counts["pods"] += sum(max_replicas.values())  # the autoscalers of other kinds
    for cron_job in current("batch/v1", "CronJob", namespace):
        counts["pods"] += cron_job["spec"]["jobTemplate"]["spec"].get("parallelism", 1)
    return counts


def _current_counts(cluster: Cluster, namespace: str) -> Counter[str]:
    current = cluster.snapshot.current
    counts: Counter[str] = Counter()
    for service in current("v1", "Service", namespace):
        spec = service["spec"]
        counts["services.loadbalancers"] += spec.get("type") == "LoadBalancer"
        counts["services.nodeports"] += sum("nodePort" in port for port in spec.get("ports") or ())

    counts["pods"] = sum(not is_terminated(pod) for pod in current("v1", "Pod", namespace))
    counts["persistentvolumeclaims"] = len(current("v1", "PersistentVolumeClaim", namespace))
    return counts
